// Package audit finds images and classes whose labels their embeddings contradict.
//
// It compares images with classes. The similarity of an image and a class is the cosine between the image's embedding and the sum
// of the class's embeddings, without the image itself. So a class is represented by all its images, and a few mislabelled ones
// change little.
package audit

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/retrieval"
)

// Audit holds labelled embeddings, grouped by class. It finds suspect labels (Suspects), classes that look alike (Pairs) and
// duplicate images (Copies). An image is identified by its row in the set.
type Audit struct {
	set     *vectors.Set // X has an embedding of unit length for each image, with Dim values each
	threads int
	classes []class // the classes of both halves
	classOf []int   // index in classes of each image's class
	halves  [2]half
}

// half is either the training images of the set or all its other images. The two halves have separate classes.
type half struct {
	lo, hi  int   // the half has the rows [lo, hi)
	classes []int // indices in Audit.classes
}

// class is a class of one half.
type class struct {
	name   string
	images []int     // rows in the set
	sum    []float32 // sum of the images' embeddings
}

// New prepares the audit of a set whose training images come first. Images without a label are an error. An image is compared
// with the classes of its own half or, if together is set, with all classes.
func New(set *vectors.Set, together bool, threads int) (*Audit, error) {
	a := &Audit{set: set, threads: threads, classOf: make([]int, set.Len())}
	trainingImages := slices.IndexFunc(set.Splits, func(split string) bool { return split != "train" })
	if trainingImages < 0 || together { // All images are in the first half.
		trainingImages = set.Len()
	}
	a.halves = [2]half{{lo: 0, hi: trainingImages}, {lo: trainingImages, hi: set.Len()}}
	names := classNames(set.Labels)
	for h := range a.halves {
		if err := a.addClasses(&a.halves[h], names); err != nil {
			return nil, err
		}
	}
	return a, nil
}

// addClasses groups the images of a half into classes. names has the class name of every image of the set.
func (a *Audit) addClasses(h *half, names []string) error {
	indexOfName := map[string]int{}
	for i := h.lo; i < h.hi; i++ {
		name := names[i]
		if name == "" {
			return fmt.Errorf("%s has no class, so nothing can contradict it", a.set.Paths[i])
		}
		c, ok := indexOfName[name]
		if !ok {
			c = len(a.classes)
			indexOfName[name] = c
			a.classes = append(a.classes, class{name: name, sum: make([]float32, a.set.Dim)})
			h.classes = append(h.classes, c)
		}
		a.classOf[i] = c
		a.classes[c].images = append(a.classes[c].images, i)
		for k, v := range a.embeddingOf(i) {
			a.classes[c].sum[k] += v
		}
	}
	return nil
}

// classNames returns the labels, each respelt like the first label of its class. Labels are of one class if they differ only in the
// encoding of accents, in blanks or in invisible characters (CanonicalLabel).
func classNames(labels []string) []string {
	names, first := make([]string, len(labels)), map[string]string{}
	for i, label := range labels {
		class := dataset.CanonicalLabel(label)
		first[class] = cmp.Or(first[class], label)
		names[i] = first[class]
	}
	return names
}

// embeddingOf returns the embedding of image i, without copying it.
func (a *Audit) embeddingOf(i int) []float32 { return a.set.X[i*a.set.Dim : (i+1)*a.set.Dim] }

// searchOptions returns the options of a search that shows its progress under the title what.
func (a *Audit) searchOptions(ctx context.Context, what string, queries int) retrieval.Options {
	return retrieval.Options{Threads: a.threads, Progress: progress.Begin(ctx, what, queries)}
}

// Suspect is an image that is more similar to another class of its half than to its own.
type Suspect struct {
	Image int     `json:"image"`
	Class string  `json:"class"`
	Like  string  `json:"like"`  // the class that the image is more similar to
	Score float64 `json:"score"` // cosine with Like minus cosine with Class; above 0
	Sure  bool    `json:"sure"`  // whether the label is wrong beyond doubt; see sureThreshold
	// Own and Other are the images of Class and of Like that are most similar to Image.
	Own   []int `json:"own"`
	Other []int `json:"other"`
}

// Suspects returns all suspects, the worst first. Only the first withEvidence suspects have Own and Other, with up to
// evidenceImages images each.
func (a *Audit) Suspects(ctx context.Context, withEvidence, evidenceImages int) ([]Suspect, error) {
	var rivals []rival
	for _, h := range a.halves {
		some, err := a.rivals(ctx, h)
		if err != nil {
			return nil, err
		}
		rivals = append(rivals, some...)
	}
	// The threshold comes from the margins of all images, and not only of the suspects.
	margins := make([]float64, len(rivals))
	for k, r := range rivals {
		margins[k] = -r.score
	}
	threshold := sureThreshold(margins)

	rivals = slices.DeleteFunc(rivals, func(r rival) bool { return !(r.score > 0) }) // This drops a NaN too.
	slices.SortStableFunc(rivals, func(x, y rival) int { return cmp.Compare(y.score, x.score) })
	var all []Suspect
	for k, r := range rivals {
		own, other := a.classes[a.classOf[r.image]], a.classes[r.class]
		s := Suspect{Image: r.image, Class: own.name, Like: other.name, Score: r.score, Sure: r.score > threshold}
		if k < withEvidence {
			s.Own = a.nearest(r.image, own.images, evidenceImages)
			s.Other = a.nearest(r.image, other.images, evidenceImages)
		}
		all = append(all, s)
	}
	return all, nil
}

// rival is the class that is nearest to an image, apart from its own.
type rival struct {
	image, class int
	score        float64 // see Suspect.Score; here it may be negative
}

// rivals returns the rival of each image of a half. An image that is alone in its class has no other image to be compared with, so
// it gets none.
func (a *Audit) rivals(ctx context.Context, h half) (all []rival, err error) {
	means := retrieval.Rows{Dim: a.set.Dim}
	for _, c := range h.classes {
		means.X = append(means.X, unit(a.classes[c].sum)...)
	}
	images := retrieval.Rows{Dim: a.set.Dim, X: a.set.X[h.lo*a.set.Dim : h.hi*a.set.Dim]}
	const nearestClasses = 2 // At most one of them is the image's own.
	// near has the nearest classes of each image, the nearest first. A neighbour's Index is its place in h.classes, and its Score the cosine.
	// The arguments 0 and Len() are the range of the queries.
	near, err := retrieval.Search(ctx, images, means, 0, images.Len(), nearestClasses, a.searchOptions(ctx, "images compared with classes", images.Len()))
	if err != nil {
		return nil, err
	}
	for q, list := range near {
		i := h.lo + q
		own := a.classes[a.classOf[i]]
		at := slices.IndexFunc(list, func(n retrieval.Neighbor) bool { return h.classes[n.Index] != a.classOf[i] })
		if at < 0 || len(own.images) < 2 {
			continue
		}
		score := float64(list[at].Score) - cosineWithoutItself(own.sum, a.embeddingOf(i))
		all = append(all, rival{image: i, class: h.classes[list[at].Index], score: score})
	}
	return all, nil
}

// These constants say how well a network must separate the classes before it may contradict a label.
const (
	minAccuracy  = 0.7 // least share of the images that are nearest to their own class
	sureQuantile = 0.9 // quantile of the images' margins that the score of a sure suspect exceeds
)

// sureThreshold returns the score above which a label is wrong beyond doubt. An image's margin is its similarity to its own
// class minus that to the nearest other class. A mislabelled image prefers its true class by as much as a correctly
// labelled image prefers its own. So a suspect is sure if its score exceeds the margins of most images (sureQuantile). If the network
// does not separate the classes, the threshold is infinite. The function sorts margins in place.
func sureThreshold(margins []float64) float64 {
	slices.Sort(margins)
	misclassified, _ := slices.BinarySearch(margins, 0) // the number of negative margins
	if len(margins) == 0 || float64(misclassified) > (1-minAccuracy)*float64(len(margins)) {
		return math.Inf(1)
	}
	return margins[int(sureQuantile*float64(len(margins)))]
}

// nearest returns the n images of a list that are most similar to image i, without i itself.
func (a *Audit) nearest(i int, images []int, n int) []int {
	return a.mostSimilar(slices.DeleteFunc(slices.Clone(images), func(k int) bool { return k == i }), a.embeddingOf(i), n)
}

// Pair is two classes whose images are as similar to each other as the images within a class are.
type Pair struct {
	A     string  `json:"a"`
	B     string  `json:"b"`
	Score float64 `json:"score"` // mean cosine between the classes minus the mean cosine within them; 0 or more
	// ImagesA and ImagesB are the images of each class that are most similar to the other class.
	ImagesA []int `json:"images_a"`
	ImagesB []int `json:"images_b"`

	classes [2]int // indices of A and B in Audit.classes
}

// pairCandidates is how many classes each class is compared with: those whose mean embeddings are nearest to its own.
const pairCandidates = 10

// Pairs returns all pairs of classes that look alike, the worst first. It compares the classes of both halves with each other. Only the
// first withEvidence pairs have ImagesA and ImagesB, with up to evidenceImages images each.
func (a *Audit) Pairs(ctx context.Context, withEvidence, evidenceImages int) ([]Pair, error) {
	means := retrieval.Rows{Dim: a.set.Dim}
	// With IDs, the search does not find a class as its own neighbour.
	for i, c := range a.classes {
		means.X = append(means.X, unit(c.sum)...)
		means.IDs = append(means.IDs, int64(i))
	}
	near, err := retrieval.Search(ctx, means, means, 0, len(a.classes), pairCandidates, a.searchOptions(ctx, "classes compared", len(a.classes)))
	if err != nil {
		return nil, err
	}
	isCompared := map[[2]int]bool{}
	all := []Pair{}
	for i, list := range near {
		for _, n := range list {
			key := [2]int{min(i, int(n.Index)), max(i, int(n.Index))}
			x, y := a.classes[key[0]], a.classes[key[1]]
			if isCompared[key] || len(x.images) < 2 || len(y.images) < 2 {
				continue
			}
			isCompared[key] = true
			// The inner product of the sums adds up the cosines of all pairs with an image from each class.
			between := dot(x.sum, y.sum) / float64(len(x.images)*len(y.images))
			if score := between - (x.cohesion()+y.cohesion())/2; score >= 0 {
				all = append(all, Pair{A: x.name, B: y.name, Score: score, classes: key})
			}
		}
	}
	slices.SortStableFunc(all, func(x, y Pair) int { return cmp.Compare(y.Score, x.Score) })
	for k, p := range all[:min(withEvidence, len(all))] {
		x, y := a.classes[p.classes[0]], a.classes[p.classes[1]]
		all[k].ImagesA = a.mostSimilar(x.images, y.sum, evidenceImages)
		all[k].ImagesB = a.mostSimilar(y.images, x.sum, evidenceImages)
	}
	return all, nil
}

// cohesion is the mean cosine between two images of a class.
func (c class) cohesion() float64 {
	n := float64(len(c.images))
	// The squared length of the sum adds up the cosines of all ordered pairs. The n pairs of an image with itself give 1 each.
	return (dot(c.sum, c.sum) - n) / (n * (n - 1))
}

// mostSimilar returns the n images of a list that are most similar to the vector x. In a tie, the earlier image comes first.
func (a *Audit) mostSimilar(images []int, x []float32, n int) []int {
	// best is kept sorted by descending score. Each image is inserted in its place, and the list is cut back to n.
	best, scores := []int{}, []float64{}
	for _, i := range images {
		score, at := dot(a.embeddingOf(i), x), len(best)
		for at > 0 && score > scores[at-1] {
			at--
		}
		keep := min(n, len(best)+1)
		best = slices.Insert(best, at, i)[:keep]
		scores = slices.Insert(scores, at, score)[:keep]
	}
	return best
}

func dot(x, y []float32) (sum float64) {
	for k, v := range x {
		sum += float64(v) * float64(y[k])
	}
	return sum
}

// unit returns a copy of x that is scaled to length 1. A vector of zeros stays so.
func unit(x []float32) []float32 {
	scale := float32(1 / max(math.Sqrt(dot(x, x)), 1e-12))
	out := make([]float32, len(x))
	for k, v := range x {
		out[k] = v * scale
	}
	return out
}

// cosineWithoutItself returns the cosine between x and sum - x, where x is one of the terms of sum.
func cosineWithoutItself(sum, x []float32) float64 {
	xx, xs, ss := dot(x, x), dot(x, sum), dot(sum, sum)
	// The numerator is the inner product of x and sum - x, and ss - 2xs + xx is the squared length of sum - x.
	return (xs - xx) / math.Sqrt(max(ss-2*xs+xx, 1e-12)*xx)
}

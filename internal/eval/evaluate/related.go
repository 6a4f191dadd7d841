package evaluate

import (
	"cmp"
	"context"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/retrieval"
)

// This file finds images that are not independent of each other, by their embeddings. A retrieval.Rows has unit vectors, with the group
// and the episode of each. retrieval.Search takes queries, a gallery, the range of the queries to search, and the number of neighbours.
// It returns them nearest first, without the query itself and its group. A neighbour's Score is its cosine similarity.

// Two images are near-duplicates if their distance is below this share of the usual distance within a class. Being relative, the
// limit needs no tuning to a model.
const (
	// This limit is for the features of a pretrained model.
	NearInFeatures   = 0.2
	NearInEmbeddings = 0.03 // for a model that was trained to pull each of these classes together, unrelated images included
)

// Related is what the embeddings of a split show of images that are not independent.
type Related struct {
	// Pairs are near-duplicates of one class, as indices into the split. A pair may occur in both orders.
	Pairs [][2]int
	// Consecutive is the share of images whose nearest neighbour in their class is at most two positions away in the order of file
	// names. Near-duplicates and the image's own group do not count as neighbours. Chance is the share that a random order would give.
	// Of is the number of images that were examined.
	Consecutive, Chance float64
	Of                  int
}

// Sequences reports whether files with consecutive names are far more alike than chance explains, as the frames of a video are.
func (r Related) Sequences() bool {
	// The excess over chance must be above both 15 percentage points and four standard errors.
	return r.Of > 0 && r.Consecutive-r.Chance > max(0.15, 4*math.Sqrt(r.Chance*(1-r.Chance)/float64(r.Of)))
}

// classOfImages has the readable images of a class in the order of their names, and the distance below which two are near-duplicates.
type classOfImages struct {
	images []int32 // indices into the split
	limit  float32
}

// nearLimits returns the images and the near-duplicate limit of each class of a split, or nil if no class has two unrelated images.
// locate returns the rows that hold an image's embedding, and its index there. distanceShare is NearInFeatures or NearInEmbeddings.
func nearLimits(split *dataset.Split, locate func(i int32) (*retrieval.Rows, int32), distanceShare float32) []classOfImages {
	classes := make([]classOfImages, len(split.Classes))
	widest := make([]float32, len(split.Classes)) // the largest distance that is measured in each class
	for i, im := range split.Images {
		if !IsZero(embeddingOf(locate(int32(i)))) { // A broken image has a row of zeros.
			classes[im.Class].images = append(classes[im.Class].images, int32(i))
		}
	}
	// The usual distance is measured between images that lie half their class apart in the order of names, since neighbours in that order
	// may be frames of one video.
	var distances []float32
	for c, class := range classes {
		images := class.images
		slices.SortStableFunc(images, func(a, b int32) int {
			return compareNaturally(path.Base(split.Images[a].Path), path.Base(split.Images[b].Path))
		})
		for k, i := range images {
			rows, row := locate(i)
			opposite := images[(k+len(images)/2)%len(images)]
			otherRows, otherRow := locate(opposite)
			// A pair that a search would exclude, such as two images of one group, says nothing about the usual distance.
			if retrieval.Excluded(rows, otherRows, row, otherRow) {
				continue
			}
			x, y := embeddingOf(rows, row), embeddingOf(otherRows, otherRow)
			distance := cosineDistance(x, y)
			distances = append(distances, distance)
			widest[c] = max(widest[c], distance)
		}
	}
	if len(distances) == 0 {
		return nil
	}
	// The limit is a share of the median distance of all classes, or of the class's own widest distance if that is smaller.
	slices.Sort(distances)
	for c := range classes {
		classes[c].limit = distanceShare * distances[len(distances)/2]
		if len(classes[c].images) > 3 { // enough to show that the class is tighter than others
			classes[c].limit = min(classes[c].limit, distanceShare*widest[c])
		}
	}
	return classes
}

// cosineDistance returns 1 minus the inner product of two unit vectors. The conversion to float32 forbids fused multiply-adds,
// so all processors give the same bits.
func cosineDistance(x, y []float32) float32 {
	distance := float32(1)
	for k, v := range x {
		distance -= float32(v * y[k])
	}
	return distance
}

// embeddingOf returns row i, without copying it.
func embeddingOf(rows *retrieval.Rows, i int32) []float32 {
	return rows.X[int(i)*rows.Dim:][:rows.Dim]
}

// FindNear pairs each query of a test with a near-duplicate in the gallery, if it has one. Unlike FindRelated, it searches only for
// queries. The pairs are indices into test, whose first test.Queries() images are the queries, and whose gallery begins at test.Gallery().
func FindNear(ctx context.Context, test *dataset.Split, queries, gallery retrieval.Rows, distanceShare float32, threads int) (pairs [][2]int, err error) {
	galleryStart := int32(test.Gallery()) // 0 if every image is both a query and in the gallery
	locate := func(i int32) (*retrieval.Rows, int32) {
		if i < galleryStart {
			return &queries, i
		}
		return &gallery, i - galleryStart
	}
	// Few-shot episodes would restrict the search, but a near-duplicate counts in any episode.
	queries.Episodes, gallery.Episodes = nil, nil
	for _, class := range nearLimits(test, locate, distanceShare) {
		var classQueries, classGallery []int32 // indices into queries and into gallery
		for _, i := range class.images {
			if int(i) < test.Queries() {
				classQueries = append(classQueries, i)
			}
			if i >= galleryStart {
				classGallery = append(classGallery, i-galleryStart)
			}
		}
		if len(classQueries) == 0 || len(classGallery) == 0 {
			continue
		}
		found, err := retrieval.Search(ctx, queries.Select(classQueries), gallery.Select(classGallery), 0, len(classQueries), 1, retrieval.Options{Threads: threads})
		if err != nil {
			return nil, err
		}
		for k, nearest := range found {
			if len(nearest) > 0 && 1-nearest[0].Score < class.limit {
				pairs = append(pairs, [2]int{int(classQueries[k]), int(galleryStart + classGallery[nearest[0].Index])})
			}
		}
	}
	return pairs, nil
}

// FindRelated compares the images of each class with each other. rows has the split's embeddings, laid out by RowsOf.
func FindRelated(ctx context.Context, split *dataset.Split, rows retrieval.Rows, distanceShare float32, threads int) (r Related, err error) {
	// Each image is compared with its 8 nearest neighbours. A neighbour within window positions in the order of names is consecutive.
	const neighbours, window = 8, 2
	rows.Episodes = nil // A near-duplicate counts in any episode.
	locate := func(i int32) (*retrieval.Rows, int32) { return &rows, i }
	for _, c := range nearLimits(split, locate, distanceShare) {
		images, limit := c.images, c.limit
		if len(images) < 2 {
			continue
		}
		classRows := rows.Select(images)
		found, err := retrieval.Search(ctx, classRows, classRows, 0, len(images), neighbours, retrieval.Options{Threads: threads})
		if err != nil {
			return r, err
		}
		for k, nearest := range found {
			// The near-duplicates come first. The nearest image after them is the neighbour that Consecutive counts. Small classes are
			// skipped, since most of their images are within the window anyway.
			for len(nearest) > 0 && 1-nearest[0].Score < limit {
				r.Pairs = append(r.Pairs, [2]int{int(images[k]), int(images[nearest[0].Index])})
				nearest = nearest[1:]
			}
			if len(nearest) > 0 && len(images) > 4*window {
				if apart := int(nearest[0].Index) - k; max(apart, -apart) <= window {
					r.Consecutive++
				}
				// By chance, the neighbour would be any of the other images, of which some lie within the window before or after k.
				before, after := min(k, window), min(len(images)-1-k, window)
				r.Chance += float64(before+after) / float64(len(images)-1)
				r.Of++
			}
		}
	}
	// So far both are sums over the examined images. They now become shares.
	r.Consecutive, r.Chance = r.Consecutive/float64(max(r.Of, 1)), r.Chance/float64(max(r.Of, 1))
	return r, nil
}

// compareNaturally orders names as people do, with 9 before 10.
func compareNaturally(a, b string) int {
	prefixLen := 0
	for prefixLen < min(len(a), len(b)) && a[prefixLen] == b[prefixLen] {
		prefixLen++
	}
	// Where the names part, the one that goes on with more digits has the larger number.
	leadingDigits := func(s string) int { return len(s) - len(strings.TrimLeft(s, "0123456789")) }
	return cmp.Or(cmp.Compare(leadingDigits(a[prefixLen:]), leadingDigits(b[prefixLen:])), strings.Compare(a, b))
}

package headsearch

import (
	"math"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/recipe"
)

const (
	// proxyNoise is the length of the random vector that is added to the direction of a class mean. It separates sub-centers, and keeps
	// the proxy of a single image off that image, where ArcFace has an infinite slope.
	proxyNoise = 0.1
	// Random proxies get shorter as their number grows. Class means are shortened likewise, but only up to mostShorteningProxies proxies,
	// since Adam's first steps would overwrite shorter ones.
	mostShorteningProxies = 1024
)

// StartsAtClassMeans reports whether the first step of a run puts its proxies at the class means, unless it inherits trained ones.
func StartsAtClassMeans(r *recipe.Recipe) bool {
	form, err := r.Loss.NewForm()
	return err == nil && form.UsesProxies() && r.Loss.ProxyInit == "class_means" && !r.Searches() && r.Semi.Labelled == 1
}

// MeanSample chooses the images for the mean of each class, given each class's images. It takes four, or more if the classes are few.
func MeanSample(byClass [][]int) [][]int {
	sample := make([][]int, len(byClass))
	for class, members := range byClass {
		sample[class] = spaced(members, max(leastPerClass, sampleImages/len(byClass)))
	}
	return sample
}

// MeanProxy writes proxy number i of n to dst, given the embeddings of its class. If they are all zero, its direction is random.
func MeanProxy(dst, embeddings []float32, seed uint64, i, n int) {
	dim := len(dst)
	clear(dst)
	for k, x := range embeddings {
		dst[k%dim] += x
	}
	setLength(dst, 1)
	noise := random.Of(seed, random.ProxyInit, uint64(i))
	deviation := proxyNoise / math.Sqrt(float64(dim))
	for k := range dst {
		dst[k] += float32(deviation * noise.Norm())
	}
	// The length falls with the square root of the number of proxies, see mostShorteningProxies.
	setLength(dst, math.Sqrt(2*float64(dim)/float64(min(n, mostShorteningProxies))))
}

// setLength scales a vector to the given length, unless it is zero.
func setLength(dst []float32, length float64) {
	squared := dot(dst, dst)
	if squared == 0 {
		return
	}
	factor := length / math.Sqrt(squared)
	for k, x := range dst {
		dst[k] = float32(factor * float64(x))
	}
}

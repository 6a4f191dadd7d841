package dryrun

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/train/loader"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// Loading is what the data loader costs. A raw pack is a copy of a dataset whose images are stored decoded, and so load fastest.
type Loading struct {
	Image  time.Duration    // one core's time to load an image; 0 if it was not timed
	Packed bool             // the images are a raw pack
	Pack   loader.ExactPack // the raw pack that the images could become; it has the decoder that the run will use

	pixels float64 // mean pixels of an image
}

// typicalPixels is the size of the photographs of Stanford Online Products and Grocery Store.
const typicalPixels = 123_000

// One core's seconds for an image of typicalPixels. bench/model/README.md says how they were measured.
const (
	turboDecodeSeconds = 0.65e-3 // to decode it with libjpeg-turbo
	goDecodeSeconds    = 3.4e-3  // to decode it in Go
	readSeconds        = 0.15e-3 // to read its decoded pixels

	// These times grow with the crop, and are for a crop of cropPixels.
	cropPixels       = 224 * 224
	cropSeconds      = 0.2e-3 // to make the crop
	colorSeconds     = 0.7e-3 // for the colour jitter
	operationSeconds = 1.1e-3 // for one operation of RandAugment
)

// LoadingOf describes the images of a run without timing them. If set is nil, the images are assumed to be typical photographs.
func LoadingOf(r *recipe.Recipe, data Data, set *dataset.Set) Loading {
	// Reading and Delivery say how the labels are found and how the images are decoded. The seed 0 does not matter for an estimate.
	l := Loading{Pack: loader.ExactPack{Reading: r.Data.Reading(), Delivery: r.Data.Delivery(0)}, pixels: typicalPixels}
	if set != nil { // Pack.Bytes stays 0; it is estimated below only for images that are not at hand.
		_, l.Packed = set.Packed()
		// decodedImageBytes is the mean size of an image in the loader's cache. That gives the size of the originals only if data.store
		// does not resize them.
		if !l.Packed && r.Data.Store == 0 && data.decodedImageBytes > 0 {
			l.pixels = float64(data.decodedImageBytes) / decodedPixelBytes
		}
		return l
	}
	if side := r.Data.Synth.Side; r.Data.Synth.Classes > 0 && side > 0 { // The images are generated squares.
		l.pixels = float64(side * side)
	}
	storedPixels := l.pixels
	if side := float64(r.Data.Store); side > 0 {
		// data.store is the shorter side of a stored image, which is assumed to have the aspect ratio 4:3.
		storedPixels = min(storedPixels, side*side*4/3)
	}
	l.Pack.Bytes = int64(packedPixelBytes * storedPixels * float64(data.Train.Images+data.Test.Images))
	return l
}

// secondsPerImage is a core's time to load and augment an image of a recipe. It is the measured time if there is one, and otherwise
// an estimate from the constants above.
func (l Loading) secondsPerImage(r *recipe.Recipe) float64 {
	if l.Image > 0 {
		return l.Image.Seconds()
	}
	decoding := goDecodeSeconds
	switch {
	case l.Packed:
		decoding = 0
	case l.Pack.Delivery.Decoder == dataset.DecoderTurbo:
		decoding = turboDecodeSeconds
	}
	transform := r.Data.Transform()
	cropping := cropSeconds + float64(transform.Operations)*operationSeconds
	if transform.Color > 0 {
		cropping += colorSeconds
	}
	crop := transform.Bounds() // This is the width and the height of the network's input.
	return (decoding+readSeconds)*l.pixels/typicalPixels + cropping*float64(crop.X*crop.Y)/cropPixels
}

// cores is the number of cores that the data loader needs so that gpus H100s never wait.
func (l Loading) cores(r *recipe.Recipe, n *model.Network, gpus int) int {
	return int(math.Ceil(float64(gpus) * imagesPerSecond(r, n) * l.secondsPerImage(r)))
}

// speedRemedy is a clause that says how to load images faster, or empty for a raw pack. Pack.String recommends making such a pack.
func (l Loading) speedRemedy() string {
	switch {
	case l.Packed:
		return ""
	case l.Pack.Delivery.Decoder == dataset.DecoderTurbo:
		return l.Pack.String()
	}
	return "decode JPEG files faster with --set data.decoder=turbo, which needs libjpeg-turbo and changes the result, or " + l.Pack.String()
}

// Demand is what the GPUs of a run ask of its data loader. It is zero if the loader was not timed.
type Demand struct {
	loading          Loading
	gpus             int     // number of busy GPUs; 0 for a run that trains later
	trainedPerSecond float64 // images per second that all GPUs together train on
	threads          int     // threads that engine.threads allows the run; 0 without a limit
}

// Demand returns the demand of the given number of workers on this machine. gpus is their total number of busy GPUs.
func (l Loading) Demand(r *recipe.Recipe, workers, gpus int) Demand {
	n, err := r.NewNetwork()
	if err != nil || l.Image == 0 {
		return Demand{}
	}
	return Demand{l, gpus, float64(gpus) * imagesPerSecond(r, n), workers * r.Engine.Threads}
}

// Later is the demand of a run that trains at another time. It asks for no cores, but a remedy must suit it too.
func (d Demand) Later() Demand { return Demand{loading: d.loading} }

// Cores is the number of cores that meet the demand. It includes one core for each GPU, to launch its programs.
func (d Demand) Cores() float64 {
	return float64(d.gpus) + d.trainedPerSecond*d.loading.Image.Seconds()
}

// UnknownCores stands for the number of cores of another machine, which is not known here.
const UnknownCores = math.MaxInt32

// LoaderAdvice warns if the cores cannot load the images of some concurrent runs fast enough. It names a remedy if that is the same for
// all runs. With UnknownCores, it says how many cores are needed, unless a single core can load all images.
func LoaderAdvice(cores int, runs ...Demand) []string {
	var neededCores, totalPerSecond, gpus float64
	// threads is the most that engine.threads lets all runs use together. A run without that limit may use all cores.
	var threads int
	remedies := map[string]bool{} // the distinct ways to load faster; "" stands for a run that has none
	for _, d := range runs {
		if d.loading.Image > 0 {
			remedies[d.loading.speedRemedy()] = true
		}
		if d.gpus == 0 { // The run trains later, or was not timed.
			continue
		}
		neededCores += d.Cores()
		totalPerSecond += d.trainedPerSecond
		gpus += float64(d.gpus)
		threads += cmp.Or(d.threads, cores)
	}
	usableCores := min(cores, threads)
	coresWithoutAdvice := float64(usableCores) // A loader that needs at most this many gets no advice.
	where := fmt.Sprintf(" here, and has %d", usableCores)
	if usableCores == UnknownCores {
		coresWithoutAdvice = gpus + 1 // one core to launch each GPU's kernels, and one to load
		where = ""
	}
	if neededCores <= coresWithoutAdvice {
		return nil
	}
	millisecondsPerImage := 1e3 * (neededCores - gpus) / totalPerSecond // without the core that launches each GPU's programs
	text := fmt.Sprintf("the data loader takes %.2f ms of a core for an image, and an H100 trains on an estimated %.0f a second: it needs about %.0f cores for the GPUs%s",
		millisecondsPerImage, totalPerSecond/gpus, math.Ceil(neededCores), where)
	for remedy := range remedies {
		if len(remedies) == 1 && remedy != "" {
			text += "; " + remedy
		}
	}
	return []string{text}
}

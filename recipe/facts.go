package recipe

// Facts are what the rules may know about one run: its initial model, its images, its hardware, and the run that it resumes. Package job
// measures them. Which facts are needed depends on the recipe, and some are costly, so most are functions. A fact that is nil or empty is
// unknown, and the rules that need it do not apply.
type Facts struct {
	From  string  // From is the model that --from names.
	Begun *Recipe // the recipe of the run that is resumed
	// Earlier is the recipe of a stored run with which a new run is to be compared. It has the defaults of the stored run's
	// release, which this release may lack.
	Earlier *Recipe

	// Model describes the model with a given name.
	Model func(name string) (*ModelFacts, error)
	// Settled reports whether a model's name always stands for the same files: it needs no Hub commit, or has one.
	// It must be set if Model is.
	Settled func(name string) bool
	// Moved returns the full name of the model at a path if its weights have the given hash. Otherwise it returns "".
	Moved func(path, hash string) string
	// WeightScale is the median, over the convolutions of the initial model, of the root mean square of their weights.
	WeightScale func(r *Recipe) float64
	// Parent returns the recipe of the run that From names, if that run has the same images.
	Parent func(r *Recipe) (*Recipe, error)

	// Images describes the dataset, as the recipe reads it.
	Images func(r *Recipe) (ImageFacts, error)
	// AspectRatios returns the sorted ratios of width to height of a sample of the images.
	AspectRatios func(r *Recipe) []float64
	// ClassSizes counts the images of each class that the recipe trains on. It returns nil if they cannot be counted.
	ClassSizes func(r *Recipe) ([]int, error)
	// Supers counts the training classes of each super class. It is called only if ClassSizes can count the classes.
	Supers func(r *Recipe) (map[int]int, error)

	// Turbo reports whether libjpeg-turbo is installed.
	Turbo func() bool
	// GPU reports whether the recipe runs on GPUs, and whether the GPUs support bf16.
	GPU func(r *Recipe) (gpus, bf16 bool)
	// FastBF16 reports whether the engine onednn would compute the recipe with the instruction set avx512_core_bf16.
	FastBF16 func(r *Recipe) bool

	// Chosen is a callback and not a fact, and no rule sees it. It is called with each key that the user's own files and
	// overrides state, and with the key's value.
	Chosen func(key, value string)
}

// The rules round Facts.WeightScale to a multiple of UsualWeightScale, from 1 to MaxWeightFactor.
//
// Adam's steps have the size of the learning rate, whatever the size of the weights, and batch norm hides the weights' scale
// from the loss. Weights that are ten times as large therefore need ten times the learning rate to change as much. timm's
// ResNets of the recipe A1 have such weights. Published learning rates for fine-tuning are for torchvision's weights.
const (
	UsualWeightScale = 0.025
	MaxWeightFactor  = 10
)

// ModelFacts are the part of a trained.Network that the rules may know. That package imports recipe, and fills it in.
type ModelFacts struct {
	Name string // Name includes the model's commit or step.
	// Hash returns the hash of the model's weights, and may have to download them first.
	Hash func() (string, error)

	// Recipe is the recipe of the run that trained the model. It is nil for a model that others have published.
	Recipe *Recipe
	// Checkpoint distinguishes a run's own files from an export.
	Checkpoint bool

	// Settings has the values that the files of a published model state, by recipe key.
	Settings map[string]string
	// OwnPool, if not empty, is the pooling of the model's library, which commands without a recipe use.
	OwnPool string
	// Guess returns the usual preprocessing of an architecture, and the name of its source, such as timm. It is set only if
	// the model's files do not describe the preprocessing.
	Guess func(arch string) (settings map[string]string, whose string)
	// Gaps are the parts of the model's description that metrix cannot use.
	Gaps []ModelGap
}

// ModelGap is a part of a model's description that a recipe has to replace.
type ModelGap struct {
	Keys []string // Keys are the keys that the recipe must all set.
	Err  error    // Err is the error for a recipe that does not set them.
	Note string   // Note is shown for a recipe that sets them. It may be empty.
}

// ImageFacts describe a dataset.
type ImageFacts struct {
	Path string // Path is empty if there is no dataset.

	Readable bool // Readable says that this machine can read the dataset.
	JPEG     bool // JPEG says that the dataset may have JPEG files.

	// Pack has the settings with which a raw pack, a file of decoded images, was made, by recipe key. It is nil for other datasets.
	Pack map[string]string
}

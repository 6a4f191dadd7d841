package recipe

// Facts are what the rules may know about one run: its initial model, its images, its hardware, and the run that it resumes. Package job
// measures them. Which facts are needed depends on the recipe, and some are costly, so most are functions. A fact that is nil or empty is
// unknown, and the rules that need it do not apply.
type Facts struct {
	From  string  // the model that --from names
	Begun *Recipe // the recipe of the run that is resumed
	// Earlier is the recipe of a stored run with which a new one is to be compared. It has the defaults that its release had, and this one lacks.
	Earlier *Recipe

	// Model describes the model of a name.
	Model func(name string) (*ModelFacts, error)
	// Settled reports whether a name needs no commit or has one. It goes with Model.
	Settled func(name string) bool
	// Moved returns the full name of the model at a path if its weights have a hash, and else nothing.
	Moved func(path, hash string) string
	// WeightScale is the median, over the convolutions of the initial model, of the root mean square of their weights.
	WeightScale func(r *Recipe) float64
	// Parent returns the recipe of the run that From names, if the images are that run's.
	Parent func(r *Recipe) (*Recipe, error)

	// Images describes the dataset, as the recipe reads it.
	Images func(r *Recipe) (ImageFacts, error)
	// AspectRatios returns the sorted ratios of width to height of a sample of the images.
	AspectRatios func(r *Recipe) []float64
	// ClassSizes counts the images of each class that the recipe trains on. It returns nil if they cannot be counted.
	ClassSizes func(r *Recipe) ([]int, error)
	// Supers counts these classes by their super class. It is asked only if they can be counted.
	Supers func(r *Recipe) (map[int]int, error)

	// Turbo reports whether libjpeg-turbo is installed.
	Turbo func() bool
	// GPU reports whether the recipe runs on GPUs, and whether those have bf16.
	GPU func(r *Recipe) (gpus, bf16 bool)
	// FastBF16 reports whether the engine onednn would compute the recipe with the instruction set avx512_core_bf16.
	FastBF16 func(r *Recipe) bool

	// Chosen is no fact, and no rule sees it. It is told each key that the user's own files and overrides state, with that value.
	Chosen func(key, value string)
}

// The rules round Facts.WeightScale to a multiple of UsualWeightScale, from 1 to MaxWeightFactor.
//
// Adam's steps have the size of the learning rate, whatever that of the weights, and batch norm hides the weights' scale from the loss.
// Weights that are ten times as large therefore need ten times the rate to change as much. timm's ResNets of the recipe A1 have
// such weights. Published rates for fine-tuning are for torchvision's.
const (
	UsualWeightScale = 0.025
	MaxWeightFactor  = 10
)

// ModelFacts are the part of a trained.Network that the rules may know. That package imports recipe, and fills it in.
type ModelFacts struct {
	Name string // with its commit or step
	// Hash returns that of its weights, which may have to be fetched for it.
	Hash func() (string, error)

	// Recipe is that of the run which trained the model. It is nil for a model that others have published.
	Recipe *Recipe
	// Checkpoint distinguishes a run's own files from an export.
	Checkpoint bool

	// Settings are what the files of a published model say, as values by their keys.
	Settings map[string]string
	// OwnPool, if not empty, is the pooling of the model's library, which commands without a recipe use.
	OwnPool string
	// Guess, if the files do not describe the preprocessing, returns the usual one of an architecture, and whose that is.
	Guess func(arch string) (settings map[string]string, whose string)
	// Gaps are the parts of its description that metrix cannot use.
	Gaps []ModelGap
}

// ModelGap is a part of a model's description that a recipe has to replace.
type ModelGap struct {
	Keys []string // all of which the recipe must set
	Err  error    // for a recipe that does not
	Note string   // for one that does; may be empty
}

// ImageFacts describe a dataset.
type ImageFacts struct {
	Path string // empty if there is no dataset

	Readable bool // from this machine
	JPEG     bool // it may have JPEG files

	// Pack has how a raw pack was made, as values by their keys. It is nil for other datasets.
	Pack map[string]string
}

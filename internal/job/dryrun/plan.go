package dryrun

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/train/headsearch"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// Plan is what a run will do and about what it needs: the object that train --dry-run --json prints. Of computes it for CPUs.
// Time, Nodes, Origins and all that concerns GPUs are added afterwards.
type Plan struct {
	Recipe      string          `json:"recipe"`   // the recipe's name
	Settings    string          `json:"settings"` // the whole recipe, as YAML
	Hash        string          `json:"recipe_hash"`
	Runs        []string        `json:"runs"` // titles of the runs; two if the recipe compares with its twin without mixup
	Data        Data            `json:"data"`
	Network     string          `json:"network"`          // the network's name
	Parameters  int             `json:"parameters"`       // number of the network's parameters
	Proxies     int             `json:"proxy_parameters"` // number of values in all proxies
	Batch       Batch           `json:"batch"`
	Loss        string          `json:"loss,omitempty"`  // the loss's terms if it is a sum, and why the host computes it in a run on GPUs
	Mixup       string          `json:"mixup,omitempty"` // where a run on GPUs mixes
	PerEpoch    int             `json:"steps_per_epoch"`
	Steps       int64           `json:"steps"`
	Rates       Rates           `json:"learning_rates"`
	Evaluations int64           `json:"evaluations"` // evaluations of one run
	Search      Search          `json:"search"`      // the cost of ranking in evaluations; not a head search
	Stages      []Stage         `json:"stages"`      // the work of each stage of a run, from which times follow
	Time        *Duration       `json:"expected_time,omitempty"`
	Nodes       *Nodes          `json:"nodes,omitempty"`   // if GPUs of several nodes train
	Advice      []string        `json:"advice,omitempty"`  // settings with which the run is worse than it could be
	Origins     []recipe.Origin `json:"origins,omitempty"` // where each key's value came from, if that was asked for
	sizes                       // a worker's memory, disk space and network traffic
	Selection                   // which model the run will deliver

	// Warnings are the items of Advice that concern the run's result, as events. A real run reports them too.
	Warnings []event.Event `json:"-"`
	// BeginsTogether says that the run waits for all its workers, and continues only as long as it fits the remaining workers.
	BeginsTogether bool `json:"-"`
	// AsksForNCCL says that the workers get --transport nccl.
	AsksForNCCL bool `json:"-"`
	// ForIdleGPUs is the change that would use the GPUs that have no shard. It is nil if no GPU is idle, or no known change helps.
	ForIdleGPUs *Remedy `json:"-"`

	sampledProxyParams int64   // the parameters of the proxies that one step uses
	whiteningImages    int     // the number of training images that a whitening embeds
	classMeanImages    int     // the number of training images that are embedded to compute the class means
	trainableParams    int     // number of trainable parameters
	elastic            bool    // further workers may join at any time
	isHeadSearch       bool    // the run is a head search
	usesNCCL           bool    // the traffic in sizes.Sent goes from GPU to GPU
	mixesSent          int64   // mixed embeddings that workers gather for each row
	gpuMemory          []Bytes // memory of each GPU; none on CPUs

	cards []cardFit // whether the run fits each kind of GPU, from the smallest to the largest; sizes.GPUFit is made from it

	firstEvaluationClause string // text that follows the number of evaluations if one precedes the first step
}

// Data describes the dataset of a plan: the counts of its images and classes, and how it is split.
type Data struct {
	Folder   string        `json:"folder,omitempty"`
	Assumed  string        `json:"assumed,omitempty"`  // why the counts are assumed, and not read from a dataset
	Contents string        `json:"contents,omitempty"` // what the dataset holds, as text for people
	Protocol string        `json:"protocol,omitempty"` // how it is split, as text for people
	Notes    []string      `json:"notes,omitempty"`
	Sampled  []string      `json:"sampled,omitempty"` // what the size limits of evaluation change
	Train    dataset.Count `json:"train"`
	Test     dataset.Count `json:"test"` // what the evaluations embed, which can include training images as the gallery

	// These fields count the parts of the split, for String.
	crossValidation dataset.Count // the images on which a head search cross-validates
	validation      dataset.Count // the images that are held out for validation
	heldOutTest     dataset.Count // the images that are held out for the test

	splitPlan         *split.Plan // the split; nil if the counts are assumed, and after Of, which drops it
	gallery           int         // gallery images of a head search, whose Test has only the queries
	queries           int         // number of queries among the test images, if the rest are the gallery
	decodedImageBytes int64       // mean bytes of a training image in the loader's cache; 0 for a raw pack, which needs no cache

	labelledImages   int // the labelled images of both splits
	unlabelledImages int // the images whose labels the run guesses
	searchImages     int // the images whose features a head search computes; 0 if it takes all

	galleryProperties galleryKind // properties of the evaluations' gallery

	singleBySplit   int // training classes that have one image because their others are held out
	duplicateImages int // the number of images in Test that occur a second time, and are not embedded again
}

// Batch is the shape of the global batch. Images is the number of images of each class, and Rows that of the whole batch. Own is the
// largest number of shards that one worker owns.
type Batch struct {
	Classes int `json:"classes"`
	Images  int `json:"images_of_a_class"`
	Rows    int `json:"rows"`
	Shards  int `json:"shards"`
	Own     int `json:"most_shards_of_a_worker"`
}

// shardRows is the number of rows of a shard.
func (b Batch) shardRows() int { return b.Rows / b.Shards }

// workerRows is the number of rows of the busiest worker.
func (b Batch) workerRows() int { return b.shardRows() * b.Own }

func ceilDiv(a, b int) int { return (a + b - 1) / b }

// Of plans the runs of the recipe r on the given data, for CPUs. titles names the runs, and train has the training images.
// The methods that it calls read the fields of the plan that are set before them, so their order matters.
func Of(r *recipe.Recipe, titles []string, data Data, train *dataset.Split) (*Plan, error) {
	form, err := r.Loss.NewForm() // A form is a loss.
	if err != nil {
		return nil, err
	}
	network, err := r.NewNetwork()
	if err != nil {
		return nil, err
	}
	batchSampler, err := r.NewSampler(train)
	if err != nil {
		return nil, err
	}
	plan := &Plan{
		Recipe: r.Name, Settings: string(r.Canonical()), Hash: r.Hash(), Runs: titles, Data: data,
		Network: network.Name, Parameters: network.NumParams(), PerEpoch: batchSampler.StepsPerEpoch(),
		Batch: Batch{
			Classes: r.Batch.Classes, Images: r.Batch.Images, Rows: batchSampler.Rows(), Shards: r.Batch.Shards,
			Own: ceilDiv(r.Batch.Shards, r.Workers),
		},
	}
	plan.Proxies = form.NumProxies(len(train.Classes)) * network.Dim
	plan.sampledProxyParams = int64(form.NumProxies(r.SampledClasses(len(train.Classes))) * network.Dim)
	plan.Loss = sumText(r) // the formula, if the loss is a sum of terms
	plan.Selection = selectionOf(r, data)
	plan.Steps = r.Steps(plan.PerEpoch)
	plan.Rates = plan.rates(r)
	// Both samples are embedded outside the steps: one to fit a whitening, and one to start the proxies at the means of their classes.
	plan.whiteningImages = len(headsearch.WhiteningSample(train.ByClass()))
	if headsearch.StartsAtClassMeans(r) {
		plan.classMeanImages = len(slices.Concat(headsearch.MeanSample(train.ByClass())...))
	}
	plan.countEvaluations(r)
	trainable, err := countTrainable(r, network)
	if err != nil {
		return nil, err
	}
	// inSteps is the network that the steps train, and whose sizes count below. With cached features it is only the head.
	inSteps := network
	if r.KeepsFeatures() {
		inSteps, err = r.NewHead()
		if err != nil {
			return nil, err
		}
	}
	plan.trainableParams = min(trainable, inSteps.NumParams()) // trainable was counted over the whole network.
	plan.isHeadSearch = r.Searches()
	plan.sizes = plan.estimateSizes(r, inSteps, form)
	plan.mixesSent = gatheredMixes(r, inSteps, notFused) // A step on CPUs is never fused.
	plan.Search = plan.search(r)
	plan.Stages = plan.stages(r)
	// The split is dropped, since it is as large as the dataset's index, and a sweep keeps a Plan for each of its variants.
	plan.Data.splitPlan = nil
	// run is the work of all stages but the refit, and refit that of the refit. Pairs counts comparisons of a query with a gallery image.
	run, refit := plan.work()
	plan.Search.CoreSeconds = plan.searchSeconds(run.Pairs+refit.Pairs, inSteps.Dim)
	plan.Search.forGPUs = run.pairsForGPUs > 0 && engine.Has(r.Engine.Name, engine.DeviceRanking)
	plan.Warnings = plan.warnings(r, train)
	for _, e := range plan.Warnings {
		plan.Advice = append(plan.Advice, e.Text)
	}
	plan.Advice = append(plan.Advice, plan.costlyLoss(r, form, inSteps.Dim)...) // This advice is about cost, so it is no warning.
	return plan, nil
}

// countEvaluations sets the number of evaluations of a run.
func (d *Plan) countEvaluations(r *recipe.Recipe) {
	const afterLastStep = 1
	d.Evaluations = periodicEvaluations(r, d.Steps, d.PerEpoch) + afterLastStep
	if r.Train.EvalInitial != "no" {
		d.Evaluations++
		d.firstEvaluationClause = ", including one before the first step"
	}
	if _, whitensAfter := r.Whitening(); whitensAfter && !r.DeliversLast() {
		d.Evaluations++ // The head is whitened in the last step, and is evaluated before that too.
	}
}

// warnings computes Plan.Warnings: the recipe's own advice, warnings about the number of steps, and advice on settings that do not suit
// the sizes of the classes. A head search gets none of the last kind.
func (d *Plan) warnings(r *recipe.Recipe, train *dataset.Split) []event.Event {
	advice, warning := event.Advice(""), event.Warn("") // templates, of which Each makes an event for each text
	ofSteps := slices.Concat(d.FewSteps(r), d.UnreachedPhases(r), d.LongWarmup(r))
	all := slices.Concat(advice.Each(r.Advice()...), warning.Each(ofSteps...))
	if r.Searches() {
		return all
	}
	return append(all, advice.Each(d.AboutClassSizes(r, train)...)...)
}

// countTrainable counts the parameters whose learning rate is not 0. A recipe without a rate for each parameter trains them all.
func countTrainable(r *recipe.Recipe, n *model.Network) (count int, err error) {
	rate, err := r.NewRate() // the learning rate of a parameter, as a factor; nil if all have the same
	for _, p := range n.Params {
		if rate == nil || rate(p) != 0 {
			count += p.Size
		}
	}
	return count, err
}

// String gives the counts of each use and their source, as in "80 images of 8 classes for training, 20 images of 2 classes for testing,
// from photos".
func (d Data) String() string {
	part := func(c dataset.Count, use string) string {
		return fmt.Sprintf("%s of %s for %s", usertext.Count(c.Images, "image", "images"), usertext.Count(c.Classes, "class", "classes"), use)
	}
	text := part(d.Train, "training")
	if d.crossValidation.Images > 0 {
		text = part(d.crossValidation, "training and validation")
	} else if d.validation.Images > 0 {
		text += ", " + part(d.validation, "validation")
	}
	// Without held-out test images, Test gives the counts.
	text += ", " + part(cmp.Or(d.heldOutTest, d.Test), "testing")
	if d.Assumed != "" {
		return text + " (" + d.Assumed + ")"
	}
	return text + ", from " + d.Folder
}

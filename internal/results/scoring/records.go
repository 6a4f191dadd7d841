package scoring

import (
	"cmp"

	"github.com/metrixml/metrix/retrieval"
	"github.com/metrixml/metrix/run"
)

// Loss is the loss of one step over the global batch.
type Loss struct {
	Clean float64 `json:"clean"`
	Mixed float64 `json:"mixed"`           // already multiplied by the mixing weight
	Mined float64 `json:"mined,omitempty"` // loss of the triplets with unlabelled images, times its weight
	Total float64 `json:"total"`

	// Second and Third are the further terms of a sum of losses, times their weights; nil if the recipe has no such term. Clean and
	// Mixed belong to the first term.
	Second *float64 `json:"second,omitempty"`
	Third  *float64 `json:"third,omitempty"`
}

// The kinds of images that a run evaluates while it trains.
const (
	OnTest       = "test"
	OnValidation = "validation"
	OnTraining   = "training"
)

// Evaluation is the retrieval quality of some images after Step updates.
type Evaluation struct {
	Step     run.Step            `json:"step"`
	Metrics  retrieval.Metrics   `json:"metrics"`
	Geometry *retrieval.Geometry `json:"geometry,omitempty"`
	Seconds  float64             `json:"seconds"`

	// Images is OnTest, OnValidation or OnTraining in the step log. Earlier releases left it empty.
	Images string `json:"images,omitempty"`
	// Known and New split Metrics into classes that were trained on and others, if there are queries of both.
	Known *retrieval.Metrics `json:"known_classes,omitempty"`
	New   *retrieval.Metrics `json:"new_classes,omitempty"`
	// Datasets splits Metrics by dataset, if a pack combines several.
	Datasets []DatasetScores `json:"datasets,omitempty"`
	// Sample is set if earlier evaluations took only a sample of the queries and this one takes all. It has the sample's scores.
	Sample *Evaluation `json:"sample,omitempty"`
	// Threshold is the similarity below which a search answers "unknown", with its rates in validation; nil without validation.
	Threshold *retrieval.OperatingPoint `json:"threshold,omitempty"`
	// Prediction is the rule that Threshold is for. Earlier releases left it empty, and took the nearest image.
	Prediction string `json:"prediction,omitempty"`
	// NoThreshold says why validation has stored no threshold.
	NoThreshold string `json:"no_threshold,omitempty"`
	// TradeOff has the error rates of other thresholds in validation.
	TradeOff []Effect `json:"trade_off,omitempty"`
	// Margin is above 0 in the evaluation of step 0 if that stands for the model of an earlier run. A later evaluation must lead it
	// by this margin.
	Margin float64 `json:"margin,omitempty"`
	// Candidates are the best of each kind of head that model.search has validated.
	Candidates []Candidate `json:"candidates,omitempty"`
	// Sizes, in the last evaluation, are the scores with fewer dimensions.
	Sizes []Size `json:"sizes,omitempty"`
}

// Reported is what the coordinators are told of an evaluation, as api.Score.Metrics.
type Reported struct {
	retrieval.Metrics
	Images string `json:"images,omitempty"` // see Evaluation
	// SelectedOnTest says that these test images also choose the run's model.
	SelectedOnTest bool `json:"selected_on_test,omitempty"`
}

// Jobs returns the scores on the two retrieval tasks, the queries of known classes and those of new classes. They are zeros unless there
// are queries of both.
func (e *Evaluation) Jobs() (scores Jobs) {
	if e.Known != nil && e.New != nil {
		scores = Jobs{Known: tally(e.Known), New: tally(e.New)}
	}
	return scores
}

// ScoresOf is like e.Jobs. But if all queries are of one kind, it returns their scores as Known, whichever kind that is.
func ScoresOf(e *Evaluation) Jobs { return cmp.Or(e.Jobs(), Jobs{Known: tally(&e.Metrics)}) }

// Compared returns the scores by which the evaluations of a run are compared: the scores of the queries that all evaluations took.
func (e *Evaluation) Compared() *Evaluation { return cmp.Or(e.Sample, e) }

// RecallAt1 returns Recall@1, in [0, 1].
func (e *Evaluation) RecallAt1() float64 {
	r, _ := e.Metrics.RecallAt(1)
	return r
}

// StepRecord is one line of steps.jsonl.
type StepRecord struct {
	Step            run.Step    `json:"step"` // updates done, including this one
	Epoch           int         `json:"epoch"`
	Loss            *Loss       `json:"loss,omitempty"`
	LearningRate    float64     `json:"learning_rate,omitempty"`
	MixLevel        string      `json:"mix_level,omitempty"` // where this step mixed, and which pairs
	MixPairs        string      `json:"mix_pairs,omitempty"`
	Lambda          float64     `json:"lambda,omitempty"`
	ImagesPerSecond float64     `json:"images_per_second,omitempty"`
	Replaced        int         `json:"replaced,omitempty"` // images that took the place of broken ones
	Generation      uint64      `json:"generation"`
	Workers         int         `json:"workers"`
	SentBytes       int64       `json:"sent_bytes,omitempty"`  // bytes that rank 0 has sent since the previous record, with frame headers
	SentFrames      int64       `json:"sent_frames,omitempty"` // frames that rank 0 has sent since the previous record
	Reason          string      `json:"reason,omitempty"`      // why the generation began, in its first record
	Evaluation      *Evaluation `json:"evaluation,omitempty"`
	Format          int         `json:"format,omitempty"` // format version; 0 in lines of the first release. Scripts expect the step first
}

// Result is what a finished worker reports. Figures that only rank 0 knows (log, checkpoint) are
// the same on all ranks because all of them use the same output folder.
type Result struct {
	Run             run.ID             `json:"run"`
	Steps           run.Step           `json:"steps"`
	Epochs          int                `json:"epochs"`
	World           int                `json:"workers"`
	Finished        bool               `json:"finished"`
	Untrained       *Evaluation        `json:"untrained,omitempty"` // the evaluation of step 0
	Final           *Evaluation        `json:"final,omitempty"`     // the last evaluation after step 0
	Best            *Evaluation        `json:"best,omitempty"`      // the evaluation of the selected model
	FinalLoss       Loss               `json:"final_loss"`
	Replaced        int                `json:"replaced,omitempty"` // images of all batches that took the place of broken ones
	ImagesPerSecond float64            `json:"images_per_second"`
	TrainSeconds    float64            `json:"train_seconds"`
	PhaseSeconds    map[string]float64 `json:"phase_seconds"`
	WaitSeconds     map[string]float64 `json:"late_seconds_by_rank,omitempty"` // how long the ring has waited for each rank
	LossFile        string             `json:"loss_file"`                      // the address of the step log
	Checkpoint      string             `json:"checkpoint,omitempty"`
	BestCheckpoint  string             `json:"best_checkpoint,omitempty"`
	ParameterHash   string             `json:"parameter_hash"`
	Engine          string             `json:"engine"`
	Generations     int                `json:"generations"`
	Format          int                `json:"format,omitempty"` // format version; 0 in files of the first release

	// Pending names the stage that is still to come after training, "refit". Finished is false until that has ended.
	Pending string `json:"pending,omitempty"`
	// Test has the scores of the best model on the test images, before any refit. TestKnown and TestNew split them into seen and
	// unseen classes, if the test has both.
	Test      *retrieval.Metrics `json:"test,omitempty"`
	TestKnown *retrieval.Metrics `json:"test_known_classes,omitempty"`
	TestNew   *retrieval.Metrics `json:"test_new_classes,omitempty"`
	Tested    *Tested            `json:"tested,omitempty"`
	// Refit is the result of the run on all images, whose model other commands take.
	Refit *Result `json:"refit,omitempty"`

	// Unlabelled is the number of rows without a label that semi.unlabelled has trained on.
	Unlabelled int `json:"unlabelled_images,omitempty"`

	// Threshold is the model's current threshold for "unknown". Only Amended sets it and its source, so result.json has neither.
	Threshold       *Effect          `json:"threshold,omitempty"`
	ThresholdSource *ThresholdSource `json:"threshold_source,omitempty"`
}

// Ended reports whether the workers of the run have done their part, even if a later stage is pending.
func (r *Result) Ended() bool { return r.Finished || r.Pending != "" }

package scoring

import (
	"fmt"

	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/run"
)

// Tested describes the test of a run: which images were scored, what the threshold does to them, and what limits the scores.
type Tested struct {
	Protocol    string   `json:"protocol"` // known, new or both
	Description string   `json:"description"`
	Step        run.Step `json:"step"` // step of the tested model
	// Validated says that the evaluations of the run are of validation images. Otherwise they are of the test images.
	Validated bool `json:"validated"`
	// SelectedOnTest is for scripts that read the file. Earlier releases did not store it, so ask Result.SelectedOnTest.
	SelectedOnTest bool `json:"selected_on_test"`
	// SeenBefore says that the run has no test score, because its initial model was fitted on the test images.
	SeenBefore bool `json:"seen_before,omitempty"`
	// Initial has the test scores of the pretrained model, or of the earlier run, if the evaluations are of validation images.
	Initial *Evaluation `json:"initial,omitempty"`
	// Datasets are the test scores of each dataset, if a pack combines several.
	Datasets []DatasetScores `json:"datasets,omitempty"`
	// Related is the number of test queries with a related or near-identical training image.
	Related int `json:"queries_with_related_training_image"`
	// Drawn says that the run has drawn the test images from its dataset, which had no test split for it.
	Drawn bool `json:"drawn,omitempty"`
	// Accuracy is how often the rule Prediction gives the right class, without a threshold; absent if nothing was searched.
	Accuracy   Rate   `json:"accuracy,omitzero"`
	Prediction string `json:"prediction,omitempty"`
	// Threshold is what the threshold for "unknown" does to the test images. NoThreshold says why validation has stored none.
	Threshold   *Effect  `json:"threshold,omitempty"`
	NoThreshold string   `json:"no_threshold,omitempty"`
	Grouped     []string `json:"grouped,omitempty"` // the related images that the split kept together
	Warnings    []string `json:"warnings,omitempty"`
	// Refuted is set if the threshold of validation failed on the test images, so that Threshold was calibrated on those, or dropped.
	// It has the effect of validation's threshold on the test images. The rates of Threshold are then cross-validated.
	Refuted *Effect `json:"refuted_threshold,omitempty"`
	// Advice has the Warnings with their codes and remedies. Earlier releases stored none.
	Advice []Warning `json:"advice,omitempty"`
	// Refitted says that a head search has fitted its head again after the test, with the test images.
	Refitted bool `json:"refitted,omitempty"`
	// TradeOff has the effects of other thresholds on the test images.
	TradeOff []Effect `json:"trade_off,omitempty"`
	// AtValidation has the effects on the test images of the thresholds in validation's Evaluation.TradeOff.
	AtValidation []Effect `json:"trade_off_at_validation_thresholds,omitempty"`

	// Amended sets the following fields, which are not stored. Rule is the model's prediction rule if that is no longer Prediction.
	Rule   string           `json:"-"`
	source *ThresholdSource // where Threshold is from
}

// TestSeenClause is the warning that goes with Tested.SeenBefore.
const TestSeenClause = "the initial model was fitted on the test images, so the run has no test score"

// Effect is what a threshold for "unknown" does to some searches.
type Effect struct {
	Threshold float64 `json:"threshold"`
	// Rejected counts the images of known classes that the threshold calls "unknown". Lost counts the rejections among the images
	// whose predicted class would be right.
	Rejected Rate `json:"known_rejected"`
	Lost     Rate `json:"correct_rejected"`
	// Accepted counts the impostors, images of classes outside the gallery, that get a class; absent if there were none.
	Accepted Rate `json:"strangers_accepted,omitzero"`
}

func (e *Effect) String() string {
	text := fmt.Sprintf("it rejects %v known images, and %v of those that would be recognised correctly.", e.Rejected, e.Lost)
	if e.Accepted.Of == 0 {
		return text + " No classes were held out, so it is not known how many impostors it accepts."
	}
	classes := usertext.Count(e.Accepted.Classes, "held-out class", "held-out classes")
	return text + fmt.Sprintf(" It accepts %v impostors, from %s. A larger gallery rejects fewer and accepts more.", e.Accepted, classes)
}

// Sentences puts t into words, to follow Description.
func (t *Tested) Sentences() (all []string) {
	if t.Drawn {
		all = append(all, "The run drew its own test images, so these scores hold only for images like them; "+
			"score images of another photo shoot with: metrix eval RUN NEW_IMAGES --index INDEX.")
	}
	for _, text := range t.Grouped {
		all = append(all, "Grouped as related, for every split that the run drew: "+text+".")
	}
	if t.Accuracy.Of > 0 {
		all = append(all, fmt.Sprintf("Without a threshold, search and serve predict the right class for %v test images (eval.prediction: %s).", t.Accuracy, t.Prediction))
	}
	if t.Threshold != nil {
		all = append(all, `Search and serve answer "unknown" `+t.Threshold.Describe(t.source))
	} else if t.NoThreshold != "" {
		all = append(all, "No threshold for \"unknown\" is stored: "+t.NoThreshold+". Search and serve give the nearest class, even to an impostor, unless --threshold sets one.")
	}
	for _, text := range t.Warnings {
		all = append(all, "Warning: "+text+".")
	}
	return all
}

// IsTestSeen reports whether the run has ended without a test score, because its initial model was fitted on the test images.
func (r *Result) IsTestSeen() bool { return r.Tested != nil && r.Tested.SeenBefore }

// TestScores returns the test scores as an evaluation; nil if there are none.
func (r *Result) TestScores() *Evaluation {
	if r.Test == nil || r.Tested == nil {
		return nil
	}
	return &Evaluation{Step: r.Tested.Step, Metrics: *r.Test, Known: r.TestKnown, New: r.TestNew, Datasets: r.Tested.Datasets}
}

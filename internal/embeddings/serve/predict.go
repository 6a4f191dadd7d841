package serve

import (
	"fmt"
	"math"
	"strconv"
)

// Prediction is the predicted class of an image: the most similar class by the model's rule. The class is unknown if that
// similarity is below the threshold.
type Prediction struct {
	Class      *string  `json:"class"` // nil: unknown
	Nearest    string   `json:"nearest_class"`
	Similarity float32  `json:"similarity"`
	Threshold  *float64 `json:"threshold"`      // nil: the model has none, and no class is unknown
	Note       string   `json:"note,omitempty"` // explains a missing threshold to people
}

const onlyNearest = `this is only the nearest class, and an impostor gets one too: the model has no threshold for "unknown", which --threshold sets`

// Decide sets the prediction's class, unless its similarity is below the threshold. p and threshold may be nil.
func (p *Prediction) Decide(threshold *float64) {
	if p == nil {
		return
	}
	p.Threshold = threshold
	if threshold == nil || float64(p.Similarity) >= *threshold {
		p.Class = &p.Nearest
	}
	if threshold == nil {
		p.Note = onlyNearest
	}
}

// ParseThreshold reads a threshold that a user gives.
func ParseThreshold(text string) (*float64, error) {
	t, err := strconv.ParseFloat(text, 64)
	if err != nil || !(math.Abs(t) <= 1) {
		return nil, fmt.Errorf("threshold is %q; it must be a cosine similarity from -1 to 1", text)
	}
	return &t, nil
}

// String describes the prediction for people.
func (p *Prediction) String() string {
	switch {
	case p.Threshold == nil:
		return fmt.Sprintf("class %s (similarity %.3f; %s)", p.Nearest, p.Similarity, p.Note)
	case p.Class == nil:
		return fmt.Sprintf("unknown (the nearest class, %s, has a similarity of %.3f; the threshold is %.3f)", p.Nearest, p.Similarity, *p.Threshold)
	}
	return fmt.Sprintf("class %s (similarity %.3f, threshold %.3f)", p.Nearest, p.Similarity, *p.Threshold)
}

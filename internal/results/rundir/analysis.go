package rundir

import (
	"encoding/json"
	"fmt"
	"path/filepath"

	"github.com/metrixml/metrix/internal/results/history"
)

// analysisJSON is the contents of analysis.json.
type analysisJSON struct {
	Format int `json:"format"`
	*history.Analysis
}

// WriteAnalysis writes the error analysis of a run.
func (w *Writer) WriteAnalysis(a *history.Analysis) error {
	text, err := json.Marshal(analysisJSON{analysisFormat, a})
	if err != nil {
		return err
	}
	if a.HasPredictions {
		if err := writeObject(filepath.Join(w.out, predictionsName), "table of predictions", a.Predictions); err != nil {
			return err
		}
	}
	return writeObject(filepath.Join(w.out, analysisName), "error analysis", text)
}

// ReadAnalysis reads the error analysis of the run in an output folder. Earlier releases wrote none.
func ReadAnalysis(out string) (*history.Analysis, error) {
	stored := analysisJSON{Analysis: new(history.Analysis)}
	if err := readObject(filepath.Join(out, analysisName), "error analysis", analysisFormat, &stored); err != nil {
		return nil, err
	}
	if !stored.Complete() {
		return nil, fmt.Errorf("%s is damaged: an entry has no image", filepath.Join(out, analysisName))
	}
	return stored.Analysis, nil
}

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

// AnalysisFiles returns the files of a run's error analysis.
func AnalysisFiles(a *history.Analysis) (files []File, err error) {
	text, err := json.Marshal(analysisJSON{analysisFormat, a})
	if err != nil {
		return nil, err
	}
	if a.HasPredictions {
		files = append(files, File{predictionsName, a.Predictions})
	}
	return append(files, File{analysisName, text}), nil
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

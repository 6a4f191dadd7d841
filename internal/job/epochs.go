package job

import (
	"slices"
	"strconv"

	"github.com/metrixml/metrix/recipe"
)

// Epochs returns the settings that --epochs stands for.
func Epochs(n int) []string { return []string{"train.steps=0", "train.epochs=" + strconv.Itoa(n)} }

// FlagsAsBegun returns settings in which --epochs means what it meant when a run began, whose recipe may be nil. Before version 7, the flag
// left train.steps alone.
func FlagsAsBegun(set []string, begun *recipe.Recipe) []string {
	const replacesSteps = 7
	if begun == nil || begun.Version >= replacesSteps || begun.Train.Steps == 0 {
		return set
	}
	flag := Epochs(begun.Train.Epochs)
	var kept []string
	for i, setting := range set {
		if !slices.Equal(set[i:min(i+len(flag), len(set))], flag) {
			kept = append(kept, setting)
		}
	}
	return kept
}

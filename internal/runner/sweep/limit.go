package sweep

import (
	"fmt"
	"strings"
)

// MaxRuns is the largest number of runs in a sweep. All are planned before the first one trains.
const MaxRuns = 10_000

// CheckSize refuses a sweep of more than MaxRuns runs, without listing them. Rows says what else is wrong with the arguments.
func (o Grid) CheckSize(paths []string) error {
	paths, _, _ = o.expandTables(paths)
	runs := float64(max(1, len(paths))) * float64(o.Seeds) // An integer could overflow.
	factors := []string{fmt.Sprintf("%d recipe(s)", len(paths))}
	for _, arg := range o.Values {
		key, text, _ := strings.Cut(arg, "=")
		values := len(splitValues(text))
		runs *= float64(max(1, values))
		factors = append(factors, fmt.Sprintf("%d value(s) of %s", values, key))
	}
	if runs <= MaxRuns {
		return nil
	}
	remedy := "divide the grid among several sweeps, or lower --seeds"
	if o.Seeds > MaxRuns {
		remedy = "--seeds N trains each of the seeds 1 to N, so give their number"
	}
	return fmt.Errorf("a sweep can have at most %d runs, and this one has %s x %d seed(s); %s", MaxRuns, strings.Join(factors, " x "), o.Seeds, remedy)
}

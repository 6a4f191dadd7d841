package job

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/engines"
	"github.com/metrixml/metrix/internal/facts"
	"github.com/metrixml/metrix/internal/gpumemory"
	"github.com/metrixml/metrix/recipe"
)

// GPUAdvice is that of a run's recipe, with a remedy for idle GPUs that was tried on the data. count returns the number of GPUs, given
// that of the workers which the recipe asks for.
func (j *Job) GPUAdvice(r *recipe.Recipe, count func(workers int) int) []string {
	fit := j.fit(count)
	all := slices.DeleteFunc(r.GPUAdvice(fit.GPUs), func(text string) bool {
		return strings.HasPrefix(text, "shards of ") && !j.fitsLargerShards()
	})
	if fit.Idle == "" {
		return all
	}
	all = slices.DeleteFunc(all, func(text string) bool { return strings.HasPrefix(text, fit.Idle) })
	return append(all, fit.Idle+"; "+fit.Remedy)
}

// fitsLargerShards reports whether the GPUs have the memory for larger shards, as far as that is known.
func (j *Job) fitsLargerShards() bool {
	if j.Needs == nil {
		return true
	}
	var cards []gpumemory.Card
	if j.Purpose != Submit { // whose GPUs are elsewhere
		cards, _ = engines.Cards() // without them, the common ones count
	}
	return j.Needs.FitsLargerShards(j.Recipe, max(1, j.Planned.GPUs), cards...)
}

// fit knows only the number of GPUs if the recipe was resolved elsewhere, or cannot be resolved again.
func (j *Job) fit(count func(workers int) int) facts.GPUFit {
	if j.fitGPUs != nil {
		fit, err := j.fitGPUs(count)
		if err == nil {
			return fit
		}
	}
	return facts.GPUFit{GPUs: count(j.Recipe.Workers)}
}

// unaskedGPUs advises on the GPUs of this machine that the command has not asked for.
func (j *Job) unaskedGPUs(asked, visible int) string {
	text := fmt.Sprintf("%d of the %d GPUs of this machine are idle; ", visible-asked, visible)
	switch fit := j.fit(func(int) int { return visible }); {
	case fit.TooSmall:
		return text + fit.Remedy
	case fit.Idle != "":
		return text + "--devices all uses them, and " + fit.Remedy
	}
	return text + "--devices all uses them"
}

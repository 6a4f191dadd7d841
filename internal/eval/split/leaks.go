package split

import "fmt"

// Leaks returns warnings if the initial model of a run has seen the run's validation or test images. That is left to drawn
// splits and published benchmarks, since a user's own split scores no such query.
func Leaks(seen Seen, plan *Plan) (all []string) {
	if plan.Folded && len(plan.Validation) > 0 {
		queries := plan.Validation[0].Queries
		if n := seen.Among(pick(plan.Sums, queries)); n > 0 {
			all = append(all, fmt.Sprintf("the initial model was trained on %d of the %d validation images, so their scores and the threshold are too high", n, len(queries)))
		}
	}
	if n := seen.Among(pick(plan.Sums, plan.Test.Queries)); n > 0 {
		all = append(all, fmt.Sprintf("the initial model was trained on %d of the %d test images, so their scores are too high", n, len(plan.Test.Queries)))
	}
	return all
}

// pick returns the content hashes of the given images, or nil if sums is nil.
func pick(sums []uint64, images []int) (picked []uint64) {
	for k := 0; k < len(images) && sums != nil; k++ {
		picked = append(picked, sums[images[k]])
	}
	return picked
}

// SameNames returns the warning for scored classes that are named like a model's training classes, although no query is identical
// to a file that the model was fitted on. Unrelated datasets often number their classes alike.
func SameNames(both, classes int, example string) string {
	return fmt.Sprintf("%d of the %d classes, such as %q, are named like training classes of the model; no query is identical to a training file, "+
		"but resized or re-saved copies are not recognised; if they are the same classes, unseen classes will score lower", both, classes, example)
}

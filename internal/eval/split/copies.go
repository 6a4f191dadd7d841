package split

import (
	"context"
	"fmt"
	"os"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/splitfile"
	"github.com/metrixml/metrix/recipe"
)

// A worker may find more images than the stored split has, for one of two reasons. Images may have been added to a shared folder, and
// the worker then leaves them out. Or each node has its own copy of the dataset, and the split was drawn from an incomplete copy.
// The identity of one file tells the two cases apart.

// copyMark returns a number that is equal on two machines only if they share the files of a set. It is 0 if that cannot be told.
func copyMark(ctx context.Context, set *dataset.Set) uint64 {
	if !set.Halved || len(set.Train.Images) == 0 { // a set with splits may not grow anyway
		return 0
	}
	_, files, err := dataset.NewFiles(ctx, &dataset.Set{Train: set.Train.Select([]int{0}), Test: set.Train.Select(nil)})
	if err != nil {
		return 0
	}
	return files.Identity()
}

// refuseOtherCopy fails if the split of a new run was drawn on another copy of a set. more is the number of images that this copy
// has beyond the stored split.
func refuseOtherCopy(ctx context.Context, s *splitfile.File, set *dataset.Set, more int, from Source, r *recipe.Recipe) error {
	if more == 0 || s.Copy == 0 || !isDrawnBy(s, r) || s.Copy == copyMark(ctx, set) || from.IsNew == nil || !from.IsNew() {
		return nil
	}
	// An interrupt leaves this copy without a mark. Otherwise the lack of one means other files, such as those of a pack.
	if err := ctx.Err(); err != nil {
		return err
	}
	host, _ := os.Hostname()
	return event.OtherRun.Mark(fmt.Errorf("the copies of %s differ: that on host %s has %d images, and that with which the run in %s began has %d; "+
		"give all nodes the same images, and start a new run with another --out", from.Data, host, len(s.Images)+more, from.Stored, len(s.Images)))
}

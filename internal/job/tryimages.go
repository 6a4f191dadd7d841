package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/numeric/parallel"
)

// triedImages is the number of images of each split that a dry run and a new run open.
const triedImages = 4

// tryImages refuses a new run if a split's images are missing, since its workers would take that for an outage, and wait.
// A dry run only warns, so that it can plan from the dataset's list of images alone. Workers and resumed runs do wait for their images.
func (p *preparation) tryImages(ctx context.Context) error {
	if p.Split == nil || p.Purpose != Train && p.Purpose != DryRun || p.storedSplit() != "" {
		return nil
	}
	set := p.Split.Described()
	if set.Layout == dataset.LayoutPack { // Packing has already decoded every image.
		return nil
	}
	warning := ""
	for _, s := range []*dataset.Split{set.Train, set.Test} {
		faults := make([]error, min(triedImages, len(s.Images)))
		parallel.For(triedImages, len(faults), func(_, k int) {
			faults[k] = dataset.Persistently(ctx, func() error {
				_, err := s.Decode(k * len(s.Images) / len(faults))
				return err
			})
		})
		first := cmp.Or(faults...)
		if first == nil {
			continue
		}
		remedy := fmt.Sprintf("`metrix data verify %s` lists the missing and corrupt images", usertext.Quote(p.Data))
		mayBeThere := func(err error) bool { return !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) }
		if slices.ContainsFunc(faults, mayBeThere) {
			warning = cmp.Or(warning, fmt.Sprintf("an image cannot be used (%v); %s", first, remedy))
			continue
		}
		warning = fmt.Sprintf("the images are missing or unreadable: none of %d could be opened (%v); put them where the dataset's index says; %s", len(faults), first, remedy)
		if p.Purpose == Train {
			return usererror.Mark(errors.New(warning))
		}
		break
	}
	if p.Purpose == DryRun && warning != "" {
		p.Needs.Advice = append(p.Needs.Advice, usertext.Line(warning))
	}
	return nil
}

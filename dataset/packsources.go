package dataset

import (
	"context"

	"github.com/metrixml/metrix/internal/usertext"
)

// Pack opens the dataset at source, and writes its pack to dir as the function Pack does. It also takes what only OpenImages opens,
// such as images without labels. trainable is then false: their pack can be embedded, but Open refuses it.
func (r Reading) Pack(ctx context.Context, dir string, sources []string, opt PackOptions) (trainable bool, err error) {
	set, err := opener{Reading: r}.openRows(sources[0], opt)
	if err != nil {
		return false, err
	}
	defer set.Close()
	if text := set.Faint(); text != "" {
		opt.note("%s", text)
	}
	return set.trainable(), Pack(ctx, dir, set, opt)
}

// openRows opens a set with its columns, for training if it can, and says what one should know of it.
func (r opener) openRows(path string, opt PackOptions) (*Set, error) {
	r.keepsCells = true
	set, refusal := r.within(opener.openSet, path)
	if refusal != nil {
		var err error
		set, err = r.within(opener.openImages, path)
		if err != nil {
			return nil, refusal
		}
		set.untrainable = true
		opt.note("Warning: the pack can be embedded, but not trained on: %s", usertext.Line(refusal.Error()))
	}
	told := *set
	told.unlabelled = unlabelledRows{} // They are not left out of a pack.
	if text := told.LeftOut(); text != "" {
		opt.note("%s", text)
	}
	return set, nil
}

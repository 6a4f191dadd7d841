package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/parts"
	"github.com/metrixml/metrix/internal/usertext"
)

// Up to these sizes, a task that works alone writes one file of images, which earlier releases read too. Repeating that costs little.
const (
	mostWholeRows       = 250_000
	mostWholeShardBytes = 64 << 20
)

// Pack opens the datasets at some sources, and writes one pack of them to dir. Each keeps its own classes and splits, and its queries are
// compared only with its own gallery; see Split.Dataset. A single source may also be what only OpenImages opens, such as images without
// labels. trainable is then false: their pack can be embedded, but Open refuses it.
//
// One task packs a small dataset as the function Pack does. Otherwise the pack is written in parts, each of a shard or of a range of
// rows, and tar or Parquet shards can be in a bucket. The tasks share the parts and skip finished ones, so a repeated call continues.
// Every call returns when the pack is complete. Its rows do not depend on the number of tasks. opt.Progress is not told of parts.
func (r Reading) Pack(ctx context.Context, dir string, sources []string, opt PackOptions) (trainable bool, err error) {
	_, err = manifestOf(ctx, dir)
	begun := err == nil || errors.Is(err, parts.ErrUnfinished)
	return r.pack(ctx, dir, sources, opt, begun || !parts.Task{Count: opt.Tasks}.Alone())
}

// pack is Pack that writes parts if inParts is set, and otherwise only for a large dataset.
func (r Reading) pack(ctx context.Context, dir string, sources []string, opt PackOptions, inParts bool) (trainable bool, err error) {
	if len(sources) != 1 {
		return r.packSeveral(ctx, dir, sources, opt)
	}
	source := sources[0]
	shards, err := r.findShards(ctx, source)
	if err != nil {
		return false, fmt.Errorf("dataset: pack: %w", err)
	}
	defer shards.Close()
	switch {
	case shards == nil:
	case opt.Encoded && (inParts || bucket.Is(source) || shards.bytes() > mostWholeShardBytes):
		return shards.inShards(r, opt).do(ctx, dir, opt)
	case bucket.Is(source):
		return false, fmt.Errorf("dataset: pack: shards in a bucket cannot become a raw pack at once; run `metrix data pack %s PACK`, and make the raw pack of that one", usertext.Quote(source))
	}

	set, err := opener{Reading: r}.openRows(source, opt)
	if err != nil {
		return false, err
	}
	defer set.Close()
	if text := set.Faint(); text != "" {
		opt.note("%s", text)
	}
	contents, err := opt.contents(set)
	if err != nil {
		return false, err
	}
	if !inParts && contents.set.countRows() <= mostWholeRows {
		return set.trainable(), contents.writeWhole(ctx, dir)
	}
	return contents.writeInRanges(ctx, dir)
}

// packSeveral packs the combination of some datasets, always in parts.
func (r Reading) packSeveral(ctx context.Context, dir string, sources []string, opt PackOptions) (trainable bool, err error) {
	names, err := datasetNames(sources)
	if len(sources) == 0 {
		err = errors.New("no dataset is given")
	}
	if err = cmp.Or(checkSeparate(sources), err); err != nil {
		return false, fmt.Errorf("dataset: pack: %w", err)
	}
	var sets []*Set
	for k, source := range sources {
		set, err := opener{Reading: r, keepsCells: true}.within(opener.openSet, source)
		if err != nil {
			return false, err
		}
		defer set.Close()
		if text := set.leftOutOfAPack(); text != "" {
			opt.note("%s: %s", names[k], text)
		}
		own, err := opt.contents(set)
		if err != nil {
			return false, err
		}
		sets = append(sets, own.set)
	}
	set, err := combine(names, sets, opt.note)
	if err != nil {
		return false, fmt.Errorf("dataset: pack: %w", err)
	}
	contents, err := opt.contents(set)
	if err != nil {
		return false, err
	}
	return contents.writeInRanges(ctx, dir)
}

// leftOutOfAPack is LeftOut without the rows that have no label.
func (s *Set) leftOutOfAPack() string {
	told := *s
	told.unlabelled = unlabelledRows{}
	return told.LeftOut()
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
		if table := set.tree.labelTableIn(path); table != "" && set.Layout != LayoutTable {
			return nil, errors.Join(fmt.Errorf("%w; to pack the images without the labels of %s, move it away", refusal, table), set.Close())
		}
		set.untrainable = true
		opt.note("Warning: the pack gets all %d images and can be embedded, but not trained on. Training would say: %s", set.countRows(), usertext.Line(refusal.Error()))
	}
	if text := set.leftOutOfAPack(); text != "" {
		opt.note("%s", text)
	}
	return set, nil
}

package indexer

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/filehash"
)

const (
	usualParts   = 64      // enough for the tasks of a job, and a kill costs little
	mostPartRows = 1 << 16 // 100 MB with 384 dimensions
	lookers      = 32      // files whose metadata is asked for at a time, as they may be on a network
)

// partRows is the number of rows of a part, in an index of n. Parts are whole blocks, so an image has the batch that it has in one file.
func partRows(n int) int {
	const block = evaluate.BlockRows
	blocks := (n + usualParts*block - 1) / (usualParts * block)
	return min(mostPartRows, max(1, blocks)*block)
}

// stamp changes when the image does, and is found without reading it if possible. A pack has the hash. A file or a shard is known by its
// size and its time of modification.
func (im setImage) stamp() filehash.Key {
	if !im.packed {
		if _, _, info, err := archive.Holder(im.split.File(im.at)); err == nil {
			return filehash.KeyOf("", info.Size(), info.ModTime().UnixNano())
		}
	}
	sum, _ := im.split.Stamp(im.at) // an image without one is left out, until it has one
	return filehash.KeyOf(sum)
}

// plan hashes all that decides the parts: the model, the rows, their order and the state of their images.
func (w *indexing) plan(ctx context.Context, order []int) (string, error) {
	stamps := make([]filehash.Key, len(w.images))
	looked := progress.Begin(ctx, "images checked for changes", len(stamps))
	err := parallel.Each(ctx, lookers, len(stamps), func(i int) error {
		defer looked(1)
		stamps[i] = w.images[i].stamp()
		return nil
	})
	if err != nil {
		return "", err
	}
	t := &w.table
	sum := sha256.New()
	out := bufio.NewWriter(sum)
	names := t.ColumnNames()
	about := []any{t.Maker, w.encoder.Recipe.Engine.Precision, t.Data, t.Reading, t.Restricted, names, partRows(len(order))}
	if err := json.NewEncoder(out).Encode(about); err != nil {
		return "", err
	}
	for _, i := range order {
		fmt.Fprintf(out, "%d %x %q %q %q %v", i, stamps[i][:], t.Paths[i], t.Labels[i], t.Splits[i], t.Box(i))
		for _, name := range names {
			fmt.Fprintf(out, "%q", t.Columns[name][i])
		}
	}
	err = out.Flush()
	return fmt.Sprintf("%.16x", sum.Sum(nil)), err
}

// planOfUpdate extends a plan by the contents of the images, which an update reads.
func planOfUpdate(plan string, t *vectors.Table) string {
	sum := sha256.New()
	for _, key := range t.Contents {
		sum.Write(key[:])
	}
	return fmt.Sprintf("%s %x", plan, sum.Sum(nil))
}

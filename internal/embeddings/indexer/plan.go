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
	targetParts = 64      // enough parts for the tasks of a job, and a killed task loses little
	maxPartRows = 1 << 16 // 100 MB with 384 dimensions
	statWorkers = 32      // goroutines that stat files, which may be on a network
)

// partRows returns the number of rows of a part, in an index of n rows. Parts are whole blocks, so an image is embedded in the
// same batch as when one file is written.
func partRows(n int) int {
	const block = evaluate.BlockRows
	// blocks is the fewest blocks of a part with which targetParts parts hold all rows.
	blocks := (n + targetParts*block - 1) / (targetParts * block)
	return min(maxPartRows, max(1, blocks)*block)
}

// stamp returns a value that changes when the image does, if possible without reading the image. For a pack, it is the stored
// hash. For a file or a shard, it is made of the size and the modification time.
func (im setImage) stamp() filehash.Key {
	if !im.packed {
		// Holder finds the file on the disk: the image's own, or the archive that it is in. If there is none, the image is hashed.
		if _, _, info, err := archive.Holder(im.split.File(im.at)); err == nil {
			return filehash.KeyOf("", info.Size(), info.ModTime().UnixNano())
		}
	}
	sum, _ := im.split.Stamp(im.at) // An image without a stamp is left out until it has one.
	return filehash.KeyOf(sum)
}

// plan hashes everything that decides the parts: the model, the rows, their order and the stamps of their images. order lists the
// indices of the rows in reading order, both in w.images and in w.table.
func (w *indexing) plan(ctx context.Context, order []int) (string, error) {
	stamps := make([]filehash.Key, len(w.images))
	looked := progress.Begin(ctx, "images checked for changes", len(stamps))
	err := parallel.Each(ctx, statWorkers, len(stamps), func(i int) error {
		defer looked(1)
		stamps[i] = w.images[i].stamp()
		return nil
	})
	if err != nil {
		return "", err
	}
	// The text below is only hashed, and never parsed. It has what holds for the whole index, and then each row.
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

package indexer

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// An index is not written if it looks like an accident: many images cannot be read, or many would leave the old index.
// The guards run as soon as a refusal is certain, and again before the index is published.

// fewUnreadable is the number of unreadable images that any dataset may have. A larger number is accepted only up to a tenth
// of all images.
const fewUnreadable = 10

// guard refuses the new table t if too many images are unreadable, or if too many rows of the old index would be removed or
// relabelled (checkTable). rows is the number of rows in the dataset, and withoutVector is how many of them have no vector. t may be nil
// if there is no old index.
func (w *indexing) guard(t *vectors.Table, withoutVector, rows int) error {
	tableErr, readErr := w.checkTable(t), w.checkReadable(withoutVector, rows)
	switch {
	case readErr == nil:
		return tableErr
	case tableErr == nil:
		return readErr
	}
	return usererror.Mark(fmt.Errorf("%w. Also, %w", readErr, tableErr))
}

// guardKeys calls guard for w.table, once all its images have been hashed. A row that still lacks its key is unreadable.
func (w *indexing) guardKeys() error {
	withoutVector := 0
	for row := range w.table.Len() {
		if w.lacksKey(row) {
			withoutVector++
		}
	}
	return w.guard(&w.table, withoutVector, w.table.Len())
}

// checkReadable refuses an index if too many images cannot be read. That includes unreadable images that keep their old
// embeddings, and files in unsupported formats. If no row is left, --skip-broken would not help, so it is left to the writing
// of the index to fail.
func (w *indexing) checkReadable(withoutVector, rows int) error {
	unreadable := withoutVector + w.failures.keptRows + len(w.failures.unsupported)
	all := rows + len(w.failures.unsupported)
	noRowLeft := withoutVector == rows
	tolerable := unreadable <= fewUnreadable || 10*unreadable <= all
	if w.skipBroken || noRowLeft || tolerable {
		return nil
	}
	remedy := "repair them"
	if len(w.failures.unsupported) > 0 {
		remedy = fmt.Sprintf("convert those in unsupported formats, such as %q, to JPEG or PNG", w.failures.unsupported[0])
	}
	return usererror.Mark(fmt.Errorf("%d of %d images cannot be read, so %s is not written; %s, or add --skip-broken to go on without them",
		unreadable, all, w.target.Address, remedy))
}

// withoutConverted filters a list of files in unsupported formats. It drops a file if a row has the same name in another
// format, as IMG_1.jpg or IMG_1.HEIC.jpg has for IMG_1.HEIC. rows has the paths of the rows, which are valid UTF-8 (disk.Text).
func withoutConverted(files, rows []string) []string {
	if len(files) == 0 {
		return nil
	}
	stem := func(file string) string { return strings.TrimSuffix(file, path.Ext(file)) }
	indexed := map[string]bool{}
	for _, row := range rows {
		indexed[stem(row)] = true
	}
	return slices.DeleteFunc(slices.Clone(files), func(file string) bool {
		return indexed[stem(disk.Text(file))] || indexed[disk.Text(file)]
	})
}

// rebuildSeemsToRemoveMany reports whether the paths alone suggest that a rebuild removes too many images. The images may only have moved,
// so the keys then settle the question before anything is embedded.
func (w *indexing) rebuildSeemsToRemoveMany() bool {
	replacesRows := w.update.hasOld() && w.update.Replaces && w.update.Old.Len() > 0
	if !replacesRows {
		return false
	}
	listed := w.table
	// The keys are not read yet. A zero key would count as a removed image, so every row gets a dummy key that is not zero.
	listed.Contents = slices.Repeat([]vectors.Key{{1}}, listed.Len())
	return w.update.check(w.target.Address, &listed) != nil
}

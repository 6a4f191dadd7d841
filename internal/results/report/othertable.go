package report

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// OtherTable is an earlier table in a sweep's folder that has finished runs which the new sweep lacks.
type OtherTable struct {
	out     string
	stored  *rundir.Mirror    // nil if out is on a disk
	lacking []string          // the names of the rows with those runs
	files   map[string][]byte // contents of the table's files, by path
}

// FindOtherTable returns the table in out if replacing it with a table of rows would lose finished runs, and otherwise nil.
// stored is nil unless out is the local copy of a folder in an object store. The table's files are then downloaded, read and
// removed again.
func FindOtherTable(ctx context.Context, stored *rundir.Mirror, out string, rows []*Row) (*OtherTable, error) {
	t := &OtherTable{out: out, stored: stored, files: map[string][]byte{}}
	for _, file := range TableFiles(out) {
		var err error
		if stored != nil {
			err = stored.Get(ctx, bucket.Name(file, out), file)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("table of the sweep: %w", err)
		}
		if text, err := os.ReadFile(file); err == nil { // writing the table reports any problem with the folder
			t.files[file] = text
		}
		if stored != nil && !isSpared(out, file) { // otherwise an outdated plot would be stored again
			_ = os.Remove(file)
		}
	}
	t.lacking = rowsLacking(t.files[TableFile(out, "json")], rows)
	if len(t.lacking) == 0 {
		return nil, nil
	}
	return t, nil
}

// isSpared reports whether a file is a user's own table.csv or table.tex, which Save leaves alone. The local copy of such a file
// in a store must stay, so that Save finds it.
func isSpared(out, file string) bool {
	return slices.ContainsFunc(sparedForms, func(ext string) bool { return file == TableFile(out, ext) && isForeign(out, ext) })
}

// rowsLacking returns the names of the stored table's rows that have a finished run which rows lack. text is its table.json.
func rowsLacking(text []byte, rows []*Row) (names []string) {
	var old struct {
		Rows []struct {
			Name string
			Runs []struct{ Folder, State string }
		}
	}
	_ = json.Unmarshal(text, &old) // a damaged table has no rows
	folders := map[string]bool{}   // the names of the folders of the new runs
	for _, row := range rows {
		for _, r := range row.Runs {
			folders[filepath.Base(r.Out)] = true
		}
	}
	for _, row := range old.Rows {
		for _, r := range row.Runs {
			if r.State == Finished && !folders[path.Base(r.Folder)] {
				names = append(names, row.Name)
				break
			}
		}
	}
	return names
}

// folder returns where CopyAside puts the table. The name is a hash of the content, so that all tasks of a job agree on it.
// An example is table-3fa9c017.
func (t *OtherTable) folder() string {
	return filepath.Join(t.out, fmt.Sprintf("table-%.4x", sha256.Sum256(t.files[TableFile(t.out, "json")])))
}

// Note says what becomes of the table.
func (t *OtherTable) Note() string {
	const most = 3
	names := strings.Join(t.lacking[:min(most, len(t.lacking))], ", ")
	if len(t.lacking) > most {
		names += " and more"
	}
	return fmt.Sprintf("this sweep replaces the table in %s, which has finished runs that it lacks, of %s. That table moves to %s, and its runs stay. "+
		"--out gives a sweep a folder of its own.", t.stored.Address(t.out), usertext.Line(names), t.stored.Address(t.folder()))
}

// CopyAside copies the table to a folder of its own. Files that are already there stay, because the task that copied them may have
// replaced some of the originals since.
func (t *OtherTable) CopyAside(ctx context.Context) error {
	err := os.MkdirAll(t.folder(), 0o777)
	for file, text := range t.files {
		kept := filepath.Join(t.folder(), filepath.Base(file))
		_, statErr := os.Lstat(kept)
		if isMissing := statErr != nil; err == nil && isMissing {
			err = disk.WriteFile(kept, text)
		}
	}
	if err == nil {
		err = t.stored.PushFiles(ctx, TableFiles(t.folder())...)
	}
	if err != nil {
		return fmt.Errorf("the table of another sweep cannot be kept (%w); choose another folder with --out", err)
	}
	return nil
}

package serve

import (
	"path/filepath"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/usererror"
)

// Update is a file of embeddings that is brought up to date.
type Update struct {
	Old   *vectors.Table // of the file
	Force bool           // any number of images may be removed
}

// keep gives the images that are there but cannot be read now the embeddings that they had, and returns their number. They
// are the rows of t in unread, and those in the folders that the set could not list, which are appended to t.
func (u *Update) keep(t *vectors.Table, unread []int, set *dataset.Set) (kept int) {
	if u == nil || len(unread)+len(set.Denied) == 0 {
		return 0
	}
	rows := map[string]int{}
	for _, i := range unread {
		rows[t.Place(i)] = i
	}
	for i, key := range u.Old.Contents {
		place := u.Old.Place(i)
		if row, ok := rows[place]; ok {
			t.Contents[row] = key
			kept++
		}
		for _, folder := range set.Denied {
			if below, ok := strings.CutPrefix(filepath.ToSlash(place), filepath.ToSlash(filepath.Join(t.Root, disk.Text(folder)))+"/"); ok {
				t.Paths, t.Contents = append(t.Paths, disk.Text(folder)+"/"+below), append(t.Contents, key)
				t.Labels, t.Splits = append(t.Labels, u.Old.Labels[i]), append(t.Splits, u.Old.Splits[i])
				kept++
			}
		}
	}
	return kept
}

// check refuses a table for which too many images would be removed from the file.
func (u *Update) check(file string, t *vectors.Table) error {
	if u == nil || u.Force {
		return nil
	}
	return usererror.Mark(vectors.CheckRemoval(file, u.Old, t))
}

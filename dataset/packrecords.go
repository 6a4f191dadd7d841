package dataset

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/record"
)

// readRecords calls decode on a records file of a pack. Unless wantSHA256 is empty, the file must have that hash.
func readRecords(dir, name, wantSHA256 string, decode func(*record.Reader)) error {
	src, size, err := openPackFile(dir, name)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s is missing; copy the whole folder of the pack", name)
	}
	if err != nil {
		return err
	}
	defer src.Close() //nolint:errcheck // nothing was written
	hash := sha256.New()
	in := &errorKeepingReader{Reader: progress.Reading(io.NewSectionReader(src, 0, size), name, size)}
	if wantSHA256 != "" {
		in.Reader = io.TeeReader(in.Reader, hash)
	}
	r := record.NewReader(bufio.NewReaderSize(in, int(min(size, 4<<20))))
	decode(r)
	err = r.Close()
	if err == nil && wantSHA256 != "" && wantSHA256 != hex.EncodeToString(hash.Sum(nil)) {
		err = errors.New("it belongs to another pack")
	}
	// in.err is an error of the disk or the network. It takes precedence, because it makes an intact file look damaged.
	if in.err == nil && err != nil {
		return fmt.Errorf("%s is damaged: %w; copy it again, or pack the files again", name, err)
	}
	return in.err
}

// decodeRecords reads packfile.RecordsFile: for each of the three splits its classes, its counts, and then its images.
func (x *packIndex) decodeRecords(r *record.Reader) {
	// A damaged count must not cause a huge allocation. So the lists grow by at most minGrowth images, or by 256 times the number of
	// images read so far if that is more.
	const minGrowth = 1 << 12
	for _, s := range []*packSplit{&x.Train, &x.Test, &x.rest} {
		*s = packSplit{Classes: r.Texts(), Count: r.UpTo(packfile.MaxImages)}
		// UpTo reads a number, and fails r if it exceeds the limit. See Split for the meaning of these counts.
		s.Validation = r.UpTo(len(s.Classes))
		s.QueryImages = r.UpTo(s.Count)
		s.rowsWithoutPart = r.UpTo(s.Count)
		s.unlabelledForTraining = r.UpTo(s.Count)
		for i := 0; i < s.Count && r.OK(); i++ {
			if i == cap(s.images) {
				more := min(s.Count-i, max(minGrowth, 256*i))
				s.images, s.stored = slices.Grow(s.images, more), slices.Grow(s.stored, more)
			}
			im := Image(packfile.DecodeImage(r))
			// Only the rows of neither split store their part, such as train or test.
			if s == &x.rest {
				s.parts = append(s.parts, r.Text())
			}
			stored := packfile.DecodeStored(r)
			if min(stored.Width, stored.Height) < 1 {
				r.Fail(fmt.Errorf("image %q has no pixels", phrase.Clip(im.Path)))
			}
			s.images = append(s.images, im)
			s.stored = append(s.stored, stored)
		}
	}
}

// packedCells reads the other cells of the pack in dir. sum is the expected SHA-256 of its packfile.ColumnsFile.
type packedCells struct{ dir, sum string }

func (c packedCells) read(splits []*Split) error {
	err := readRecords(c.dir, packfile.ColumnsFile, c.sum, func(r *record.Reader) { decodeColumns(r, splits) })
	if err != nil {
		return errprefix.Dataset.Errorf("open pack %s: %w", c.dir, err)
	}
	return nil
}

// decodeColumns reads the line number and the other cells of each row of the splits. A row refers to its header, the names of its
// columns, by a number from 1, or by 0 if it has no cells. The names follow where a number occurs for the first time.
func decodeColumns(r *record.Reader, splits []*Split) {
	var headers [][]string
	for _, s := range splits {
		s.lines = make([]int, len(s.Images))
		s.cells = make([]*rows.Cells, len(s.Images))
		for i := range s.Images {
			s.lines[i] = r.Int()
			number := r.UpTo(len(headers) + 1)
			if number > len(headers) {
				headers = append(headers, r.Texts())
			}
			if number > 0 {
				s.cells[i] = packfile.DecodeCells(r, headers[number-1])
			}
		}
	}
}

// RestDigest returns a hash of the rows and columns that Digest leaves out: the images of neither split, such as those without a
// label, and the other columns of a table. It reads those images. It returns "" if the set has no such rows or columns.
func (s *Set) RestDigest() (string, error) {
	set, err := s.withAllRows()
	if err != nil || !set.exceedsSplits() {
		return "", err
	}
	h := sha256.New()
	rest := pass(everyImage(set.Rest).inOrder())
	// The window prefetches ahead of the position that Reach reports.
	ahead := rest.window(span(len(rest)), wantHash)
	defer ahead.Close()
	for k, row := range rest {
		ahead.Reach(k)
		sum, _ := row.split.source().sum(row.split, row.index) // An unreadable image has the hash of no bytes.
		im := row.image()
		fmt.Fprintf(h, "%d %q %q %q %v %x\n", row.index, disk.Text(im.Path), row.label(), set.Part(row.split, row.index), im.Box, sum)
	}
	fmt.Fprintln(h, set.Rest.unlabelledForTraining, set.folders())
	err = packfile.EncodeColumns(h, set.rows().packRows())
	return hex.EncodeToString(h.Sum(nil)[:8]), err
}

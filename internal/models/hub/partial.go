package hub

import (
	"context"
	"errors"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// The cache's lock may hold only within one machine, as on NFS with nolock or Lustre with localflock. So each machine downloads into a
// file of its own, and the first complete one becomes the blob.

// partialSuffix is the suffix of a partial file, which holds a download in progress.
const partialSuffix = ".incomplete"

var errDamaged = errors.New("arrived damaged")

func partialOfHost(blob string) string {
	host, _ := os.Hostname() // machines without a name share one file
	return blob + "." + url.PathEscape(host) + partialSuffix
}

func exists(path string) bool {
	_, err := os.Stat(disk.Fresh(path))
	return err == nil
}

// obtain downloads a blob by way of a partial file, unless another process is faster.
func (c *Client) obtain(ctx context.Context, file string, a metadata, partial, blob string) error {
	if exists(blob) {
		return nil
	}
	copied := copyLongest(blob, partial)
	err := c.download(ctx, file, a, partial, blob)
	if copied && errors.Is(err, errDamaged) { // a file that another node is writing can have holes
		err = c.download(ctx, file, a, partial, blob)
	}
	if err != nil && !exists(blob) {
		return err
	}
	for other := range partialsOf(blob) {
		_ = os.Remove(other) // a node that is still writing this file will find the blob
	}
	return nil
}

// partialsOf returns the sizes of all partial files of a blob, by their paths.
func partialsOf(blob string) map[string]int64 {
	sizes := map[string]int64{}
	entries, _ := os.ReadDir(filepath.Dir(blob)) // the download reports any problem with the folder
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), filepath.Base(blob)+".") || !strings.HasSuffix(e.Name(), partialSuffix) {
			continue
		}
		if info, err := e.Info(); err == nil {
			sizes[filepath.Join(filepath.Dir(blob), e.Name())] = info.Size()
		}
	}
	return sizes
}

// copyLongest copies the longest partial file of a blob to partial, so that the download resumes where another machine or
// program has stopped. It reports whether it has copied a file.
func copyLongest(blob, partial string) bool {
	sizes, longest := partialsOf(blob), partial
	for other, size := range sizes {
		if size > sizes[longest] {
			longest = other
		}
	}
	if longest == partial {
		return false
	}
	from, _, err := disk.Open(longest)
	if err != nil {
		return false
	}
	defer from.Close() //nolint:errcheck // only read
	err = disk.Write(partial, func(to *os.File) error {
		_, err := io.Copy(to, from)
		return err
	})
	return err == nil
}

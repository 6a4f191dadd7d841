package formats

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/internal/storage/archive"
)

// The files are deleted after the first sample, so the others can only come from the prefetch.
func TestTheFilesOfSamplesArePrefetched(t *testing.T) {
	root := t.TempDir()
	var images, want, got []string
	for i := range 6 {
		images = append(images, fmt.Sprintf("%d.rgb.jpg", i))
		want = append(want, fmt.Sprintf("class%d [%[1]d caption%[1]d]", i))
		for name, text := range map[string]string{"%d.cls": "class%d", "%d.rgb.json": `{"n": %d}`, "%d.txt": "caption%d"} {
			require.NoError(t, os.WriteFile(filepath.Join(root, fmt.Sprintf(name, i)), fmt.Appendf(nil, text, i), 0o644))
		}
	}
	synctest.Test(t, func(t *testing.T) {
		r := &Request{Tree: listing.FS{Tree: new(archive.Tree)}, KeepsCells: true}
		for range 10 {
			r.Tree.Gauge().Observe(time.Now().Add(-time.Second), 0)
		}
		r.Begin = func(*Header) ([]int, error) { return nil, nil }
		r.Yield = func(e Record) error {
			got = append(got, fmt.Sprint(e.Label, " ", e.Cells))
			synctest.Wait()
			return os.RemoveAll(root)
		}
		require.NoError(t, ReadSamples(r, root, images, ".cls"))
	})
	require.Equal(t, want, got)
}

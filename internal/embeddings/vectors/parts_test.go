package vectors

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/parts"
)

// sampleAt opens a target, and a scratch file with the vectors of the sample.
func sampleAt(t *testing.T, address string) (*Target, *Partial) {
	t.Helper()
	target, err := OpenTarget(t.Context(), address, parts.Task{Count: 2})
	require.NoError(t, err)
	t.Cleanup(target.Close)
	p, err := target.Scratch(sample().Maker, 2)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Close()) })
	require.NoError(t, p.Add(sample().Contents, []float32{1, 0, 0, 1, 0.6, 0.8}))
	return target, p
}

func TestPartsAreReadInTheOrderOfTheTable(t *testing.T) {
	table := sample()
	table.Columns[orderColumn] = []string{"of", "the", "user"}
	for _, dir := range []string{t.TempDir(), buckettest.Folder(t)} {
		target, p := sampleAt(t, dir+"/v.parquet")
		rows := [][]int{{2}, {}, {0, 1}}
		job := parts.Job{Address: target.Folder, Parts: len(rows), Ext: PartExtension}
		job.Write = func(_ context.Context, part int, f *os.File) error {
			return p.WritePart(f, &table, rows[part], rows[part])
		}
		_, err := job.Do(t.Context(), parts.Task{})
		require.NoError(t, err)
		got, err := Read(target.Address + "/")
		require.NoError(t, err)
		require.Equal(t, &Set{Table: table, Dim: 2, X: []float32{1, 0, 0, 1, 0.6, 0.8}}, got)
	}
}

// Two machines update one object. The later one must not undo the other's update unseen.
func TestAnObjectThatChangedMeanwhileIsNotOverwritten(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	object := filepath.Join(t.TempDir(), "v.npy")
	target, p := sampleAt(t, "file://"+filepath.ToSlash(object))
	require.False(t, target.Exists)
	write(t, object, x, nil, nil)
	require.ErrorIs(t, target.Publish(t.Context(), p, sample()), parts.ErrOvertaken)
	other, err := Read(target.Address)
	require.NoError(t, err)
	require.Equal(t, 1, other.Len())
}

func TestATaskDoesNotPublishAFileWhileAnotherDoes(t *testing.T) {
	file := filepath.Join(t.TempDir(), "v.npy")
	target, err := OpenTarget(t.Context(), file, parts.Task{Count: 2})
	require.NoError(t, err)
	defer target.Close()
	p, err := target.Scratch(Maker{}, 1)
	require.NoError(t, err)
	defer p.Close()
	release, err := disk.Claim(file)
	require.NoError(t, err)
	defer release()
	require.ErrorContains(t, target.Publish(t.Context(), p, Table{}), "another command is writing")
	require.NoFileExists(t, file)
}

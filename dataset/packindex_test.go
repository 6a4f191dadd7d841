package dataset

import (
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/packfile"
)

var packImages = flag.Int("pack-images", 100_000, "images of BenchmarkOpenLargePack")

// BenchmarkOpenLargePack opens a pack of black images of one pixel, and reports the memory that it then holds.
func BenchmarkOpenLargePack(b *testing.B) {
	defer debug.SetGCPercent(debug.SetGCPercent(25)) // as the programs do
	dir := b.TempDir()
	writeBlackPack(b, dir, *packImages)
	for b.Loop() {
		set, err := OpenPack(dir)
		require.NoError(b, err)
		_, err = set.Test.Decode(*packImages/2 - 1)
		require.NoError(b, err)
		runtime.GC()
		var memory runtime.MemStats
		runtime.ReadMemStats(&memory)
		b.ReportMetric(float64(memory.HeapAlloc>>20), "MiB")
		require.NoError(b, set.Close())
	}
}

func writeBlackPack(t testing.TB, dir string, images int) {
	split := &Split{Classes: make([]string, images/20), Images: make([]Image, images/2)}
	for c := range split.Classes {
		split.Classes[c] = fmt.Sprint(c)
	}
	for i := range split.Images {
		split.Images[i] = Image{Path: fmt.Sprintf("products/%d/%d.jpg", i/10, i), Class: i / 10}
	}
	entry := imageEntry{Width: 1, Height: 1, CRC: packfile.Checksum(make([]byte, 3)), SHA256: hexSum(nil)}
	require.NoError(t, writeSynced(filepath.Join(dir, packfile.AboutFile), func(out io.Writer) error {
		index := &indexWriter{out: out}
		index.openObject(packIndex{Header: packfile.Header{Version: 1, Resampling: packfile.StoreVersion, Digest: (&Set{Train: split, Test: split}).Digest()}})
		for _, name := range []string{`,"Train":`, `,"Test":`} {
			index.text(name)
			index.openObject(packSplit{Classes: split.Classes, Count: len(split.Images)})
			separator := `,"Images":[`
			for _, entry.Image = range split.Images {
				index.text(separator)
				index.value(entry)
				separator = ","
			}
			index.text("]}")
		}
		index.text("}")
		return index.err
	}))
	require.NoError(t, os.WriteFile(filepath.Join(dir, packfile.ImagesFile), make([]byte, 3*images), 0o644))
}

package dataset

import (
	"context"
	"fmt"
	"image"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/dircache"
)

// classFolders returns a folder with two images of each of four classes, and its files.
func classFolders(t *testing.T) (string, fileMap) {
	dir := t.TempDir()
	files := fileMap{}
	for n := range 8 {
		name := fmt.Sprintf("class%d/%d.png", n/2, n)
		files[name] = tinyImage(name)
		put(t, dir, name, files[name])
	}
	return dir, files
}

// seemSlow makes the storage of a split count as slow for its next few dozen reads.
func seemSlow(s *Split) {
	tree, _ := s.origin.(fileTree)
	gauge := tree.Gauge()
	if s.pack() != nil {
		gauge = &s.pack().gauge
	}
	for range 10 {
		gauge.Observe(time.Now().Add(-time.Second), 0)
	}
}

func TestEverySourceIsPrefetched(t *testing.T) {
	folders, files := classFolders(t)
	set, err := Open(folders, LayoutAuto)
	require.NoError(t, err)
	dir := t.TempDir()
	writeZip(t, dir+"/set.zip", files)
	writeTar(t, dir+"/set.tar", files)
	require.NoError(t, Pack(t.Context(), dir+"/raw", set, PackOptions{}))
	require.NoError(t, Pack(t.Context(), dir+"/encoded", set, PackOptions{Encoded: true}))
	for _, path := range []string{folders, dir + "/set.zip", dir + "/set.tar", dir + "/raw", dir + "/encoded", repository(t, "", "a.parquet")} {
		synctest.Test(t, func(t *testing.T) {
			set, err := OpenImages(path, LayoutAuto)
			require.NoError(t, err)
			defer set.Close()
			s := set.Pool()
			images := span(len(s.Images))
			use := func() (sums []string, pixels []*image.RGBA) {
				for i := range images {
					sum, err := s.Sum(i)
					require.NoError(t, err, path)
					sums = append(sums, sum)
					img, err := s.Decode(i)
					require.NoError(t, err, path)
					pixels = append(pixels, img)
				}
				return sums, pixels
			}
			wantSums, wantPixels := use()
			seemSlow(s)
			s.PrefetchSums(images)
			synctest.Wait()
			seemSlow(s)
			s.Ahead(func() []int { return images })
			synctest.Wait()
			require.NoError(t, filepath.WalkDir(path, func(file string, e fs.DirEntry, err error) error {
				if err != nil || e.IsDir() {
					return err
				}
				return os.Truncate(file, 0)
			}))
			sums, pixels := use()
			require.Equal(t, wantSums, sums, path)
			require.Equal(t, wantPixels, pixels, path)
			_, err = s.Decode(0)
			require.Error(t, err, "%s is read again", path)
		})
	}
}

func TestAPrefetchedFileIsJudgedAsItWasRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, _ := classFolders(t)
		set, err := Open(dir, LayoutAuto)
		require.NoError(t, err)
		set, _, err = NewFiles(t.Context(), set)
		require.NoError(t, err)
		s := set.Train
		for i := range 2 {
			require.NoError(t, os.Rename(s.File(i), s.File(i)+".kept"))
		}
		require.NoError(t, os.WriteFile(s.File(0), []byte(tinyImage("another")+"and longer"), 0o644))
		seemSlow(s)
		defer s.Prefetch([]int{0, 1})()
		synctest.Wait()
		for i := range 2 {
			require.NoError(t, os.Rename(s.File(i)+".kept", s.File(i)))
		}
		_, err = s.Decode(0)
		require.ErrorIs(t, err, errChanged)
		_, err = s.Decode(1)
		require.NoError(t, err, "a failed prefetch is repeated")

		file, err := s.origin.(fileTree).fetch(readRequest{imageRef: imageRef{s, 2}}, func(size int64) bool {
			return os.Truncate(s.File(2), size+1) == nil // The file is open by now.
		})
		require.NoError(t, err)
		require.ErrorIs(t, s.files.check(2, file.data, file.mark), errChanged)
	})
}

func TestOnlyACommandSharesItsListings(t *testing.T) {
	dir, _ := classFolders(t)
	command := dircache.With(t.Context(), new(dircache.Cache))
	first, err := Reading{}.OpenContext(command, dir)
	require.NoError(t, err)
	put(t, dir, "class3/new.png", tinyImage("new"))
	require.True(t, first.tree.IsFile(dir+"/class3/new.png"), "an open set sees the disk")
	for ctx, images := range map[context.Context]int{command: 8, t.Context(): 9} {
		set, err := Reading{}.OpenImagesContext(ctx, dir)
		require.NoError(t, err)
		require.Len(t, set.Pool().Images, images)
	}
	put(t, dir, "class0/Ebay_train.txt", "")
	_, err = Reading{}.OpenContext(command, dir)
	require.NoError(t, err, "benchmarks are recognised from the listings")

	ended, cancel := context.WithCancel(command)
	cancel()
	_, err = Reading{}.OpenContext(ended, dir)
	require.Equal(t, context.Canceled, err)
	_, err = Reading{}.Pack(ended, t.TempDir(), []string{dir}, PackOptions{})
	require.ErrorIs(t, err, context.Canceled)
}

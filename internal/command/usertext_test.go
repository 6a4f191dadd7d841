package command

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/cli"
)

func TestPrintedCommandsAreQuoted(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, c := range []struct {
		want string
		args []string
	}{
		{"data info 'a; b'\n", []string{"synth", "a; b", "--classes=2", "--images=2", "--side=16"}},
		{"--data 'a; b.csv'", []string{"verify", "a; b", "--out", "a; b.csv"}},
		{"--data 'a; b pack' ", []string{"pack", "a; b", "a; b pack"}},
	} {
		out, errs, _, err := execute(NewMetrix(), append([]string{"data"}, c.args...)...)
		require.NoError(t, err)
		require.Contains(t, out+errs, c.want)
	}
}

func TestNamesCarryNoEscapeSequences(t *testing.T) {
	network, _ := savedNetwork(t)
	photos, index := album(t), filepath.Join(t.TempDir(), "\x1b[2J.npy")
	require.NoError(t, os.Rename(filepath.Join(photos, "cats"), filepath.Join(photos, "c\x1b[2J\nats")))
	for _, args := range [][]string{
		{"data", "info", photos},
		{"data", "verify", photos, "--out", index + ".csv"},
		{"embed", network, photos, "--out", index},
		{"search", network, "--index", index, filepath.Join(photos, "beach.jpg")},
	} {
		out, errs, _, err := execute(NewMetrix(), args...)
		require.NoError(t, err)
		require.Contains(t, out, `c\u001b[2J\nats`, args)
		require.NotContains(t, out+errs, "\x1b", args)
		require.NotContains(t, out+errs, "\nats", args)
	}
	out, err := program(t, "metrix", "data", "info", "\x1b[2J").CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), `\u001b[2J does not exist`)
}

func TestLabelsAreNoFormulas(t *testing.T) {
	network, _ := savedNetwork(t)
	photos, dir := album(t), t.TempDir()
	require.NoError(t, os.Rename(filepath.Join(photos, "cats"), filepath.Join(photos, "=1+2")))
	require.NoError(t, os.CopyFS(filepath.Join(photos, "@SUM(1)"), os.DirFS(filepath.Join(photos, "dogs"))))
	for table, args := range map[string][]string{
		"verified.csv":    {"data", "verify", photos, "--out", filepath.Join(dir, "verified.csv")},
		"audit/clean.csv": {"audit", network, photos, "--out", filepath.Join(dir, "audit")},
	} {
		_, _, _, err := execute(NewMetrix(), args...)
		require.NoError(t, err)
		text, err := os.ReadFile(filepath.Join(dir, table))
		require.NoError(t, err)
		require.NotRegexp(t, `,[=@]`, string(text))
		set, err := dataset.OpenImages(filepath.Join(dir, table), "auto")
		require.NoError(t, err)
		require.Subset(t, append(set.Train.Classes, set.Test.Classes...), []string{"=1+2", "@SUM(1)"})
	}
}

func TestANewlineInAValueOfAJobIsNoYAML(t *testing.T) {
	for _, newline := range []string{"\n", "\r", "\u0085", "\u2028"} {
		text, err := printJobs("--out=s3://b/runs", "--queue=q"+newline+"extra: 1", "--grid=data.path=s3://b/x"+newline+"extra: 1 #")
		require.NoError(t, err)
		var job map[string]any
		require.NoError(t, yaml.Unmarshal([]byte(text), &job))
		require.Len(t, job, 4, "apiVersion, kind, metadata and spec")
	}
}

// Whichever command gets an archive or a Git LFS pointer says what it is.
func TestArchivesAndLFSPointersAreNamed(t *testing.T) {
	network, photos, index := embedded(t)
	t.Chdir(t.TempDir())
	const zip, pointer = "PK\x03\x04\x14\x00", "version https://git-lfs.github.com/spec/v1\n"
	for name, text := range map[string]string{
		"photos.zip": zip, "zip.jpg": zip, "shards/0.bin": strings.Repeat("\x00", 257) + "ustar",
		"lfs.jpg": pointer, "lfs.zip": pointer, "lfs.csv": pointer, "lfs.npy": pointer, "pack/pack.json": "{}", "pack/images.pack": pointer,
	} {
		require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o755))
		require.NoError(t, os.WriteFile(name, []byte(text), 0o644))
	}
	for _, c := range []struct {
		want string
		args []string
	}{
		{"photos.zip: it is truncated", []string{"train", "photos.zip"}},
		{"photos.zip: it is truncated", []string{"embed", network, "photos.zip", "--out=v.npy"}},
		{"1 archive (0.bin), which must be unpacked", []string{"embed", network, "shards", "--out=v.npy"}},
		{"1 archive (0.bin), which must be unpacked", []string{"train", "shards"}},
		{"it is a zip archive in place of an image", []string{"search", network, "--index", index, "zip.jpg"}},
		{"git lfs pull", []string{"search", network, "--index", index, "lfs.jpg"}},
		{"git lfs pull", []string{"train", "lfs.zip"}},
		{"git lfs pull", []string{"data", "info", "lfs.csv"}},
		{"git lfs pull", []string{"data", "info", "pack"}},
		{"git lfs pull", []string{"embed", network, photos, "--out=lfs.npy", "--update"}},
	} {
		_, _, code, err := execute(NewMetrix(), c.args...)
		require.ErrorContains(t, err, c.want, c.args)
		require.Equal(t, cli.ExitUsage, code, c.args)
	}
}

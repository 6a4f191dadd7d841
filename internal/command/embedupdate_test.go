package command

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// A command does not write what another one is writing, and does once that has ended.
func TestTwoCommandsDoNotWriteOneFile(t *testing.T) {
	network, photos, index := embedded(t)
	t.Chdir(t.TempDir())
	for file, args := range map[string][]string{
		index:               {"embed", network, photos, "--out", index, "--update"},
		"audit/vectors.npy": {"audit", network, newWorkspace(t).data, "--out", "audit"},
		"clean.csv":         {"data", "verify", photos, "--out", "clean.csv"},
		"net.safetensors":   {"export", network, "--output", "net.safetensors"},
		"certs/authority":   {"certs", "certs"},
	} {
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
		release, err := disk.Claim(file)
		require.NoError(t, err)
		_, _, _, err = execute(NewMetrix(), args...)
		require.ErrorContains(t, err, "another command is writing "+file)
		release()
		_, _, _, err = execute(NewMetrix(), args...)
		require.NoError(t, err)
	}
}

func TestAnUpdateRefusesAMassRemoval(t *testing.T) {
	network, photos, index := embedded(t)
	refused := func(folder, want string) {
		t.Helper()
		before, err := os.ReadFile(index)
		require.NoError(t, err)
		_, _, code, err := execute(NewMetrix(), "embed", network, folder, "--out", index, "--update")
		require.ErrorContains(t, err, want)
		require.Equal(t, cli.ExitUsage, code)
		after, err := os.ReadFile(index)
		require.NoError(t, err)
		require.Equal(t, before, after)
	}
	refused(filepath.Join(photos, "dogs"), "3 of its 6 images would be removed because they are not in")
	require.NoFileExists(t, index+".partial")

	moved := photos + "2"
	require.NoError(t, os.Rename(photos, moved))
	out, _, _, err := execute(NewMetrix(), "embed", network, moved, "--out", index, "--update")
	require.NoError(t, err)
	require.Contains(t, out, "0 added, 0 changed, 6 moved, 0 removed")

	require.NoError(t, os.RemoveAll(filepath.Join(moved, "dogs")))
	require.NoError(t, os.WriteFile(filepath.Join(moved, "beach.jpg"), nil, 0o644)) // only decoding shows this one
	refused(moved, "4 of the 6 images")
	out, _, _, err = execute(NewMetrix(), "embed", network, moved, "--out", index, "--update", "--force")
	require.NoError(t, err)
	require.Contains(t, out, "2 of 4 images are embedded already")
	require.Contains(t, out, "0 added, 0 changed, 0 moved, 4 removed")
}

// What the user may not read is left out of a new file, and stays in an old one.
func TestEmbedWithoutPermission(t *testing.T) {
	network, photos, index := embedded(t)
	before, err := vectors.Read(index)
	require.NoError(t, err)
	fresh := filepath.Join(filepath.Dir(index), "fresh.npy")
	for _, name := range []string{"dogs", "cats/1.jpg"} {
		require.NoError(t, os.Chmod(filepath.Join(photos, name), 0))
		defer os.Chmod(filepath.Join(photos, name), 0o755)
	}
	embed := func(file string) (string, *vectors.Set) {
		cmd := program(t, "metrix", "embed", network, photos, "--out", file, "--update")
		if os.Getuid() == 0 { // may read everything, unless it gives that up
			setpriv, err := exec.LookPath("setpriv")
			if err != nil {
				t.Skip("root needs setpriv for this test")
			}
			cmd.Path, cmd.Args = setpriv, append([]string{setpriv, "--bounding-set=-dac_override,-dac_read_search"}, cmd.Args...)
		}
		out, err := cmd.CombinedOutput()
		if bytes.HasPrefix(out, []byte("setpriv:")) {
			t.Skip(string(out))
		}
		require.NoError(t, err, string(out))
		s, err := vectors.Read(file)
		require.NoError(t, err)
		return string(out), s
	}
	out, s := embed(fresh)
	require.Contains(t, out, "no permission to read 1 folder: dogs")
	require.Contains(t, out, "cats/1.jpg: permission denied")
	require.Equal(t, []string{"beach.jpg", "cats/2.jpg"}, s.Paths)
	out, s = embed(index)
	require.Contains(t, out, "4 images cannot be read now and keep their embeddings")
	require.Equal(t, before, s)
}

func TestEvalRefusesAGalleryOfAnotherNetwork(t *testing.T) {
	_, _, queries := embedded(t)
	s, err := vectors.Read(queries)
	require.NoError(t, err)
	for want, maker := range map[string]vectors.Maker{
		"":                        s.Maker,
		"another model":           {Network: "other", Preprocessing: s.Preprocessing},
		"prepared in another way": {Network: s.Network, Preprocessing: "other"},
	} {
		gallery, table := filepath.Join(t.TempDir(), "gallery.npy"), s.Table
		table.Maker = maker
		p, err := vectors.Begin(gallery, maker, s.Dim, "f32")
		require.NoError(t, err)
		require.NoError(t, p.Add(s.Contents, s.X))
		_, err = p.Finish(table)
		require.NoError(t, err)
		_, _, _, err = execute(NewMetrix(), "eval", "--embeddings", queries, "--gallery", gallery)
		if want == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, want)
		}
	}
}

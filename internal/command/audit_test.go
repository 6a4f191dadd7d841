package command

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"image/jpeg"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/embeddings/audit"
)

// misplaced writes class folders, each with five JPEG versions of one image, and swaps two files of the training split.
// It returns the root, and the swapped files with the classes that they belong to.
func misplaced(t *testing.T, w workspace) (root string, moved map[string]string) {
	t.Helper()
	set, err := dataset.Open(w.data, "auto")
	require.NoError(t, err)
	root = filepath.Join(w.dir, "folders")
	for part, split := range map[string]*dataset.Split{"train": set.Train, "test": set.Test} {
		for class, images := range split.ByClass() {
			img, err := split.Decode(images[0])
			require.NoError(t, err)
			for i := range 5 {
				var b bytes.Buffer
				require.NoError(t, jpeg.Encode(&b, img, &jpeg.Options{Quality: 75 + 5*i}))
				file := filepath.Join(root, part, split.Classes[class], fmt.Sprintf("%d.jpg", i))
				require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
				require.NoError(t, os.WriteFile(file, b.Bytes(), 0o644))
			}
		}
	}
	x, y := filepath.Join(root, "train", set.Train.Classes[0], "4.jpg"), filepath.Join(root, "train", set.Train.Classes[5], "4.jpg")
	require.NoError(t, os.Rename(x, x+".x"))
	require.NoError(t, os.Rename(y, x))
	require.NoError(t, os.Rename(x+".x", y))
	return root, map[string]string{x: set.Train.Classes[5], y: set.Train.Classes[0]}
}

// The images that changed places are found, the page shows them, and the table trains without them.
func TestAudit(t *testing.T) {
	essential(t)
	w := newWorkspace(t)
	data, moved := misplaced(t, w)
	network, _ := savedNetwork(t)
	folder := filepath.Join(w.dir, "audit")
	args := []string{"audit", data, "--checkpoint", network, "--worst", "2", "--out"}
	out, _, _, err := execute(NewMetrix(), append(args, folder, "--json")...)
	require.NoError(t, err)
	var r audit.Report
	require.NoError(t, json.Unmarshal([]byte(out), &r), out)
	require.Len(t, r.Suspects, 2)
	require.NotEmpty(t, r.Copies, "they look like those of the class that they come from")
	read := func(folder string) (labels map[string]string) {
		text, err := os.ReadFile(filepath.Join(folder, "clean.csv"))
		require.NoError(t, err)
		lines, err := csv.NewReader(strings.NewReader(string(text))).ReadAll()
		require.NoError(t, err)
		labels = map[string]string{}
		for _, line := range lines[1:] {
			labels[line[0]] = line[1]
		}
		require.Len(t, labels, r.Images)
		return labels
	}
	for file := range moved {
		require.Empty(t, read(folder)[file], "%s was moved and is left out", file)
	}
	page, err := os.ReadFile(filepath.Join(folder, "index.html"))
	require.NoError(t, err)
	require.NotContains(t, string(page), "http", "nothing is fetched from elsewhere")
	require.NotContains(t, string(page), `src=""`)
	w.data = filepath.Join(folder, "clean.csv")
	w.train(t, "--out", filepath.Join(w.dir, "again"), "--workers", "1", "--set", "train.steps=1")

	relabelled := filepath.Join(w.dir, "relabelled")
	_, _, _, err = execute(NewMetrix(), append(args, relabelled, "--relabel")...)
	require.NoError(t, err)
	for file, class := range moved {
		require.Equal(t, class, read(relabelled)[file])
	}

	for want, args := range map[string][]string{
		"contains an audit":              append(args, folder),
		`"out" not set`:                  args[:6:6],
		"it must be a whole number of 1": append(args, w.dir+"/x", "--worst", "0"),
		"nowhere does not exist":         {"audit", "nowhere", "--checkpoint", network, "--out", w.dir + "/x"},
		"holds no checkpoint":            {"audit", data, "--checkpoint", folder, "--out", w.dir + "/x"},
		"it needs at least 2":            {"audit", writeFile(t, "path,label,split\na.jpg,a,train"), "--checkpoint", network, "--out", w.dir + "/x"},
	} {
		_, _, code, err := execute(NewMetrix(), args...)
		require.ErrorContains(t, err, want)
		require.Equal(t, cli.ExitUsage, code, "%v", err)
	}
	require.NoDirExists(t, w.dir+"/x")
}

func writeFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "list.csv")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
	return path
}

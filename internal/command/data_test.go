package command

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/cli"
)

// A fixture of each published layout can be made, described and verified; compared with the set that
// it imitates, every count is a sentence and the command fails.
func TestDataInEveryPublishedLayout(t *testing.T) {
	for layout, name := range map[string]string{
		"sop": "Stanford Online Products", "cub": "CUB-200-2011", "cars": "Cars196", "inshop": "In-Shop Clothes Retrieval",
	} {
		dir := filepath.Join(t.TempDir(), layout)
		out, _, _, err := execute(NewMetrix(), "data", "synth", dir, "--layout", layout, "--classes", "3", "--images", "3", "--side", "16")
		require.NoError(t, err)
		require.Contains(t, out, "is ready")
		out, _, _, err = execute(NewMetrix(), "data", "info", dir)
		require.NoError(t, err)
		require.Contains(t, out, layout+" layout")
		out, _, _, err = execute(NewMetrix(), "data", "verify", dir)
		require.NoError(t, err)
		require.Contains(t, out, "the dataset can be used")

		out, _, code, err := execute(NewMetrix(), "data", "verify", dir, "--as", layout)
		require.ErrorContains(t, err, "differs from the published "+name)
		require.Equal(t, 1, code)
		require.Contains(t, out, "train has 3 classes, ")
		require.Contains(t, out, " of "+name+"\n")
		out, _, _, err = execute(NewMetrix(), "data", "verify", dir, "--as", layout, "--json")
		require.Error(t, err)
		var r dataset.Report
		require.NoError(t, json.Unmarshal([]byte(out), &r))
		require.Equal(t, name, r.Published)
		require.GreaterOrEqual(t, len(r.Differences), 4)
	}
}

// What verify finds unfit for training is not trained on, and what is left out of a set is said.
func TestTrainSaysWhatVerifySays(t *testing.T) {
	w := newWorkspace(t)
	w.data = filepath.Join(w.dir, "shop")
	for _, file := range []string{"train/shoe/1.jpg", "train/hat/1.jpg", "train/hat/2.jpg", "test/boot/2.jpg", "test/bag/IMG_1.HEIC"} {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(w.data, file)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(w.data, file), nil, 0o644))
	}
	_, _, _, err := execute(NewMetrix(), "train", w.recipe, "--data", w.data, "--out", filepath.Join(w.dir, "run"))
	require.ErrorContains(t, err, "single class")
	require.ErrorContains(t, err, "convert it to JPEG or PNG (test/bag/IMG_1.HEIC")
}

func TestDataRefusesWrongLayouts(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "set")
	require.NoError(t, dataset.Synth(t.Context(), dir, dataset.SynthConfig{Classes: 2, Images: 2, Side: 16}))
	for want, args := range map[string][]string{
		"it must be folder, sop, cub, cars or inshop":                  {"synth", dir + "2", "--layout", "coco"},
		"it must be as many as classes":                                {"synth", dir + "2", "--layout", "cars", "--test-classes", "7"},
		"use sop, cub, cars, inshop":                                   {"verify", dir, "--as", "coco"},
		"holds no images.txt and image_class_labels.txt":               {"verify", dir, "--as", "cub"},
		"unknown layout \"coco\"; use auto, sop, cub, cars, inshop, m": {"info", dir, "--layout", "coco"},
	} {
		_, _, code, err := execute(NewMetrix(), append([]string{"data"}, args...)...)
		require.ErrorContains(t, err, want)
		require.Equal(t, cli.ExitUsage, code, want)
	}
}

// A set with a broken image can be trained on by the table that verify writes.
func TestVerifyWritesATableWithoutBrokenImages(t *testing.T) {
	w := newWorkspace(t)
	set, err := dataset.Open(w.data, "sop")
	require.NoError(t, err)
	require.NoError(t, os.Truncate(set.Test.File(0), 100))
	table := filepath.Join(w.dir, "clean.csv")
	_, errs, _, err := execute(NewMetrix(), "data", "verify", w.data, "--out", table)
	require.NoError(t, err)
	require.Contains(t, errs, "metrix train RECIPE --data "+table+" --set data.exif_rotation=off")
	out, _, _, err := execute(NewMetrix(), "data", "verify", table)
	require.NoError(t, err)
	require.Contains(t, out, "the dataset can be used")
	_, _, code, err := execute(NewMetrix(), "data", "verify", w.data, "--out", table)
	require.ErrorContains(t, err, "exists; choose another name")
	require.Equal(t, cli.ExitUsage, code)
}

func TestUnknownCommandsOfData(t *testing.T) {
	for name, want := range map[string]string{"check": "did you mean verify?", "inof": "did you mean info?", "zzzzzz": "see 'metrix data --help'"} {
		_, _, code, err := execute(NewMetrix(), "data", name, "DIR")
		require.ErrorContains(t, err, want)
		require.Equal(t, cli.ExitUsage, code)
	}
	_, _, _, err := execute(NewMetrix(), "data")
	require.NoError(t, err)
}

func TestVerifyAndInfoShowNoHalvesOfAFolderWithoutSplits(t *testing.T) {
	inFolder(t)
	tiled(t, "photos/c%d/%d.png", 0, 6, 0, 10)
	require.NoError(t, os.Link("photos/c0/0.png", "photos/c0/copy.png"))
	require.NoError(t, os.WriteFile("photos/c5/bad.png", []byte("text"), 0o644))
	info := says(t, "data", "info", "photos")
	require.Regexp(t, `10 images: +4 classes.*\n +11 images: +2 classes`, info)
	report, _, code, _ := execute(NewMetrix(), "data", "verify", "photos")
	require.Equal(t, 1, code)
	require.Contains(t, report, "equal content:\n    c0/0.png = c0/copy.png\n")
	require.Contains(t, report, "as it is: replace or leave out 1 unreadable file\n")
	for _, text := range []string{info, report} {
		require.Contains(t, text, "no given splits: 6 classes, 62 images")
		require.Contains(t, text, "10 to 11 images a class, 10.33 on average")
		require.NotRegexp(t, "train:|test:|halves", text)
	}
	_, hint, _, err := execute(NewMetrix(), "data", "verify", "photos", "--out", "clean.csv")
	require.NoError(t, err)
	require.Contains(t, hint, "metrix train clean.csv\n")
	says(t, append([]string{"train", "clean.csv", "--dry-run"}, tinyBackbone...)...)
}

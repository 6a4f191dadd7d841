package layouts

import (
	"cmp"
	"fmt"
	"path"
	"path/filepath"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/message/errprefix"
)

// The layout of Omniglot is its archives, unpacked into one folder:
//
//	images_background/ALPHABET/CHARACTER/*.png   the training images; or images_background_small1 or _small2
//	run01 to run20, perhaps inside all_runs      the test
//	images_evaluation/ALPHABET/CHARACTER/*.png   the test, if there are no runs
//
// In this file, a run is Omniglot's name for a one-shot test, and not a training run. Each is an episode, whose queries are searched only
// in its own gallery. Its answers, in class_labels.txt, have a line for each query, with the one image of the query's class:
//
//	run01/test/item01.png run01/training/class08.png
const (
	omniglotTrain   = "images_background"
	omniglotTest    = "images_evaluation"
	omniglotRuns    = "all_runs"
	OmniglotAnswers = "class_labels.txt"
)

// firstFolder returns the first of some names that is a folder of root; "" if none is.
func (r Reader) firstFolder(root string, names ...string) string {
	for _, name := range names {
		if r.IsFolder(filepath.Join(root, name)) {
			return name
		}
	}
	return ""
}

// omniglotRun returns the folder of run number n below root, from 1; "" if there is none.
func (r Reader) omniglotRun(root string, n int) string {
	name := fmt.Sprintf("run%02d", n)
	if run := r.firstFolder(root, name, path.Join(omniglotRuns, name)); run != "" && r.IsFile(filepath.Join(root, run, OmniglotAnswers)) {
		return run
	}
	return ""
}

func (r Reader) hasOmniglot(dir string) bool {
	return r.omniglotRun(dir, 1) != "" || r.firstFolder(dir, omniglotTrain) != "" && r.firstFolder(dir, omniglotTest) != ""
}

// listOmniglot adds the images of Omniglot to a survey. If the folder has no training images, the survey gets a refusal.
func (r Reader) listOmniglot(d *Survey) error {
	root := d.Root
	// folders has the folder of each part whose classes are folders, or "".
	folders := map[string]string{rows.PartTrain: r.firstFolder(root, omniglotTrain, omniglotTrain+"_small1", omniglotTrain+"_small2")}
	used := []string{folders[rows.PartTrain]} // Images beside these folders get a note.
	for n := 1; r.omniglotRun(root, n) != ""; n++ {
		run := r.omniglotRun(root, n)
		queries, gallery, err := r.readRun(root, run, n)
		if err != nil {
			return err
		}
		d.add(rows.PartQuery, ".", queries) // "." says that the paths are relative to the root.
		d.add(rows.PartGallery, ".", gallery)
		used = append(used, run)
	}
	// There are no one-shot runs, so images_evaluation is the test split.
	if len(d.items) == 0 {
		folders[rows.PartTest] = omniglotTest
	}
	for _, part := range []string{rows.PartTrain, rows.PartTest} {
		if folders[part] == "" {
			continue
		}
		// With the layout Nested, each folder that holds images is a class.
		items, _, err := d.listLabelled(Reader{Layout: Nested}, nil, root, folders[part])
		if err != nil {
			return err
		}
		d.add(part, ".", items)
	}
	d.noteUnused(append(used, folders[rows.PartTest])...)
	if folders[rows.PartTrain] == "" {
		d.Refusal = errprefix.Dataset.Errorf("%s has no training images; unpack them beside the others", root)
	}
	return nil
}

// readRun reads the answers of a one-shot run. Its classes get the name of the run as a prefix, and its paths are relative to root.
func (r Reader) readRun(root, run string, episode int) (queries, gallery []rows.Row, err error) {
	inGallery := map[string]bool{}
	err = r.readLinesOf(filepath.Join(root, run, OmniglotAnswers), func(text string) error {
		query, answer, err := parseAnswer(text)
		if err != nil {
			return err
		}
		class := rows.Class{Name: path.Base(run) + "/" + strings.TrimSuffix(path.Base(answer), path.Ext(answer))}
		queries = append(queries, rows.Row{Path: path.Join(path.Dir(run), query), Class: class, Episode: episode})
		if !inGallery[answer] {
			inGallery[answer] = true
			gallery = append(gallery, rows.Row{Path: path.Join(path.Dir(run), answer), Class: class, Episode: episode})
		}
		return nil
	})
	return queries, gallery, err
}

func parseAnswer(text string) (query, answer string, err error) {
	f := strings.Fields(text)
	if len(f) != 2 {
		return "", "", fmt.Errorf("the line has %d words; it must have the paths of a test image and of its training image", len(f))
	}
	return f[0], f[1], cmp.Or(rows.CheckPath(f[0]), rows.CheckPath(f[1]))
}

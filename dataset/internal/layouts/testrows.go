package layouts

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/choice"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/dataset/internal/roles"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/dataset/internal/schema"
	"github.com/metrixml/metrix/internal/message/errprefix"
)

// A dataset can mark rows for testing in a way that gives them no such role. A run is then refused, since it could train on them.
// The checks here leave their errors in the Survey, which has all rows of a dataset: in testRowsErr, or in testRowsIfDrawErr if the
// error holds only for a dataset without a test split of its own.

// TestRowsError refuses a run that could train on rows which are marked for testing.
type TestRowsError struct{ error }

// MarksTestRows reports whether an error, which may be nil, is a TestRowsError.
func MarksTestRows(err error) bool { return errors.As(err, new(TestRowsError)) }

// WithTestRows wraps an error in a TestRowsError.
func WithTestRows(err error) error { return TestRowsError{err} }

// marksTestRows formats a new TestRowsError.
func marksTestRows(format string, args ...any) error {
	return WithTestRows(fmt.Errorf(format, args...))
}

// refuseDraw forbids drawing a test split, because a column or a partition that is not called split marks rows for testing.
// kind is the word for it in the message, and key its name. An earlier error is kept.
func (d *Survey) refuseDraw(kind, key string) {
	d.testRowsIfDrawErr = cmp.Or(d.testRowsIfDrawErr, marksTestRows("the %s %s sets rows apart for testing, and a drawn split would train on them; "+
		"call the %[1]s split, or give it another name if it means something else", kind, key))
}

// checkUnreadable forbids drawing a test split if err says that a table beside the paths cannot be read, and has a column that would
// have affected the split. err may be nil.
func (d *Survey) checkUnreadable(r Reader, err error) {
	if lost := new(schema.LostColumnError); errors.As(err, lost) && !r.Verbatim {
		d.testRowsIfDrawErr = marksTestRows("a drawn split would ignore the column %s of a table that cannot be read: %v; correct it, or pass --layout %s to ignore it",
			lost.Column, errprefix.Dataset.Without(err), d.Layout)
	}
}

// checkPartitions forbids drawing a test split if a partition of the shards, a folder named KEY=VALUE, marks rows for testing.
func (d *Survey) checkPartitions(r Reader, shards []choice.Shard) {
	if key := choice.TestPartition(r.Naming, shards); key != "" {
		d.refuseDraw("partition", key)
	}
}

// labelledByValue counts the labelled rows with each value of a column such as subset. The census counts by Row.Part, in
// which such a value has the prefix rows.Possible.
func labelledByValue(summaries []*Summary) map[string]int {
	byValue := map[string]int{}
	for _, s := range summaries {
		for part, n := range s.Census {
			byValue[strings.TrimPrefix(part, rows.Possible)] += n.Labelled
		}
	}
	return byValue
}

// checkTrainingTable refuses a table in the folder of a training split that marks some of its rows for testing.
func (d *Survey) checkTrainingTable(table choice.Shard, items []rows.Row) {
	tests := 0
	for _, it := range items {
		if isForTesting(it.Part) && it.Class.Name != "" {
			tests++
		}
	}
	if table.Part == rows.PartTrain && tests > 0 && tests < len(items) {
		d.testRowsErr = marksTestRows("%s sets %s apart for testing, but its folder is for training; move them, or remove the column split",
			table.Path, phrase.Count(tests, "image", "images"))
	}
}

// trainsOnTestRows returns an error if a run on the paths could train on images that a listing sets apart for testing. A listing that
// marks all images for testing sets none apart. d is the dataset as its paths describe it, and listed as the listing does. byPath has
// the listing's rows, and name is what the message calls it.
func (d *Survey) trainsOnTestRows(listed *Survey, byPath rowsByPath, name string) error {
	ofPaths, ofListing := d.assignment(), listed.assignment()
	tests, others, example := 0, 0, ""
	for _, it := range d.items {
		// Only the images that a run on the paths would train or validate on count.
		if role, _ := ofPaths.OfRow(it); role != roles.Train && role != roles.Val {
			continue
		}
		row := byPath.first(it.Path)
		if row == nil {
			others++
			continue
		}
		// An image is set apart if the listing names a test part for it. If the paths have no test split, the role Test is enough,
		// which the listing's split val has where there is no test.
		listedRole, _ := ofListing.OfRow(*row)
		setApart := isForTesting(row.Part) || ofPaths.Halved && listedRole == roles.Test
		if !setApart {
			others++
			continue
		}
		tests++
		example = cmp.Or(example, it.Path)
	}
	if tests == 0 || others == 0 {
		return nil
	}
	return marksTestRows("%s sets %s apart for testing, such as %s, but the paths give the splits, so a run would train on test images; "+
		"list every image there with its label and split, or give a table in place of the folder, or pass --layout %s to ignore it",
		name, phrase.Count(tests, "image", "images"), example, d.Layout)
}

func isForTesting(part string) bool {
	return part == rows.PartTest || part == rows.PartQuery || part == rows.PartGallery
}

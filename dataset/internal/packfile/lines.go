package packfile

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/roles"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/storage/record"
)

// Lines reads the rows of all runs in the order of their shards and lines, as an index of embeddings has them. It holds one run at a time.
// A run is here the sorted rows of one shard. A row's Line is its number among the rows of all shards, from 1.
type Lines struct {
	// Merging provides runs and the methods that load them, and through its Plan also Root, Flat, Sharing and SplitName.
	*Merging
	Summary Summary // Summary also counts the unusable rows.
	Folder  string  // Folder is the folder below Root that the paths are relative to.

	cameras      cameraSet  // cameras has up to two cameras of the rows that train or test.
	currentRun   *sortedRun // currentRun is the run of currentShard, sorted by line.
	currentShard int
}

// Line is a row with the hash of its image, or with the reason why the image is unusable.
type Line struct {
	rows.Row
	SHA256 [sha256.Size]byte
	Fault  string
}

// Lines returns a reader of the rows. It first goes through all runs once, to fill the reader's Summary and Folder, and to add
// the remarks on the dataset to m.Notes.
func (m *Merging) Lines(ctx context.Context) (*Lines, error) {
	// Ordered says that the rows have an order of their own, which here is that of the shards.
	l := &Lines{Merging: m, Summary: Summary{Rows: m.CountRows(), Ordered: true}, cameras: cameraSet{}}
	// Both spills sort across all runs: byClass the rows, to find classes that shards of different datasets share (Sharing), and
	// similarLabels the labels, to find those that differ only by case or punctuation.
	byClass := &record.Spill[*sortedRow]{Encode: encodeSorted, Decode: decodeSorted, Compare: compareRows}
	defer byClass.Close()
	similarLabels := newTextSpill(strings.Compare)
	defer similarLabels.Close()
	err := m.eachRun(ctx, "parts indexed", func(_ int, run *sortedRun) {
		l.summarize(run)
		labels := make([]string, len(run.sorted))
		for i, row := range run.sorted {
			labels[i] = row.Label
		}
		similarLabels.AddSorted(slices.Values(rows.SimilarEntries(labels)))
		if m.Sharing.Possible() { // The shards have several origins, and so may be different datasets.
			byClass.AddSorted(slices.Values(run.sorted))
		}
	})
	if err != nil {
		return nil, err
	}
	for row := range byClass.All(ctx) { // Sharing needs the rows class by class.
		m.Sharing.Add(m.shardOf(row.Line), row.Part, row.Label)
	}
	// Cameras limit the matches if the rows that train or test have more than one; see summarize.
	l.Summary.Restricted = l.Summary.Restricted || len(l.cameras) > 1
	m.noteRows(l.cameras, similarLabels.All(ctx)) // It adds the remarks on shared classes, cameras and labels to m.Notes.
	return l, cmp.Or(byClass.Err(), similarLabels.Err())
}

// summarize updates Summary, Folder and cameras with the rows of a run. It also drops their cells, which are their further
// columns, so that a spill does not store them. Read loads the run anew, with the cells.
func (l *Lines) summarize(run *sortedRun) {
	// Headers has the run's lists of column names, and Usable summarises its rows whose images could be decoded.
	for _, column := range slices.Concat(run.Headers...) {
		keepLongest(&l.Summary, column, run.Usable.Longest[column])
	}
	for _, row := range run.sorted {
		// Folder becomes the deepest folder that holds all images so far.
		l.Folder = rows.FolderAbove(l.Folder, row.Path)
		l.Summary.Boxes = l.Summary.Boxes || !row.Box.Empty()
		role, _ := l.roleOf(row)
		l.addCamera(l.cameras, role, row.Camera) // It ignores a row that neither trains nor tests.
		// Restricted says that cameras limit which images may match. Rows that train or test count only if they have several cameras,
		// which Lines checks at the end. Any other row counts if it has a camera at all.
		trainsOrTests := !l.Flat && role < roles.Unlabelled // A flat dataset has no splits.
		if row.Camera > 0 && !trainsOrTests {
			l.Summary.Restricted = true
		}
		row.Cells.text = row.Cells.text[:0]
	}
}

// Read passes the rows [first, end), counted from 0, to take. Their paths are relative to Folder, and they have cameras only if
// Summary.Restricted is set. Calls must not overlap, since they share currentRun.
func (l *Lines) Read(ctx context.Context, first, end int, take func(Line)) error {
	for at := first; at < end; at++ {
		// Lines count from 1.
		shard := l.shardOf(at + 1)
		if err := l.loadRun(ctx, shard); err != nil {
			return err
		}
		row := l.currentRun.sorted[at-l.runs[shard].rowsBefore] // rowsBefore counts the rows of the earlier shards.
		role, label := l.roleOf(row)
		// SplitName returns what an index calls the row's split, or "" if it has none.
		indexRow := rows.Row{Path: rows.PathFrom(l.Folder, row.Path), Class: rows.Class{Name: label}, Part: l.SplitName(role, row.Part), Line: row.Line}
		if l.Summary.Restricted {
			indexRow.Camera = row.Camera
		}
		// header numbers the row's list of column names from 1, and is 0 for a row without cells.
		if row.header > 0 {
			cellReader := record.NewPlainReader(row.Cells.text)
			indexRow.Cells = DecodeCells(cellReader, l.currentRun.Headers[row.header-1])
			if !cellReader.OK() {
				return fmt.Errorf("the scan with the columns of %s is damaged; repeat the command with another --out", row.Path)
			}
		}
		take(Line{indexRow, row.Stored.SHA256, row.fault})
	}
	return nil
}

// loadRun makes the run of a shard the current one, and sorts it by line.
func (l *Lines) loadRun(ctx context.Context, shard int) (err error) {
	if l.currentRun != nil && l.currentShard == shard {
		return nil
	}
	l.currentShard = shard
	l.currentRun, err = l.runOf(ctx, shard, nil) // The nil offers no spare rows whose memory could be reused.
	if err == nil {
		slices.SortFunc(l.currentRun.sorted, func(a, b *sortedRow) int { return a.Line - b.Line })
	}
	return err
}

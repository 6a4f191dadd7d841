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

// Lines goes through the runs once, for the summary and the notes.
func (m *Merging) Lines(ctx context.Context) (*Lines, error) {
	l := &Lines{Merging: m, Summary: Summary{Rows: m.CountRows(), Ordered: true}, cameras: cameraSet{}}
	// Both spills sort across all runs: byClass the rows, to find classes that shards of different datasets share (Sharing), and
	// similar the labels, to find those that differ only by case or punctuation.
	byClass := &record.Spill[*sortedRow]{Encode: encodeSorted, Decode: decodeSorted, Compare: compareRows}
	defer byClass.Close()
	similar := newTextSpill(strings.Compare)
	defer similar.Close()
	err := m.eachRun(ctx, "parts indexed", func(_ int, run *sortedRun) {
		l.summarize(run)
		labels := make([]string, len(run.sorted))
		for i, row := range run.sorted {
			labels[i] = row.Label
		}
		similar.AddSorted(slices.Values(rows.SimilarEntries(labels)))
		if m.Sharing.Possible() {
			byClass.AddSorted(slices.Values(run.sorted))
		}
	})
	if err != nil {
		return nil, err
	}
	for row := range byClass.All(ctx) {
		m.Sharing.Add(m.shardOf(row.Line), row.Part, row.Label)
	}
	l.Summary.Restricted = l.Summary.Restricted || len(l.cameras) > 1
	m.noteRows(l.cameras, similar.All(ctx))
	return l, cmp.Or(byClass.Err(), similar.Err())
}

// summarize adds the rows of a run to the summary, and drops their cells.
func (l *Lines) summarize(run *sortedRun) {
	for _, name := range slices.Concat(run.Headers...) {
		keepLongest(&l.Summary, name, run.Usable.Longest[name])
	}
	for _, row := range run.sorted {
		l.Folder = rows.FolderAbove(l.Folder, row.Path)
		l.Summary.Boxes = l.Summary.Boxes || !row.Box.Empty()
		r, _ := l.roleOf(row)
		l.addCamera(l.cameras, r, row.Camera)
		// Restricted says that cameras limit which images may match. Rows that train or test count only if they have several cameras,
		// which Lines checks at the end. Any other row counts if it has a camera at all.
		trainsOrTests := !l.Flat && r < roles.Unlabelled // A flat dataset has no splits.
		if row.Camera > 0 && !trainsOrTests {
			l.Summary.Restricted = true
		}
		row.Cells.text = row.Cells.text[:0]
	}
}

// Read passes the rows [first, end), counted from 0, to take.
func (l *Lines) Read(ctx context.Context, first, end int, take func(Line)) error {
	for at := first; at < end; at++ {
		// Lines count from 1.
		shard := l.shardOf(at + 1)
		if err := l.loadRun(ctx, shard); err != nil {
			return err
		}
		row := l.currentRun.sorted[at-l.runs[shard].rowsBefore]
		r, label := l.roleOf(row)
		it := rows.Row{Path: rows.PathFrom(l.Folder, row.Path), Class: rows.Class{Name: label}, Part: l.SplitName(r, row.Part), Line: row.Line}
		if l.Summary.Restricted {
			it.Camera = row.Camera
		}
		// header numbers the row's list of column names from 1, and is 0 for a row without cells.
		if row.header > 0 {
			text := record.NewPlainReader(row.Cells.text)
			it.Cells = DecodeCells(text, l.currentRun.Headers[row.header-1])
			if !text.OK() {
				return fmt.Errorf("the scan with the columns of %s is damaged; repeat the command with another --out", row.Path)
			}
		}
		take(Line{it, row.Stored.SHA256, row.fault})
	}
	return nil
}

// loadRun makes the run of a shard the current one, and sorts it by line.
func (l *Lines) loadRun(ctx context.Context, shard int) (err error) {
	if l.currentRun != nil && l.currentShard == shard {
		return nil
	}
	l.currentShard = shard
	l.currentRun, err = l.runOf(ctx, shard, nil)
	if err == nil {
		slices.SortFunc(l.currentRun.sorted, func(a, b *sortedRow) int { return a.Line - b.Line })
	}
	return err
}

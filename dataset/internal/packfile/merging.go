package packfile

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"sort"
	"strings"
	"sync/atomic"

	"github.com/metrixml/metrix/dataset/internal/layouts"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/roles"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/dataset/internal/schema"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/internal/storage/record"
)

// Merging is a planned merge of the runs of all shards. It has the description of each run, in the order of the shards.
// A run is the sorted rows of one shard, which that shard's part stores.
//
// The embedded Plan says how the shards become one dataset. It provides Assignment, which gives a row its role and its label, PartOf,
// which names a row's split, and Names, Sharing, Flat, Root and Notes. Notes collects the remarks on the dataset for the user.
type Merging struct {
	*layouts.Plan
	folder   *ShardFolder
	finished FinishedParts // the parts that have been written, one for each shard
	runs     []shardRun
	// Labels with the same canonical form (rows.Canonical) are spellings of one class. spellings lists them by that form, for the labels
	// that are trained on or scored. It has only the forms of which some spelling is not canonical.
	spellings   map[string][]string
	canonicalOf map[string]string // canonical form of each label that has several spellings
}

// shardRun describes the run of one shard, and says how to read its rows.
type shardRun struct {
	runAbout                                   // the stored description, with Shard (the summary of the rows) and Bytes (the size of the images)
	part       int                             // number of the shard's part
	rowsBefore int                             // rowsBefore counts the rows of the earlier shards.
	renumber   func(camera, super, group *int) // converts the shard's numbers to those of the whole dataset
	lacksRun   bool                            // whether the part has no sorted run at all, as in earlier releases
	isStale    bool                            // whether the part's run cannot be used, so that the rows are read from its listing
	schema     *schema.Schema                  // schema for reading the listing; nil means the shard's own
}

// Prepare reads the descriptions of the parts' rows, and plans the merge. purpose says whether the rows are for a pack or for an
// index of embeddings. If the result has a WhyNotMerged, the shards cannot be merged, and nothing else in it may be used.
func (f *ShardFolder) Prepare(ctx context.Context, finished FinishedParts, purpose layouts.Purpose) (*Merging, error) {
	m := &Merging{folder: f, finished: finished, runs: make([]shardRun, len(f.Shards))}
	summaries := make([]*layouts.Summary, len(f.Shards))
	var lastClassNames atomic.Pointer[map[string][]string] // All shards usually have the same class names, which are then held once.
	// summarise sets the description and the summary of shard k.
	summarise := func(k int) error {
		run, err := m.describe(ctx, &m.runs[k])
		if err != nil {
			return err
		}
		m.runs[k].runAbout = run.runAbout
		summaries[k] = run.Shard
		if last := lastClassNames.Load(); last != nil && maps.EqualFunc(*last, summaries[k].Classes, slices.Equal) {
			summaries[k].Classes = *last
		}
		lastClassNames.Store(&summaries[k].Classes)
		return nil
	}
	// The parts are read concurrently. Each call of countDescribed advances the progress display.
	countDescribed := progress.Begin(ctx, "parts described", len(summaries))
	err := parallel.Each(ctx, min(16, processors.Cores()), len(summaries), func(k int) error {
		defer countDescribed(1)
		// The plan has the shards in the order in which they were chosen, but the parts are numbered in the order of their names.
		// f.Files.Shards has the first order, and f.Shards has the second.
		byName := func(file listing.File, name string) int { return strings.Compare(file.Name, name) }
		m.runs[k].part, _ = slices.BinarySearchFunc(f.Shards, f.Files.Shards[k].Path, byName)
		return summarise(k)
	})
	if err != nil {
		return nil, err
	}
	files := f.Files // Plan gets its own list of shards, so that f stays as it is.
	files.Shards = slices.Clone(files.Shards)
	// Plan calls this function for each shard that must be read again with the schema of all shards.
	m.Plan, err = f.Reader.Plan(f.Dir, files, summaries, purpose, func(s schema.Schema, k int) error {
		m.runs[k].schema = &s
		return summarise(k)
	})
	// WhyNotMerged gives the reason why the shards cannot be merged, and must be opened as a whole.
	if err != nil || m.WhyNotMerged != "" {
		return m, err
	}
	// Each shard has numbered its own lines, cameras, super classes and groups. These are converted to numbers of the whole dataset.
	// A shard's Outline lists its cameras, super classes and groups. Continued adds these to numbers, and returns the conversion.
	var numbers schema.Numbers
	rowsBefore := 0
	for k, s := range summaries {
		m.runs[k].renumber = numbers.Continued(s.Outline)
		m.runs[k].rowsBefore = rowsBefore
		rowsBefore += s.Rows
	}
	return m, m.findSpellings(ctx)
}

// Merge writes the index, and passes its notes to tell. If images cannot be decoded, it calls unusable with the first of them, and with
// the number of those that training needs. unusable returns nil to leave them out, or an error, which fails Merge if that number is not 0.
func (m *Merging) Merge(ctx context.Context, tell func(...string), unusable func(first string, why error, images int) error) error {
	if m.CountRows() > MaxImages {
		return TooManyImages(m.Root, m.CountRows())
	}
	hasEarlierParts := slices.ContainsFunc(m.runs, func(r shardRun) bool { return r.lacksRun })
	if hasEarlierParts && !m.Samples { // The note concerns Parquet shards, which are not Samples.
		m.Notes.Add("parts that an earlier release has written keep its texts of dates, UUIDs and lists; " +
			"if the files have such columns, pack them into another folder")
	}
	merger := newMerger(m, m.newHeader())
	defer merger.close()
	return merger.merge(ctx, tell, unusable)
}

// newHeader returns the pack's header, as far as it is known before the rows are merged.
func (m *Merging) newHeader() Header {
	// The three versions are those of the file format, of the resizing, and of the rules that turn files into rows. Source is a hash of
	// the data and the options.
	header := Header{Version: RecordsVersion, Name: m.Name, Layout: m.Layout, Resampling: StoreVersion, Source: m.finished.Source, Rules: Rules}
	header.Parts = m.PartBytes()
	header.Undrawable = UndrawableText(m.Undrawable)
	header.TestRows = layouts.MarksTestRows(m.Undrawable) // Undrawable may be due to training rows that are marked for testing.
	return header
}

// findSpellings finds the labels that are different spellings of one class. It reads rows only if a label is not in canonical form.
func (m *Merging) findSpellings(ctx context.Context) error {
	m.spellings = map[string][]string{}
	m.canonicalOf = map[string]string{}
	// The forms to track are those of a shard's OddLabels, the labels that are not canonical. They begin without spellings.
	for _, r := range m.runs {
		for _, label := range r.Shard.OddLabels {
			m.spellings[rows.Canonical(label)] = nil
		}
	}
	if len(m.spellings) == 0 {
		return nil
	}
	return m.eachRun(ctx, "parts checked for spellings", func(_ int, run *sortedRun) {
		for _, row := range run.sorted {
			role, label := m.Assignment.Of(row.Part, row.Label)
			canonical := rows.Canonical(label)
			earlier, isTracked := m.spellings[canonical]
			// The roles from Unlabelled on do not use their labels.
			if !isTracked || role >= roles.Unlabelled || slices.Contains(earlier, label) {
				continue
			}
			m.spellings[canonical] = append(earlier, label)
			// A class with only one spelling keeps it, so the first spelling enters canonicalOf only when another follows.
			if len(earlier) > 0 {
				m.canonicalOf[earlier[0]] = canonical
				m.canonicalOf[label] = canonical
			}
		}
	})
}

// roleOf returns the role of a row before any halving, and the name of its class. If the row is trained on or scored, and
// its class has several spellings, that name is the canonical form.
func (m *Merging) roleOf(row *sortedRow) (roles.Role, string) {
	role, label := m.Assignment.Of(row.Part, row.Label)
	if role < roles.Unlabelled {
		label = cmp.Or(m.canonicalOf[label], label)
	}
	return role, label
}

// shardOf returns the shard that has a line. Lines count the rows of all shards from 1.
func (m *Merging) shardOf(line int) int {
	return sort.Search(len(m.runs)-1, func(k int) bool { return m.runs[k+1].rowsBefore >= line })
}

// runOf returns the run of a shard, with lines, parts (the names of splits), labels and numbers that are valid in the whole dataset.
// It may reuse the memory of the rows in spare.
func (m *Merging) runOf(ctx context.Context, shard int, spare []*sortedRow) (*sortedRun, error) {
	described := &m.runs[shard]
	run, err := m.load(ctx, described, spare)
	if err != nil {
		return nil, err
	}
	for _, row := range run.sorted {
		described.renumber(&row.Camera, &row.Super, &row.Group)
		row.Line += described.rowsBefore
		row.Part = m.PartOf(shard, row.Path, row.Part)
		// Names maps numeric labels to class names. Of clears the label of a row whose part has no real labels.
		_, row.Label = m.Assignment.Of(row.Part, cmp.Or(m.Names[row.Label], row.Label))
	}
	if len(m.Assignment.Hidden) > 0 { // The rows of hidden splits have lost their labels, by which the run is sorted.
		slices.SortFunc(run.sorted, compareRows)
	}
	return run, nil
}

// eachRun passes the runs to use, in the order of the shards. use must not keep their rows, since the next run reuses the memory.
// what names the work in the progress display.
func (m *Merging) eachRun(ctx context.Context, what string, use func(shard int, run *sortedRun)) error {
	countDone := progress.Begin(ctx, what, len(m.runs))
	var spare []*sortedRow
	for k := range m.runs {
		run, err := m.runOf(ctx, k, spare)
		if err != nil {
			return err
		}
		use(k, run)
		spare = run.sorted
		countDone(1)
	}
	return nil
}

// cameraSet has up to two cameras of the rows that train or test, which is enough to tell whether all have the same one. Cameras count
// from 1, and 0 stands for an unknown camera.
type cameraSet map[int]bool

// addCamera adds the camera of a row with the role r to a set, if the row trains or tests. It adds none in a dataset without
// splits (Flat).
func (m *Merging) addCamera(to cameraSet, r roles.Role, camera int) {
	if r < roles.Unlabelled && !m.Flat && len(to) < 2 {
		to[camera] = true
	}
}

// newTextSpill returns an empty list of texts in a temporary file, which is sorted unless compare is nil.
func newTextSpill(compare func(a, b string) int) *record.Spill[string] {
	decode := func(r *record.Reader, _ string) string { return r.Text() }
	return &record.Spill[string]{Encode: (*record.Writer).Text, Decode: decode, Compare: compare}
}

// noteRows adds the notes that follow from all rows to m.Notes. They concern classes that shards of different datasets share, labels with
// several spellings, a single camera, and labels that look similar but stay different classes. similar has the sorted
// rows.SimilarEntries of all labels, by which the last are found.
func (m *Merging) noteRows(cameras cameraSet, similar iter.Seq[string]) {
	m.Sharing.Note(m.Root, &m.Notes)
	rows.NoteAlike(m.spellings, &m.Notes)
	const unknownCamera = 0
	if len(cameras) == 1 && !cameras[unknownCamera] {
		m.Notes.Add(layouts.OneCamera)
	}
	m.Notes.Add("%s", rows.NoteSimilar(similar))
}

// PartBytes returns the number of bytes of images in each part, by the number of the part. The images come first in a part.
func (m *Merging) PartBytes() []int64 {
	sizes := make([]int64, len(m.runs))
	for _, r := range m.runs {
		sizes[r.part] = r.Bytes
	}
	return sizes
}

// describe returns the description of a shard's run. The run has its rows only if they had to be read again.
// It also sets r.isStale and r.lacksRun, of which load needs the first.
func (m *Merging) describe(ctx context.Context, r *shardRun) (*sortedRun, error) {
	run := &sortedRun{}
	// open passes the sections of the part to decodeAbout, which fills in the description alone.
	if err := m.finished.withSections(ctx, r.part, run.decodeAbout); err != nil {
		return nil, err
	}
	// The stored run is of no use if it needs another schema, or was made with other options or in another version of the format.
	r.isStale = r.schema != nil || run.Reading != readingOf(m.folder.Reader)
	r.lacksRun = run.Reading == ""
	if r.isStale {
		return m.load(ctx, r, nil)
	}
	return run, nil
}

// load returns a run with its rows. It may reuse the memory of the rows in spare.
func (m *Merging) load(ctx context.Context, r *shardRun, spare []*sortedRow) (*sortedRun, error) {
	if !r.isStale {
		run := &sortedRun{runAbout: r.runAbout, sorted: spare[:0]}
		return run, m.finished.withSections(ctx, r.part, run.decodeRows)
	}
	// The stored run is stale, so the rows are parsed and sorted anew from the listing that the part also stores.
	partIndex, err := m.finished.readPartIndex(ctx, r.part)
	if err != nil {
		return nil, err
	}
	return newRun(m.folder.Reader, r.schema, m.folder.Dir, m.folder.Shards[r.part].Name, partIndex)
}

// CountRows returns the number of rows of all shards.
func (m *Merging) CountRows() (n int) {
	for _, r := range m.runs {
		n += r.Shard.Rows
	}
	return n
}

package layouts

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/columns"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/dataset/internal/roles"
	"github.com/metrixml/metrix/dataset/internal/rows"
)

// Alike is the name in dataset.Set.Corrections for merging labels that look alike into one class.
const Alike = "equal labels"

// View has the rows of a dataset by their roles. It takes over the memory of the survey's rows, so a survey gives only one view.
// The receiver d of this file is that Survey (survey.go), and d.items are its rows. The three groups follow the order of the roles:
//
//	Train  training rows, then ValidationRows
//	Test   Queries, the gallery and other test rows, then Partless
//	Rest   Trainable rows without a label, then the rows that are set aside
type View struct {
	// Survey provides Root, Notes and the flags, such as hasListing. Its rows are in the groups.
	*Survey
	Train, Test, Rest Group
	// Halved says that the dataset has no test split, so that Train and Test are merely the halves of its classes.
	Halved     bool
	Embeds     bool  // Embeds says that the view is from ForEmbedding.
	Undrawable error // Undrawable says why no test split may be drawn from the rows.

	ValidationRows int // number of validation rows, which end Train
	Queries        int // number of queries, which begin Test
	Partless       int // number of rows without a split, which end Test
	Trainable      int // number of rows that begin Rest, and that a run may train on without a label

	Unlabelled int          // Unlabelled counts the rows of Rest without a label, except those that a note in AsideNotes covers.
	AsideNotes phrase.Notes // AsideNotes has the notes on the parts that a run leaves out.
}

// Group is a list of rows whose paths are relative to the folder Root.
type Group struct {
	Root string
	Rows []rows.Row
}

// ForTraining returns the rows as a run uses them. Call it only if Check returns nil. d.policy has the exceptions that this
// dataset makes to the rules for roles.
func (d *Survey) ForTraining() *View {
	v := d.divide(d.policy)
	// Rest gets an absolute root of its own: the deepest folder that holds its images.
	v.Rest = Group{listing.Absolute(v.Rest.Root), v.Rest.Rows}.narrowed()
	return v
}

// ForEmbedding returns all images. The images of a table are in the splits that it names, with or without a label.
func (d *Survey) ForEmbedding() (*View, error) {
	// unlikeRun collects notes on how the embedded rows differ from those that a run would use.
	var unlikeRun phrase.Notes
	if d.hasListing {
		// The census counts the rows by their parts, and Assign derives the roles from it.
		counts := roles.CensusOf(d.items)
		rolesInRun := roles.Assign(counts, d.policy)
		rolesInRun.ExplainIndex(counts, &unlikeRun)
		noteLeftOut(counts, ", but embed indexes such rows", &unlikeRun)
	}
	unlikeRun.Join(d.rowNotes...) // These notes hold for every use of the rows, so they must outlive a change of d.
	// A folder may have images that are no rows. They are embedded too, so the survey of all images replaces d.
	if d.listAllImages != nil {
		all, err := d.listAllImages(d)
		if err != nil {
			return nil, err
		}
		d = all
	}
	// narrowed also rewrites the paths of d.items, in place.
	if d.narrowsRoot {
		d.Root = Group{d.Root, d.items}.narrowed().Root
	}
	// Rows without any splits all go into Test.
	if d.Flat {
		d.Notes.Join(unlikeRun...)
		return &View{Survey: d, Embeds: true, Train: Group{Root: d.Root}, Test: Group{d.Root, d.items}}, nil
	}
	d.Notes.Join(d.indexNotes...) // These notes matter only when a table is embedded.
	d.Notes.Join(unlikeRun...)
	d.narrowsRoot = false // All paths of an index are relative to one folder, so divide must not narrow the root again.
	// Unlike a run, an index of a listing keeps the rows without labels, and that of a single table keeps the name of its only split.
	indexPolicy := d.policy
	indexPolicy.EveryRow = d.hasListing
	indexPolicy.KeepsLoneSplit = d.OneTable
	v := d.divide(indexPolicy)
	v.Embeds = true
	v.AsideNotes = nil // An index leaves nothing out.
	v.arrangeRestForIndex()
	return v, nil
}

// arrangeRestForIndex puts the rows of neither split where an index of embeddings has them.
func (v *View) arrangeRestForIndex() {
	// If there are only test rows, the index names no split. Rows marked in the column left_out must then lose their part too.
	hasLoneTestSplit := len(v.Train.Rows) == 0 && v.Queries == 0
	for i, it := range v.Rest.Rows {
		if it.LeftOut && hasLoneTestSplit {
			v.Rest.Rows[i].Part = ""
		}
	}
	// If the remaining rows of a listing name no split, they follow the test split and do not form a list of their own.
	namesSplit := func(it rows.Row) bool { return it.Part != "" }
	if v.hasListing && !slices.ContainsFunc(v.Rest.Rows, namesSplit) {
		v.Partless = len(v.Rest.Rows)
		v.Test.Rows = slices.Concat(v.Test.Rows, v.Rest.Rows)
		v.Rest.Rows = nil
	}
	// Rows with sortsRows keep the order that orderRows has given them. The others are sorted by path.
	if !v.sortsRows {
		slices.SortStableFunc(v.Rest.Rows, func(a, b rows.Row) int { return strings.Compare(a.Path, b.Path) })
	}
	v.Trainable = 0
}

// divide sorts the rows by their roles under a policy, and cuts them into Train, Test and Rest. The survey loses its rows.
func (d *Survey) divide(policy roles.Policy) *View {
	counts := roles.CensusOf(d.items)
	assigned := roles.Assign(counts, policy)
	// assigned.Halved says that the rows are divided by halving their classes. With policy.Halves, that is a benchmark's own split, and
	// so does not count as a missing test split in View.Halved.
	v := &View{Survey: d, Halved: assigned.Halved && !policy.Halves, Undrawable: d.undrawable(assigned)}
	assigned.Explain(counts, d.partSources, &v.AsideNotes) // partSources names the file or folder of each part.
	rowsOfRole, unlabelled := d.orderRows(&assigned)
	v.Unlabelled = unlabelled
	// Unlabelled and Aside are the last roles, so their rows end the sorted list. used has all others, which become Train and Test.
	restRows := rowsOfRole[roles.Unlabelled] + rowsOfRole[roles.Aside]
	used := Group{d.Root, d.items[:len(d.items)-restRows]}
	v.Rest = Group{d.Root, d.items[len(used.Rows):]}
	d.items = nil
	d.listAllImages = nil
	if !policy.EveryRow { // With EveryRow, the rows are for embedding, and none is left out.
		noteLeftOut(counts, "", &d.Notes)
	}
	if d.hasListing {
		d.normaliseRows(used.Rows)
	}
	if d.narrowsRoot {
		used = used.narrowed()
		d.Root = used.Root
	}
	trainingRows := rowsOfRole[roles.Train] + rowsOfRole[roles.Val]
	if assigned.Halved {
		trainingRows = halve(used.Rows)
	}
	// d.bases are the folders, such as train, that may become the root of a split.
	v.Train = Group{used.Root, used.Rows[:trainingRows]}.within(d.bases)
	v.Test = Group{used.Root, used.Rows[trainingRows:]}.within(d.bases)
	v.ValidationRows = rowsOfRole[roles.Val]
	v.Queries = rowsOfRole[roles.Query]
	v.Trainable = rowsOfRole[roles.Unlabelled]
	return v
}

// orderRows gives the rows their final labels and parts, and sorts them by role. It returns the number of rows of each role, and
// the number for View.Unlabelled.
func (d *Survey) orderRows(assigned *roles.Assignment) (sizes [roles.Count]int, unlabelled int) {
	// OfRow returns a row's role and its final label. The rows of a held-out part without real labels lose theirs.
	for i, it := range d.items {
		_, d.items[i].Class.Name = assigned.OfRow(it)
	}
	// With sortsRows, as for shards, the rows are sorted by class and file name. Rows with labels from their paths are sorted by class if
	// they are to be halved. The rows of a listing keep their order.
	if d.sortsRows {
		slices.SortStableFunc(d.items, func(x, y rows.Row) int { return rows.CompareSamples(x.Class, y.Class, x.Path, y.Path) })
	} else if assigned.Halved && !d.hasListing {
		slices.SortStableFunc(d.items, func(x, y rows.Row) int { return x.Class.Compare(y.Class) })
	}
	roleOf := make([]roles.Role, len(d.items))
	for i := range d.items {
		it := &d.items[i]
		roleOf[i], _ = assigned.OfRow(*it)
		sizes[roleOf[i]]++
		// A hidden part is a held-out one without real labels. Its rows and the left-out rows have notes of their own.
		if it.Class.Name == "" && !assigned.Hidden[it.Part] && !it.LeftOut {
			unlabelled++
		}
		if it.Part == rows.PartOther { // A split with an unknown name counts as none, now that the role is decided.
			it.Part = ""
		}
	}
	sortByRole(d.items, roleOf, sizes)
	return sizes, unlabelled
}

// noteLeftOut adds a note on the number of rows that are marked as left out, if there are any. ending is appended to its text.
func noteLeftOut(counts roles.Census, ending string, notes *phrase.Notes) {
	if n := counts.LeftOut(); n > 0 {
		notes.Add("%s%s", describeLeftOut(n), ending)
	}
}

func describeLeftOut(n int) string {
	return "a run leaves out " + phrase.Count(n, "row that has", "rows that have") + " yes in the column " + columns.LeftOut
}

// sortByRole is a stable counting sort that makes no copy of the rows. roleOf has the role of each row, and sizes counts each role.
func sortByRole(items []rows.Row, roleOf []roles.Role, sizes [roles.Count]int) {
	var next [roles.Count]int // the next free position for each role
	for r := 1; r < len(next); r++ {
		next[r] = next[r-1] + sizes[r-1]
	}
	targets := make([]int, len(items))
	for i, r := range roleOf {
		targets[i] = next[r]
		next[r]++
	}
	// Each swap moves one row to its target.
	for i := range items {
		for to := targets[i]; to != i; to = targets[i] {
			items[i], items[to] = items[to], items[i]
			targets[i], targets[to] = targets[to], to
		}
	}
}

// halve puts the rows of the first half of the classes first, and returns their number.
func halve(items []rows.Row) int {
	classes := rows.ClassesOf(items) // They are distinct and sorted.
	roleOf := make([]roles.Role, len(items))
	var sizes [roles.Count]int
	for i, it := range items {
		lastOfFirstHalf := classes[roles.FirstHalf(len(classes))-1]
		if it.Class.Compare(lastOfFirstHalf) > 0 { // Any other row keeps the zero role, Train.
			roleOf[i] = roles.Test
		}
		sizes[roleOf[i]]++
	}
	sortByRole(items, roleOf, sizes)
	return sizes[roles.Train]
}

// OneCamera is the note on a camera that would leave no query a match.
const OneCamera = "the cameras are not used, because all images have the same one"

// normaliseRows unifies the spellings of labels, and drops a camera that all rows have.
func (d *Survey) normaliseRows(items []rows.Row) {
	// Unify reports whether it has merged labels. That is recorded, so that a run which began without the merge does not resume with it.
	if rows.Unify(items, &d.Notes) {
		d.Corrections = append(d.Corrections, Alike)
	}
	hasOtherCamera := func(it rows.Row) bool { return it.Camera != items[0].Camera }
	if len(items) > 0 && items[0].Camera > 0 && !slices.ContainsFunc(items, hasOtherCamera) { // Camera 0 means none.
		d.Notes.Add(OneCamera)
		for i := range items {
			items[i].Camera = 0
		}
	}
}

// narrowed makes the paths relative to the deepest folder that holds all images.
func (g Group) narrowed() Group {
	folder := ""
	for _, it := range g.Rows {
		folder = rows.FolderAbove(folder, it.Path)
	}
	return g.within([]string{cmp.Or(folder, ".")})
}

// within makes the paths relative to the first of some folders that holds all images. It changes the rows in place, and returns them
// with their new root. Without such a folder, it returns g as it is.
func (g Group) within(folders []string) Group {
	for _, folder := range folders {
		if len(g.Rows) == 0 || slices.ContainsFunc(g.Rows, func(it rows.Row) bool { return !rows.IsBelow(it.Path, folder) }) {
			continue
		}
		for i, it := range g.Rows {
			g.Rows[i].Path = rows.PathFrom(folder, it.Path)
		}
		return Group{filepath.Join(g.Root, folder), g.Rows}
	}
	return g
}

package indexer

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/parts"
)

// An indexing is one task's state while it builds an index. In this file, its target is where the index goes, and its table has the rows.
// Its update is nil, or says how an existing index is treated: an update keeps the old vectors (keepsVectors), and a rebuild replaces
// them all. Its scans are nil unless the vectors have been computed already, shard by shard.
//
// Every index here is written in parts. If target.InParts holds, the folder of parts is the index. Otherwise the parts are temporary,
// and are joined into one file. Package parts shares the parts among the tasks: a parts.Job calls writePart for each part that this task
// takes, and one task calls finish when all are there.
//
// A row's key is the hash of its image's contents. w.partial has the vectors that are known so far, by key. w.table.Plan is the hash of
// the model and the list of images. w.update.Old is the table of the existing index, and w.failures.leftOut has the paths of the images left out.

// inParts is an indexing while it writes its parts. p.indexing and p are the same task, so their fields are shared.
type inParts struct {
	*indexing
	count     int // number of parts
	totalRows int // number of rows in all parts, including images that cannot be read
	// rowsOf returns the rows of the table that belong to a part, and their positions in the whole index. If the images are read one
	// piece at a time, it may first replace the table by that of the part's piece.
	rowsOf func(part int) (rows, positions []int, err error)

	// These fields are set once all parts are written (finish.go).
	finished     bool           // this task has found all parts, and checked them
	finalRows    int            // number of rows of the finished index
	finalTable   *vectors.Table // table of the finished index, if it was read
	refusedParts []string       // names of the parts, if this task has found that they must not be published
}

// writeParts writes this task's share of the parts, and returns when the index is complete.
func (w *indexing) writeParts(ctx context.Context) (err error) {
	order := w.readingOrder() // It lists the rows in the order in which their images are read.
	if w.table.Plan == "" {
		w.table.Plan, err = w.plan(ctx, order)
		if err != nil {
			return err
		}
	}
	if err := w.readKeysIfNeeded(ctx, order); err != nil {
		return err
	}
	// id names the job that the tasks share. For an update it also covers the images' contents, since these may have changed under
	// the same plan.
	id := w.table.Plan
	if w.update.keepsVectors() {
		// The index stores this hash of the plan and the keys, by which a late task recognises the update.
		w.table.Update = planOfUpdate(id, &w.table)
		if w.isLate() && w.update.Old.Update == w.table.Update { // The other tasks have completed this very update.
			return w.completeAlready(ctx, w.table.Update)
		}
		// So far, only the header of the old index was read. loadOld reads its rows.
		if err := w.loadOld(ctx); err != nil {
			return err
		}
		if err := w.completeAndCheckUpdate(); err != nil {
			return err
		}
		// completeAndCheckUpdate has refused an update that looks like an accident. It may also have added the old rows and keys of images that cannot
		// be read now, so the hash is taken again.
		id = planOfUpdate(id, &w.table)
	}
	for row := len(order); row < w.table.Len(); row++ { // Only the old index has these rows.
		order = append(order, row)
	}
	rowsOfPart := slices.Collect(slices.Chunk(order, partRows(len(w.images))))
	p := &inParts{indexing: w, count: len(rowsOfPart), totalRows: len(order)}
	// The table has all rows, so a row's number is also its position in the index.
	p.rowsOf = func(part int) (rows, positions []int, err error) { return rowsOfPart[part], rowsOfPart[part], nil }
	return p.run(ctx, id)
}

// readKeysIfNeeded reads the keys of the rows before anything is embedded. They are needed if vectors can be reused, or if the
// paths suggest that a rebuild removes too many images.
func (w *indexing) readKeysIfNeeded(ctx context.Context, rows []int) error {
	seemsToRemoveMany := w.rebuildSeemsToRemoveMany()
	if !w.reusesVectors() && !seemsToRemoveMany {
		return nil
	}
	if err := w.readKeys(ctx, rows); err != nil {
		return err
	}
	if seemsToRemoveMany {
		return w.guardKeys() // It repeats that check by the keys, and may refuse the rebuild.
	}
	return nil
}

// run writes this task's parts of the job with the given ID, and reports the outcome.
func (p *inParts) run(ctx context.Context, id string) (err error) {
	w := p.indexing
	if w.isLate() && !w.changesRows() {
		return w.completeAlready(ctx, id)
	}
	// The index exists, and the user has asked neither for an update nor for a rebuild. Only a late task may pass.
	if w.update != nil && w.update.Refusal != nil {
		return usererror.Mark(w.update.Refusal)
	}
	// The vectors are collected in a temporary file. Maker identifies the model.
	w.partial, err = w.target.Scratch(w.encoder.Maker, w.encoder.Dim)
	if err != nil {
		return usererror.Mark(err)
	}
	defer w.partial.Close()
	if err := w.addReusedVectors(ctx); err != nil {
		return err
	}
	outcome, err := p.do(ctx, id)
	// If this task could read none of its images, another task may have discarded its empty parts, which explains the error.
	// embedded also counts the images that have turned out to be missing.
	readNone := len(w.failures.leftOut) > 0 && len(w.failures.leftOut) >= w.embedded
	if err != nil && !usererror.Is(err) && readNone {
		err = fmt.Errorf("%w; the images of this task cannot be read, such as %s", err, w.failures.leftOut[0])
	}
	if err != nil {
		return explainOthers(err)
	}
	p.report(outcome)
	return nil
}

// report tells the user that the index is complete. Only the task that has finished it knows its size.
func (p *inParts) report(outcome parts.Outcome) {
	if p.finished {
		p.reportWritten(p.finalRows, p.finalTable)
		if lost := p.totalRows - p.finalRows; lost > len(p.failures.leftOut) { // Other tasks have left out images, too.
			p.show.Line("In all parts, %s again.", usertext.Count(lost,
				"image could not be read and is left out; --update tries it", "images could not be read and are left out; --update tries them"))
		}
	}
	if !p.finished || outcome.Written < p.count {
		p.show.Line("%s is complete; this task has written %d of its %d parts.", p.target.Address, outcome.Written, p.count)
	}
}

// do runs the parts.Job with the given ID, and then handles two special ends. If finish has refused the parts, it deletes them. If the
// tasks turn out not to share their output folder, it joins this task's parts into one file (mayBecomeFile).
func (p *inParts) do(ctx context.Context, id string) (parts.Outcome, error) {
	target := p.target
	job := p.partsJob(id)
	if !target.InParts() {
		// These parts are temporary. With the version of the existing index in the ID, no later job reuses their names.
		job.ID += target.Version()
	}
	job.Parts = p.count
	job.Write = p.writePart
	job.Finish = p.finish
	job.Progress = countParts(ctx, "parts written")
	// A rebuild, or an update that changes rows, replaces the existing index even if that has the same ID.
	isRebuild := !p.update.keepsVectors()
	job.Anew = target.Exists && (isRebuild || p.changesRows())
	task := target.Task
	if p.scans != nil { // The task that joins scans writes all parts, since no other has the rows.
		task = parts.Task{} // The zero Task works alone.
	}
	outcome, err := job.Do(ctx, task)
	if err != nil && p.refusedParts != nil {
		return outcome, errors.Join(err, p.discardRefused(ctx))
	}
	if !p.mayBecomeFile() {
		return outcome, err
	}
	if err != nil {
		if published, _ := target.Published(ctx, p.table.Plan); published { // Another task has turned the parts into a file.
			return outcome, nil
		}
		return outcome, err
	}
	// Unshared says that this task has seen no sign of the others in the folder, while it wrote the parts or the scans.
	if outcome.Manifest.Unshared && (p.scans == nil || p.scans.Unshared) {
		return outcome, p.becomeFile(ctx, outcome.Manifest)
	}
	return outcome, nil
}

// mayBecomeFile reports whether the index is a new folder of parts, for which several tasks were started. A task that turns out not to
// share its output folder with the others replaces such a folder by one file.
func (p *inParts) mayBecomeFile() bool {
	target := p.target
	return target.InParts() && !target.Exists && !target.Task.Alone()
}

// partsJob returns the parts.Job with the given ID, which says where the parts go and how they are published. Replaces is the manifest of
// an existing index in parts. Supersede lets the job delete other jobs' unfinished parts. Setting Published makes the parts temporary.
func (w *indexing) partsJob(id string) parts.Job {
	target := w.target
	job := parts.Job{Address: target.Folder, ID: id, Ext: vectors.PartExtension, Replaces: target.Manifest,
		Supersede: w.deletesOthers(), Note: w.show.Line}
	if !target.InParts() {
		job.Published = w.publishedCallback()
	}
	return job
}

// publishedCallback returns Job.Published for a job whose parts end up in the index file. It reports whether a task has written that file.
func (w *indexing) publishedCallback() func(context.Context) (bool, error) {
	plan := w.table.Plan // The table may be replaced while the job calls the callback.
	return func(ctx context.Context) (bool, error) { return w.target.Published(ctx, plan) }
}

// isLate reports whether other tasks have written the index of this plan before this one started.
func (w *indexing) isLate() bool {
	u := w.update
	if w.target.Task.Alone() || !u.hasOld() || u.Old.Plan != w.table.Plan {
		return false
	}
	// Releases up to 0.7.0 embedded some transparent images as blank ones. Their indexes lack BlackGrounds, so an update still has work to
	// do. With a Refusal, no update was asked for, and the equal plan is enough.
	return u.Old.BlackGrounds || u.Refusal != nil
}

// changesRows reports whether an update, whose keys have been read, differs from the old index.
func (w *indexing) changesRows() bool {
	u := w.update
	return u.keepsVectors() && (vectors.Compare(u.Old, &w.table) != vectors.Changes{} || u.Old.BlackGrounds != w.table.BlackGrounds)
}

// completeAlready ends a late task: it says that the index is complete, and rank 0 tidies up the job with the given ID,
// in case its last task was killed before it did so.
func (w *indexing) completeAlready(ctx context.Context, id string) error {
	if w.target.Task.Rank == 0 {
		w.partsJob(id).Tidy(ctx)
	}
	w.show.Line("%s is complete already.", w.target.Address)
	return nil
}

// deletesOthers reports whether the unfinished parts of another index may be deleted. They may with --force, if an existing index
// is updated or rebuilt, or if they are the temporary parts of a file that a single task writes.
func (w *indexing) deletesOthers() bool {
	if w.update != nil && (w.update.Force || w.target.Exists) {
		return true
	}
	return w.target.Task.Alone() && !w.target.InParts()
}

// explainOthers adds the remedy to an error about another job: that it has parts in the folder (ErrOther), or that it has published its
// index first (ErrOvertaken). An error that has its remedy stays as it is, since the job of the index may run within that of the scans.
func explainOthers(err error) error {
	switch {
	case errors.As(err, new(withRemedy)):
		return err
	case errors.Is(err, parts.ErrOther):
		return usererror.Mark(withRemedy{err, "all tasks must see the same model and images, and --force deletes those parts"})
	case errors.Is(err, parts.ErrOvertaken):
		return withRemedy{err, "that index is whole, and --update brings it up to date"}
	}
	return err
}

// withRemedy is an error to which explainOthers has added a remedy.
type withRemedy struct {
	cause  error
	remedy string
}

func (e withRemedy) Error() string { return e.cause.Error() + "; " + e.remedy }
func (e withRemedy) Unwrap() error { return e.cause }

// countParts returns a Job.Progress callback that counts only the parts which were missing at its first call.
func countParts(ctx context.Context, what string) func(finished, total int) {
	var reportWritten func(n int)
	finishedBefore := 0
	return func(finished, total int) {
		if reportWritten == nil {
			reportWritten = progress.Begin(ctx, what, total-finished)
			finishedBefore = finished
		}
		reportWritten(finished - finishedBefore)
		finishedBefore = finished
	}
}

// writePart embeds the images of one part, and writes the part to f. It is the Write callback of the parts.Job.
func (p *inParts) writePart(ctx context.Context, part int, f *os.File) error {
	// Another task may have published the index as one file meanwhile (see becomeFile).
	if p.mayBecomeFile() {
		changed, err := p.target.Changed(ctx)
		if changed {
			return fmt.Errorf("%s %w", p.target.Address, parts.ErrOvertaken)
		}
		if err != nil {
			return err
		}
	}
	rows, positions, err := p.rowsOf(part)
	if err != nil {
		return err
	}
	// Vectors that a release up to 0.7.0 computed from blank images are dropped, so that they are embedded again.
	// The nil silences the progress of that check.
	if err := p.forgetOutdated(progress.With(ctx, nil), rows); err != nil {
		return err
	}
	todo := slices.Clone(rows)
	if p.reusesVectors() {
		// Skip the rows that only the old index has, the unreadable images, and those whose vectors are reused.
		todo = slices.DeleteFunc(todo, func(row int) bool { return row >= len(p.images) || p.lacksKey(row) || p.hasVector(row) })
	} else {
		defer p.partial.Clear() // a pod's disk need not hold more than one part
	}
	if err := p.embedRows(ctx, todo, func(int) {}); err != nil { // Progress is counted in parts, and not in rows.
		return err
	}
	for _, row := range rows {
		if !p.hasVector(row) {
			p.failures.leftOut = append(p.failures.leftOut, p.table.Paths[row])
		}
	}
	return p.partial.WritePart(f, &p.table, rows, positions)
}

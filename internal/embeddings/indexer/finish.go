package indexer

import (
	"context"
	"errors"
	"fmt"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/parts"
)

// This file has the last steps of an index that is written in parts (inParts, parts.go). If target.InParts holds, the folder of parts
// is itself the index. Otherwise the parts are joined into one file, through this task's partial file. The old index is the one that
// is being updated.

// finish checks the parts before they become the index, and joins them if the index is one file.
// It is the Finish callback of the parts.Job, which the task that finds all parts written calls. m lists the parts.
func (p *inParts) finish(ctx context.Context, folder *parts.Folder, m *parts.Manifest) (err error) {
	if err := p.loadOld(ctx); err != nil {
		return err
	}
	// One file needs the vectors and the rows of all parts. An index in parts needs only the rows, to compare them with the old index,
	// or only their number if there is no old index.
	switch {
	case !p.target.InParts():
		// An earlier release may have computed some vectors of the partial file from blank images. The parts have the right ones.
		if p.hasOutdated() {
			p.partial.Clear()
		}
		p.finalTable, err = p.partial.AddParts(ctx, folder, m)
	case p.update.hasOld():
		p.finalTable, err = vectors.TableOfParts(ctx, folder, m)
	default:
		p.finalRows, err = vectors.CountRows(ctx, folder, m)
	}
	if p.finalTable != nil {
		p.finalRows = p.finalTable.Len()
	}
	// A refusal condemns the parts, and discardRefused deletes them later. After any other error, they stay.
	var refusal error
	switch {
	case errors.Is(err, vectors.ErrNoRows), err == nil && p.finalRows == 0:
		refusal = fmt.Errorf("none of the %s can be read", usertext.Count(p.totalRows, "image", "images"))
	case err != nil:
		return err
	default:
		// guard refuses an index in which too many images are unreadable, or from which too many old rows would vanish.
		unreadable := p.totalRows - p.finalRows
		refusal = p.guard(p.finalTable, unreadable, p.totalRows)
	}
	if refusal != nil {
		p.refusedParts = m.Parts
		return refusal
	}
	p.finished = true
	if p.target.InParts() {
		// The manifest carries the table's header, so that a reader of the header need not open a part.
		m.About, err = vectors.HeaderOf(ctx, folder, m.Parts[0])
		return err
	}
	if p.target.Task.Alone() { // One task writes the same file as on a disk, without the plan, which only serves to coordinate tasks.
		p.finalTable.Plan = ""
		p.finalTable.Update = ""
	}
	return p.target.Publish(ctx, p.partial, *p.finalTable)
}

// discardRefused deletes the parts that finish has refused. It is called after parts.Job.Do has returned, when the other tasks
// can learn the reason. An index in parts is then as it was, and the next command reads the images again.
func (p *inParts) discardRefused(ctx context.Context) error {
	folder, err := parts.Open(ctx, p.target.Folder)
	if err != nil {
		return err
	}
	return errors.Join(folder.Discard(ctx, p.refusedParts), folder.Close())
}

// becomeFile replaces a new index in parts by one file, for a task that turns out to share its output folder with no other task.
// Some stores cannot have a file and a folder of one name, and the parts then stay.
func (p *inParts) becomeFile(ctx context.Context, m *parts.Manifest) error {
	t := p.target
	folder, err := parts.Open(ctx, t.Folder)
	if err != nil {
		return err
	}
	defer folder.Close()
	table, err := p.partial.AddParts(ctx, folder, m)
	if err == nil {
		err = t.Publish(ctx, p.partial, *table)
	}
	if err != nil {
		// If the index is not complete in either form, the error stands. Otherwise the parts remain the index.
		if published, _ := t.Published(ctx, p.table.Plan); !published {
			return err
		}
		p.show.Line("%s stays a folder of parts: %v", t.Address, err)
		return nil
	}
	// On a disk, Publish has replaced the folder. In a bucket the parts lie beside the file, and are deleted, the manifest first.
	if !bucket.Is(t.Address) {
		return nil
	}
	err = folder.Remove(ctx, parts.ManifestName)
	if err == nil {
		err = folder.Remove(ctx, m.Parts...)
	}
	if err != nil {
		p.show.Line("The parts in %s are no longer needed, and cannot be deleted: %v", t.Folder, err)
	}
	return nil
}

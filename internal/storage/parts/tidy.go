package parts

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// A plan is known by its hash, which is in the names of its files. Manifest.ID is the hash of the plan that was published, and not a
// Job.ID. A job with a Published function has temporary parts: it publishes its result elsewhere, such as in one joined file.

// Tidy repeats the cleanup of a published job, whose task may have been killed before cleaning up. One task should call it.
func (j Job) Tidy(ctx context.Context) {
	f, err := Open(ctx, j.Address)
	if err != nil {
		return // The caller has just read the result there.
	}
	defer f.Close()
	if m := j.publishedManifest(ctx, f); m != nil {
		j.tidy(ctx, f, m)
	}
}

// publishedManifest returns the manifest that says what is garbage, or nil if it cannot be read.
func (j Job) publishedManifest(ctx context.Context, f *Folder) *Manifest {
	// A job with temporary parts writes no manifest, so a stand-in names its plan.
	if j.Published != nil {
		return &Manifest{ID: j.hash()}
	}
	m, _ := f.Current(ctx)
	return m
}

// tidy deletes the files that are garbage now that m is published, and reports those that stay.
func (j Job) tidy(ctx context.Context, f *Folder, m *Manifest) {
	garbage, doubtful, err := j.findGarbage(ctx, f, m)
	if err == nil {
		err = f.Discard(ctx, garbage)
	}
	switch {
	case err != nil && len(garbage) > 0:
		j.note("Warning: the result is complete, but files that it does not need remain, such as %s: %v", f.Address(garbage[len(garbage)-1]), err)
	case err != nil:
		j.note("Warning: the result is complete, but files that it does not need may remain in %s: %v", f.address, err)
	case len(doubtful) > 0:
		j.note("%d parts of another job remain, such as %s, since it may still be running. The next update deletes them.", len(doubtful), f.Address(doubtful[0]))
	}
}

// findGarbage returns the files that no result can need any more, and the doubtful parts, which another job may still need.
// Nothing may be deleted if there is an error.
//
// The plans of m.Obsolete were listed before m was published. Their base is older than m, so they fail the check of a commit from now on.
// A plan that has appeared since may be based on m, and is left alone.
func (j Job) findGarbage(ctx context.Context, f *Folder, m *Manifest) (garbage, doubtful []string, err error) {
	names, err := f.Names(ctx)
	if err != nil {
		return nil, nil, err
	}
	// If the result is published elsewhere, the job's own parts are garbage too.
	temporary := j.Published != nil
	for _, name := range names {
		e, isOfAPlan := parseEntry(name) // e is zero for any other file.
		isPartOfResult := e.hash == m.ID && e.kind == partFile && !temporary
		if isPartOfResult {
			continue
		}
		switch {
		case isOfAPlan && (e.hash == m.ID || slices.Contains(m.Obsolete, e.hash)): // These are other files of this plan, or of obsolete ones.
			garbage = append(garbage, name)
		case !isOfAPlan && disk.Unfinished(name), strings.HasPrefix(name, bucket.ProbePrefix): // An interrupted write or probe has left the file.
			garbage = append(garbage, name)
		case temporary && (name == ManifestName || name == onceName): // Earlier releases have left these files.
			garbage = append(garbage, name)
		case e.kind == partFile: // The part is of a plan that has appeared since.
			doubtful = append(doubtful, name)
		}
	}
	// A job with temporary parts commits no manifest, so no late commit can arrive.
	if temporary || len(garbage) == 0 {
		return garbage, doubtful, nil
	}
	return garbage, doubtful, f.checkNoLateCommit(ctx, m, names)
}

// checkNoLateCommit fails if a commit that has passed its check before m was published may yet arrive, or has arrived. Its intent would be
// among the names, which were listed after m was published, or else the manifest has changed by now.
func (f *Folder) checkNoLateCommit(ctx context.Context, m *Manifest, names []string) error {
	at := slices.IndexFunc(names, isIntent)
	if at >= 0 && !f.protocol.refusesLateCommits(ctx) {
		return fmt.Errorf("a task may still be publishing; if none runs any more, delete %s and repeat the command", f.Address(names[at]))
	}
	// versionOf fails if m is no longer the current manifest.
	_, err := f.versionOf(ctx, m)
	return err
}

// tidyRecent deletes this task's last files, which the task that has published may have missed. Marks and temporary parts always
// go. Any other part goes only if it is obsolete, since it may belong to the result.
func (w *work) tidyRecent(ctx context.Context) {
	var garbage []string
	for _, name := range slices.Compact(slices.Sorted(slices.Values(w.recentFiles))) {
		temporary := w.Published != nil
		if e, _ := parseEntry(name); e.kind == markFile || temporary || w.isObsolete(ctx, name) {
			garbage = append(garbage, name)
		}
	}
	if err := w.folder.Discard(ctx, garbage); err != nil {
		w.note("Warning: a file that is no longer needed remains: %v", err)
	}
}

// isObsolete reports whether another plan has been published, and has made a part of this plan garbage.
func (w *work) isObsolete(ctx context.Context, part string) bool {
	m := w.publishedManifest(ctx, w.folder)
	if m == nil || m.ID == w.plan.hash {
		return false
	}
	garbage, _, err := w.findGarbage(ctx, w.folder, m)
	return err == nil && slices.Contains(garbage, part)
}

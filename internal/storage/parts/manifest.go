package parts

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/storage/vfs"
)

// manifestFormat is the version of the manifests that this package writes, and the newest that it reads.
const manifestFormat = 1

// maxManifestBytes is the size of the largest manifest that is read. It allows 80 bytes for the name of each part.
const maxManifestBytes = 80 * MaxParts

// Manifest describes a complete result. A plan is what the names of one job's files have in common: a hash and the number of parts.
// With the hash PLAN, the manifest of two parts is:
//
//	{"format": 1, "id": "PLAN", "job": "HASH", "parts": ["part-00000-of-00002-PLAN.parquet", "part-00001-of-00002-PLAN.parquet"]}
type Manifest struct {
	Format int      `json:"format"`
	ID     string   `json:"id"`    // the hash of the plan, which is in the names
	Parts  []string `json:"parts"` // the files, in order

	// Earlier releases neither write nor need the following fields.
	Job      string          `json:"job,omitempty"`      // the hash of Job.ID
	Commit   string          `json:"commit,omitempty"`   // a random ID, if the manifest has replaced another
	Obsolete []string        `json:"obsolete,omitempty"` // the hashes of other plans, whose files may now be deleted
	About    json.RawMessage `json:"about,omitempty"`    // Job.Finish's description of the result, for a task that starts late

	// Unshared says that this task has finished the job, and has seen no mark of another task. It is not stored, so it is false
	// in a manifest that was read.
	Unshared bool `json:"-"`

	fileVersion string // the storage's tag for the contents of the file as they were read; it has nothing to do with Format
}

// plan returns the plan of the manifest's parts.
func (m *Manifest) plan() plan { return plan{m.ID, len(m.Parts)} }

// isOf reports whether the manifest is the result of the job j. A manifest of an earlier release lacks the field Job, and has the
// job's hash in ID instead.
func (m *Manifest) isOf(j Job) bool {
	return cmp.Or(m.Job, m.ID) == j.hash() && len(m.Parts) == j.Parts
}

// Same reports whether two manifests are of one commit, or are both nil.
func (m *Manifest) Same(other *Manifest) bool {
	if m == nil || other == nil {
		return m == other
	}
	return m.ID == other.ID && m.Commit == other.Commit
}

// ErrUnfinished matches the error of a result that lacks parts or its manifest.
var ErrUnfinished = errors.New("unfinished")

// Manifest returns the manifest of a complete result. The error is an fs.ErrNotExist if no result was begun in the folder, and an
// ErrUnfinished that names the missing parts if the result is incomplete. If parts of a published result were removed, the
// manifest is returned with the ErrUnfinished, so that a job can replace it.
func (f *Folder) Manifest(ctx context.Context) (*Manifest, error) {
	const mostTries = 10
	var previous *Manifest // the manifest of the previous try
	for try := 1; ; try++ {
		files, err := f.files.List(ctx, "")
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(files, func(file vfs.Entry) bool { return file.Name == ManifestName }) {
			return nil, f.withoutManifest(files)
		}
		m, err := f.Current(ctx)
		if m == nil { // The manifest cannot be read, or was deleted after the listing.
			return nil, cmp.Or(err, f.withoutManifest(nil))
		}
		// The listing is older than the manifest, so it may lack the parts of a result that was committed in between. Parts count as
		// missing only once the same manifest has been read twice, or the tries are used up.
		listed := m.plan().stateOf(files) // This tells which of the plan's parts the listing has.
		if listed.missing == 0 {
			return m, nil
		}
		if m.Same(previous) || try == mostTries {
			return m, f.unfinished(listed)
		}
		previous = m
	}
}

// withoutManifest returns the error for a folder that has these files and no manifest.
func (f *Folder) withoutManifest(files []vfs.Entry) error {
	for _, file := range slices.Backward(files) { // In a listing, parts sort after marks.
		// Only the names of parts and marks have the number of parts. The last such file tells which plan to report on.
		if e, _ := parseEntry(file.Name); e.parts > 0 {
			return f.unfinished(e.stateOf(files)) // stateOf is a method of the plan that e embeds.
		}
	}
	return &fs.PathError{Op: "open", Path: f.Address(ManifestName), Err: fs.ErrNotExist}
}

// unfinished returns the ErrUnfinished for a plan, given what a listing says of its parts.
func (f *Folder) unfinished(s *state) error {
	what := "it lacks its manifest"
	if s.missing > 0 {
		what = fmt.Sprintf("%d of its %d parts are missing (%s)", s.missing, len(s.finished), missingRanges(s.finished))
	}
	return fmt.Errorf("%s is %w: %s; wait for the command that writes it, or repeat that command", f.address, ErrUnfinished, what)
}

// missingRanges lists the first unfinished parts, such as "3, 7-12".
func missingRanges(finished []bool) string {
	const shown = 12
	var ranges []string
	for i := 0; i < len(finished); i++ {
		if finished[i] {
			continue
		}
		if len(ranges) == shown {
			return strings.Join(ranges, ", ") + ", ..."
		}
		first, text := i, strconv.Itoa(i)
		for i+1 < len(finished) && !finished[i+1] {
			i++
		}
		if i > first {
			text += "-" + strconv.Itoa(i)
		}
		ranges = append(ranges, text)
	}
	return strings.Join(ranges, ", ")
}

// Current returns the manifest without a look at its parts, or nil if there is none.
func (f *Folder) Current(ctx context.Context) (*Manifest, error) {
	text, version, err := f.files.ReadFile(ctx, ManifestName, maxManifestBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	m, err := parseManifest(text)
	if err != nil {
		return nil, fmt.Errorf("%s %w", f.Address(ManifestName), err)
	}
	m.fileVersion = version
	return m, nil
}

// reread is like Current, but does not download the manifest again if it is still the known one. known may be nil.
func (f *Folder) reread(ctx context.Context, known *Manifest) (*Manifest, error) {
	if known != nil && known.fileVersion != "" {
		stored, err := f.protocol.look(ctx, ManifestName) // In a bucket, look fetches only the attributes.
		if err == nil && stored.Version == known.fileVersion {
			return known, nil
		}
	}
	return f.Current(ctx)
}

// errDamaged continues a sentence that Current begins with the address of the manifest.
var errDamaged = errors.New("is damaged; remove this file, and repeat the command that wrote it")

// parseManifest decodes and checks a manifest. Its errors, like errDamaged, lack their subject.
func parseManifest(text []byte) (*Manifest, error) {
	m := &Manifest{}
	err := json.Unmarshal(text, m)
	if m.Format > manifestFormat { // This comes before err, since a newer format may not parse completely.
		return nil, fmt.Errorf("was written by a newer version of metrix (its format is %d, and this version reads up to %d); use that version", m.Format, manifestFormat)
	}
	if err != nil || len(m.Parts) == 0 {
		return nil, errDamaged
	}
	// Each name must be that of part i of the manifest's own plan.
	for i, name := range m.Parts {
		e, ok := parseEntry(name)
		if !ok || e != (entry{plan: m.plan(), kind: partFile, index: i}) {
			return nil, errDamaged
		}
	}
	return m, nil
}

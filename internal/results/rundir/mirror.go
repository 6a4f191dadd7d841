package rundir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/scratch"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// Mirror is an output folder in an object store, or a folder of several such, together with a local folder in which a process has
// copies of some of its files. A nil *Mirror stands for an output folder on a disk, and has nothing to copy. All methods of this file
// except Scratch accept it.
//
// The methods take paths on the disk. Their parameter out is a run's folder, which is m.local or lies below it. bucket.Name turns such
// a path into the name of an object in the store.
type Mirror struct {
	*bucket.Folder                 // the folder in the store, which has the methods List, Get, Put, Delete and Of
	local          string          // the folder with the copies
	temp           *scratch.Folder // the temporary folder that contains local; nil unless OpenMirror has made it
}

var (
	// workersFiles are the files that only workers write: the step log, the files of evaluations, and the result. Push skips them, so
	// that an old copy never replaces what a worker has stored since.
	workersFiles = []string{journalFileName, neighboursName, analysisName, EvaluatedQueries, TestedQueries, InitialQueries, resultName}
	// runFiles are all files that describe how a run went.
	runFiles = append([]string{recipeName, splitName}, workersFiles...)
)

// OpenMirror returns a mirror if *out is in an object store. It then sets *out to the mirror's local folder, and pulls the files into
// it. Otherwise it returns nil. The caller must close the mirror.
func OpenMirror(ctx context.Context, out *string) (*Mirror, error) {
	if !bucket.Is(*out) {
		return nil, nil
	}
	folder, err := bucket.Open(ctx, *out)
	if err != nil {
		return nil, err
	}
	temp, err := scratch.NewFolder("")
	if err != nil {
		return nil, errors.Join(err, folder.Close())
	}
	m := &Mirror{folder, filepath.Join(temp.Path, "out"), temp}
	*out = m.local
	if err := m.Pull(ctx); err != nil {
		return nil, errors.Join(err, folder.Close(), temp.Remove())
	}
	return m, nil
}

// Scratch returns a temporary folder for the workers of this machine. It is that of OpenMirror, so Close deletes it.
func (m *Mirror) Scratch() string { return filepath.Dir(m.local) }

// Close pushes the local files, even if ctx has ended. If that succeeds, it deletes the local folder, and otherwise leaves it for the
// user. The mirror must come from OpenMirror.
func (m *Mirror) Close(ctx context.Context) error {
	if m == nil {
		return nil
	}
	if err := errors.Join(m.Push(context.WithoutCancel(ctx)), m.Folder.Close()); err != nil {
		m.temp.Keep()
		return fmt.Errorf("%w; what could not be copied is in %s", err, m.local)
	}
	return m.temp.Remove()
}

// Pull downloads the files that describe the runs in the store: runFiles, notes and log segments, but no checkpoints.
func (m *Mirror) Pull(ctx context.Context) error {
	if m == nil {
		return nil
	}
	files, err := m.List(ctx, "") // The empty prefix lists all objects.
	if err == nil {
		err = m.pullSegments(ctx, files)
	}
	for _, file := range files {
		local := filepath.Join(m.local, filepath.FromSlash(file))
		switch name := path.Base(file); {
		case slices.Contains(runFiles, name):
			err = errors.Join(err, m.Get(ctx, file, local))
		case name == NotesName:
			if _, statErr := os.Stat(local); statErr != nil { // An existing copy stays, because this process adds to it.
				err = errors.Join(err, m.Get(ctx, file, local))
			}
		case name == manifestName:
			// Each checkpoint is a folder with a manifest. Only the folder of all checkpoints is made, which shows that there is a run.
			checkpoints := filepath.Dir(filepath.Dir(local))
			err = errors.Join(err, os.MkdirAll(checkpoints, 0o777))
		}
	}
	return err
}

// Push copies to the store what this process has written: recipes, reports, tables and the logs of workers.
func (m *Mirror) Push(ctx context.Context) error {
	if m == nil {
		return nil
	}
	// The coordinators' state and address stay on this machine, and the segments of the step log are the workers'.
	skippedNames := append([]string{coordinatorName, clusterName, segmentsName}, workersFiles...)
	return filepath.WalkDir(m.local, func(file string, d fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil:
			return err
		case slices.Contains(skippedNames, d.Name()) && d.IsDir():
			return fs.SkipDir
		case slices.Contains(skippedNames, d.Name()) || d.IsDir():
			return nil
		}
		return m.Put(ctx, bucket.Name(file, m.local), file)
	})
}

// After returns the address of a run's newest checkpoint if that is later than step, and otherwise "".
func (m *Mirror) After(ctx context.Context, out string, step int64) (address string, err error) {
	if m == nil {
		return checkpoint.After(Checkpoints(out), step)
	}
	return checkpoint.Newest(ctx, m.Folder, bucket.Name(Checkpoints(out), m.local), step)
}

// ResumeFrom returns the address of the newest checkpoint that can be used, or "" if the run has no checkpoint. skipped has the newer
// ones, which are damaged. Resuming from an older checkpoint leads to the same result. It is an error if all are damaged,
// or if the one to resume from cannot be read.
func (m *Mirror) ResumeFrom(ctx context.Context, out string) (address string, skipped []checkpoint.Skipped, err error) {
	// With a mirror, the local folder has no checkpoints. The newest in the store counts instead, and is not verified here.
	address, skipped, err = checkpoint.Find(Checkpoints(out))
	if m != nil {
		address, err = m.After(ctx, out, -1) // Every step is later than -1.
	}
	switch {
	case err == nil, errors.Is(err, checkpoint.ErrNone):
		return address, skipped, nil
	case IsUnavailable(err):
		return "", nil, err
	case errors.Is(err, checkpoint.ErrNewer): // A newer release has continued the run.
		return "", nil, fmt.Errorf("%w to continue this run; this version can restart it in another folder, with --out", err)
	}
	return "", nil, fmt.Errorf("%w; start from the beginning in another folder, with --out", err)
}

// RemoveResult deletes the result of a run that is being continued.
func (m *Mirror) RemoveResult(ctx context.Context, out string) error {
	return m.remove(ctx, ResultFile(out))
}

// remove deletes a file locally and in the store.
func (m *Mirror) remove(ctx context.Context, file string) error {
	err := os.Remove(file)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err != nil || m == nil {
		return err
	}
	return m.Delete(ctx, bucket.Name(file, m.local))
}

// Claims returns the place of an output folder's claims, which are the leases that keep two runs out of it.
func (m *Mirror) Claims(out string) *claim.Folder {
	if m == nil {
		return claim.OnDisk(out)
	}
	return claim.InStore(m.Folder, bucket.Name(out, m.local))
}

// Address returns where other processes find a local file or folder of the output: at its URL in the store, or at the same path.
func (m *Mirror) Address(file string) string {
	if m == nil {
		return file
	}
	return m.Of(file, m.local)
}

// Fetch returns a local folder with the files that describe the run at an address. A folder on a disk is returned as it is. From an
// object store, the files are downloaded as Pull does.
func Fetch(ctx context.Context, address string) (local string, err error) {
	folder, err := vfs.Open(ctx, address)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, folder.Close()) }()
	store := folder.Store()
	if store == nil {
		return address, nil
	}
	m := &Mirror{Folder: store, local: store.Copies()} // Copies is the store's folder in this machine's cache.
	// The local folder is kept between calls. Old copies are deleted first, because their files may be gone from the store.
	for _, name := range append([]string{NotesName}, runFiles...) {
		if err := os.RemoveAll(filepath.Join(m.local, name)); err != nil {
			return "", err
		}
	}
	return m.local, m.Pull(ctx)
}

// copyTries is how often Copy tries at most. An active run deletes old checkpoints, so a listed file can be gone before it is copied.
const copyTries = 5

// Copy downloads all that is in a folder of an object store, except claims, to a local folder. If a listed file is gone by then, it
// deletes the whole destination and starts over, so the copy always matches one listing.
func Copy(ctx context.Context, from *bucket.Folder, destination string) error {
	var err error
	for range copyTries {
		var names []string
		if names, err = from.List(ctx, ""); err != nil {
			return err
		}
		names = slices.DeleteFunc(names, func(name string) bool { return path.Base(path.Dir(name)) == claim.Dir })
		downloads, ctx := errgroup.WithContext(ctx)
		downloads.SetLimit(4)
		for _, name := range names {
			if !filepath.IsLocal(filepath.FromSlash(name)) { // A name with .. could leave the destination.
				return errors.Join(fmt.Errorf("%s cannot be a file below a folder; delete or rename it", from.Address(name)), downloads.Wait())
			}
			downloads.Go(func() error { return from.Get(ctx, name, filepath.Join(destination, filepath.FromSlash(name))) })
		}
		if err = downloads.Wait(); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := os.RemoveAll(destination); err != nil {
			return err
		}
	}
	return err
}

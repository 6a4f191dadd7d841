package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/internal/storage/bucket"
)

// An object store has neither folders that can be renamed nor a disk to sync: there, a checkpoint exists once its
// manifest does, which is written last and deleted first. A bucket.Folder is a run's folder in a store. dir and the names of objects
// are slash-separated paths relative to it, and an address is the full name by which a user knows an object, such as s3://runs/a/b.

// Publish copies the checkpoint in localFolder, which Save has returned, to the folder dir of a store. Of this checkpoint and the older
// ones there, only the newest keep stay, and keep must be at least 1.
// Two writers cannot harm each other: what they write for a step is the same to the last bit.
func Publish(ctx context.Context, store *bucket.Folder, dir, localFolder string, keep int) error {
	manifest, err := readManifest(localFolder)
	if err != nil {
		return err
	}
	var files []string
	for file := range manifest.Files {
		files = append(files, file)
	}
	// Files lists the files of tensors. The manifest is uploaded after them.
	for _, file := range append(files, manifestName) {
		if err := store.Put(ctx, path.Join(dir, folderName(manifest.Step), file), filepath.Join(localFolder, file)); err != nil {
			return err
		}
	}
	steps, objects, err := listPublished(ctx, store, dir)
	if err != nil {
		return err
	}
	// A run that was started over may find later steps. They neither count nor are deleted.
	steps = slices.DeleteFunc(steps, func(step int64) bool { return step > manifest.Step })
	if len(steps) <= keep {
		return nil
	}
	// objects lists the manifests first, so an interrupted deletion leaves no manifest without its files. DeleteFunc only filters the
	// list, and leaves the objects that are to be deleted in the store.
	old := slices.DeleteFunc(objects, func(object string) bool {
		oldestKept := steps[keep-1]
		return stepOfObject(object) >= oldestKept
	})
	if err := store.Delete(ctx, old...); err != nil {
		return fmt.Errorf("saved, but an old checkpoint could not be deleted: %w", err)
	}
	return nil
}

// stepOfObject returns the step of the checkpoint to which an object belongs, or -1.
// For dir/step-00000100/manifest.json it is 100.
func stepOfObject(object string) int64 {
	if step, ok := StepOf(path.Base(path.Dir(object))); ok {
		return step
	}
	return -1
}

// listPublished lists the steps of the checkpoints in the folder dir of a store, newest first. It also lists their objects, manifests
// first, including the objects of incomplete checkpoints.
func listPublished(ctx context.Context, store *bucket.Folder, dir string) (steps []int64, objects []string, err error) {
	listed, err := store.List(ctx, path.Join(dir, "step-")) // List takes a prefix of names.
	for _, o := range listed {
		step := stepOfObject(o)
		if step < 0 {
			continue
		}
		if path.Base(o) == manifestName {
			steps = append(steps, step)
			objects = slices.Insert(objects, 0, o)
		} else {
			objects = append(objects, o)
		}
	}
	slices.Sort(steps)
	slices.Reverse(steps)
	return steps, objects, err
}

// Newest returns the address of the newest checkpoint in the folder dir of a store, if that checkpoint is later than step.
// Otherwise it returns "". It looks only at the names of objects.
func Newest(ctx context.Context, store *bucket.Folder, dir string, step int64) (address string, err error) {
	steps, _, err := listPublished(ctx, store, dir)
	if len(steps) > 0 && steps[0] > step {
		address = store.Address(path.Join(dir, folderName(steps[0])))
	}
	return address, err
}

// Fetch downloads a checkpoint from the folder dir of a store to the same folder below localRoot, and returns its path
// there. It takes the newest checkpoint of the steps first to last whose files have the right hashes; the path is "" if there is
// none. It also returns the damaged checkpoints of later steps that it skipped. A checkpoint that cannot be downloaded, or whose copy
// cannot be read, is an error. Of a checkpoint that Fetch does not take, only a whole copy stays, such as that of an earlier call.
func Fetch(ctx context.Context, store *bucket.Folder, dir, localRoot string, first, last int64) (folder string, skipped []Skipped, err error) {
	steps, objects, err := listPublished(ctx, store, dir)
	if err != nil {
		return "", nil, err
	}
	for _, step := range steps {
		if step < first || step > last {
			continue
		}
		name := path.Join(dir, folderName(step))
		folder := filepath.Join(localRoot, filepath.FromSlash(name))
		if err := download(ctx, store, objects, step, folder); err != nil {
			return "", skipped, errors.Join(err, removeUnlessWhole(folder))
		}
		_, err := Verify(folder) // Verify checks the files against the manifest's sizes and hashes.
		if err == nil {
			return folder, skipped, nil
		}
		if mayBeIntact(err) {
			return "", nil, errors.Join(fmt.Errorf("%s: %w", store.Address(name), err), os.RemoveAll(folder))
		}
		skipped = append(skipped, Skipped{store.Address(name), err})
		if err := os.RemoveAll(folder); err != nil {
			return "", skipped, err
		}
	}
	return "", skipped, nil
}

// download copies the objects of a step to a folder. objects is the list of listPublished, so the manifest is downloaded last.
// An object that is gone is no error, since Verify tells whether the checkpoint needs it.
func download(ctx context.Context, store *bucket.Folder, objects []string, step int64, folder string) error {
	for _, object := range slices.Backward(objects) {
		if stepOfObject(object) != step {
			continue
		}
		if err := store.Get(ctx, object, filepath.Join(folder, path.Base(object))); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// removeUnlessWhole deletes the copy of a checkpoint, unless it is whole. An index knows its model by the path of that copy.
func removeUnlessWhole(folder string) error {
	if _, err := Verify(folder); err == nil {
		return nil
	}
	return os.RemoveAll(folder)
}

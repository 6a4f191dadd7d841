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
// manifest does, which is written last and deleted first.

// Publish copies a checkpoint, whose folder Save has returned, to the folder dir of a store. Of this checkpoint and the older ones
// there, only the newest keep stay. Two writers cannot harm each other: what they write for a step is the same to the last bit.
func Publish(ctx context.Context, to *bucket.Folder, dir, folder string, keep int) error {
	m, err := readManifest(folder)
	if err != nil {
		return err
	}
	var files []string
	for file := range m.Files {
		files = append(files, file)
	}
	for _, file := range append(files, manifestName) {
		if err := to.Put(ctx, path.Join(dir, folderName(m.Step), file), filepath.Join(folder, file)); err != nil {
			return err
		}
	}
	steps, objects, err := listPublished(ctx, to, dir)
	if err != nil {
		return err
	}
	// Later steps neither count nor are deleted.
	steps = slices.DeleteFunc(steps, func(step int64) bool { return step > m.Step })
	if len(steps) <= keep {
		return nil
	}
	// objects lists the manifests first, so an interrupted deletion leaves no manifest without its files.
	old := slices.DeleteFunc(objects, func(object string) bool {
		oldestKept := steps[keep-1]
		return stepOf(object) >= oldestKept
	})
	if err := to.Delete(ctx, old...); err != nil {
		return fmt.Errorf("saved, but an old checkpoint could not be deleted: %w", err)
	}
	return nil
}

// stepOf returns the step of the checkpoint to which an object belongs, or -1. For dir/step-00000100/manifest.json it is 100.
func stepOf(object string) int64 {
	if step, ok := StepOf(path.Base(path.Dir(object))); ok {
		return step
	}
	return -1
}

// listPublished lists the steps of the checkpoints in the folder dir of a store, newest first. It also lists their objects, manifests
// first, including the objects of incomplete checkpoints.
func listPublished(ctx context.Context, in *bucket.Folder, dir string) (steps []int64, objects []string, err error) {
	listed, err := in.List(ctx, path.Join(dir, "step-"))
	for _, o := range listed {
		step := stepOf(o)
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
func Newest(ctx context.Context, in *bucket.Folder, dir string, step int64) (address string, err error) {
	steps, _, err := listPublished(ctx, in, dir)
	if len(steps) > 0 && steps[0] > step {
		address = in.Address(path.Join(dir, folderName(steps[0])))
	}
	return address, err
}

// Fetch downloads a checkpoint from the folder dir of a store to the same folder below the local folder to, and returns its path
// there. It takes the newest checkpoint of the steps first to last whose files have the right hashes; the path is "" if there is
// none. It also returns the newer checkpoints that it skipped.
func Fetch(ctx context.Context, from *bucket.Folder, dir, to string, first, last int64) (folder string, skipped []Skipped, err error) {
	// An error of the listing stays in err. It is treated with those of the first download, or returned at the end if there is none.
	steps, objects, err := listPublished(ctx, from, dir)
	for _, step := range steps {
		if step < first || step > last {
			continue
		}
		name := path.Join(dir, folderName(step))
		folder := filepath.Join(to, filepath.FromSlash(name))
		for _, object := range slices.Backward(objects) { // The manifest is downloaded last.
			if stepOf(object) == step {
				err = errors.Join(err, from.Get(ctx, object, filepath.Join(folder, path.Base(object))))
			}
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // A missing file is left to Verify.
			return "", skipped, errors.Join(err, os.RemoveAll(folder))
		}
		err = nil
		_, reason := Verify(folder)
		if reason == nil {
			return folder, skipped, nil
		}
		if errors.Is(reason, ErrNewer) { // A newer release has written the checkpoint, so it is not damaged and must not be skipped.
			return "", nil, errors.Join(fmt.Errorf("%s: %w", from.Address(name), reason), os.RemoveAll(folder))
		}
		skipped = append(skipped, Skipped{from.Address(name), reason})
		if err := os.RemoveAll(folder); err != nil {
			return "", skipped, err
		}
	}
	return "", skipped, err
}

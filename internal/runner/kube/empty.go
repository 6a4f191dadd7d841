package kube

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// EFS, and any class with the reclaim policy Retain, keeps the files of a deleted claim. The command therefore deletes them first.
// A volume that an administrator has made may hold other people's files, so only copies of inputs and fetched runs are deleted.

// inputName finds the folder of an input, or its partial copy.
var inputName = regexp.MustCompile(`^\.?(data|model|hub)(-[0-9a-f]{12,16})+$`)

// emptyClaim deletes the inputs and the stored runs on the command's own claim, which no Job mounts any more.
func (s *Submission) emptyClaim(ctx context.Context) error {
	claim, err := s.findClaim(ctx) // the same command in another terminal may have been quicker
	if err != nil || claim == nil || !claim.bound() {
		return err
	}
	// fetcher is the temporary pod that has fetched the runs, if there was any to fetch.
	if s.fetcher == nil {
		s.fetcher = s.newTemporary(ctx, s.key(), Visit{Writes: ownMount})
		if err := s.fetcher.start(ctx); err != nil {
			return err
		}
	}
	a, err := s.fetcher.Ask(ctx, Question{List: ownMount, Empty: true, Fetched: slices.Sorted(maps.Keys(s.runsOnClaim))})
	if err != nil {
		return fmt.Errorf("the files on the claim %s cannot be deleted: %w", s.claim, err)
	}
	// An older container image ignores the request, and leaves the files. The command's last lines then say so.
	s.claimKeptFiles = !a.Emptied
	return nil
}

// empty deletes the inputs and some runs below the mount of a command's own claim. Each folder is moved away first, since a repeated
// command would take half a run for one that it has not fetched, and half an input for a whole one.
func empty(mount string, runs []string) error {
	inputFolder := path.Join(mount, path.Base(ownInputs))
	runFolder := path.Join(mount, path.Base(ownRuns))
	inputs, err := entries(inputFolder)
	if err != nil {
		return err
	}
	var folders []string
	for name := range inputs {
		if inputName.MatchString(name) {
			folders = append(folders, path.Join(inputFolder, name))
		}
	}
	for _, name := range runs {
		if !fs.ValidPath(name) || name == "." {
			return fmt.Errorf("%q is no folder of a run", name)
		}
		folders = append(folders, path.Join(runFolder, name))
	}
	trash := path.Join(mount, ".metrix-deleting")
	if err := os.RemoveAll(trash); err != nil {
		return err
	}
	for _, folder := range folders {
		if err := os.Rename(folder, trash); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := os.RemoveAll(trash); err != nil {
			return err
		}
	}
	_ = os.Remove(inputFolder) // fails if the folder has other files
	_ = os.Remove(runFolder)   // likewise
	return disk.Sync(mount)
}

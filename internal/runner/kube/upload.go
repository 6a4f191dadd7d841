package kube

import (
	"context"
	"errors"
	"fmt"
	"path"
)

// key returns the key of the temporary pod that copies files. All commands with the same claim have the same key, whatever their recipes.
func (s *Submission) key() string {
	if s.claim != "" {
		return keyOf(s.claim)
	}
	return s.Caller
}

// inputFolder is where pods find the copies of local inputs.
func (s *Submission) inputFolder() string {
	if s.claim != "" {
		return ownInputs
	}
	return path.Join(s.Order.Out, ".inputs")
}

// copyIn makes the command's own claim if it needs one, and copies the inputs that the volume lacks.
func (s *Submission) copyIn(ctx context.Context) error {
	if s.claim == "" && len(s.inputs) == 0 {
		return nil
	}
	end, err := s.takeTurn(ctx, s.key())
	if err != nil {
		return err
	}
	defer end()
	created := false
	if s.claim != "" {
		created, err = s.provideClaim(ctx)
	}
	if err != nil || len(s.inputs) == 0 && s.StorageClass == "" { // a worker must be the first to mount a claim that is not bound yet
		return err
	}
	// A run may have begun on this volume, and would leave out images that were added since. So the summary names no number of images.
	if !created || !s.fetches {
		for i := range s.Runs {
			s.Runs[i].Outline.All = "all"
		}
	}
	err = s.visit(ctx, s.key(), Visit{Writes: s.inputFolder()}, func(pod *Temporary) error { return s.upload(ctx, pod) })
	if created && errors.Is(err, errUnwritable) {
		return s.discardClaim(ctx, err)
	}
	return err
}

// upload packs and copies each input that the volume lacks, through a temporary pod.
func (s *Submission) upload(ctx context.Context, pod *Temporary) error {
	if s.claim != "" {
		if err := s.checkVolume(ctx, pod); err != nil {
			return err
		}
	}
	there, err := pod.entries(ctx, s.inputFolder())
	if err != nil {
		return err
	}
	s.inputsExist = true
	for _, in := range s.inputs {
		if _, copied := there[in.name]; copied {
			continue
		}
		s.Events.Infof("Copying %s to the cluster.", in.source)
		if err := in.pack(ctx, packFolder(s.key())); err != nil {
			return err
		}
		if err := pod.put(ctx, in.files, path.Join(s.inputFolder(), in.name)); err != nil {
			return fmt.Errorf("copying %s to the cluster: %w", in.source, err)
		}
	}
	return nil
}

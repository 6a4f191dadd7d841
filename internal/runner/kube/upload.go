package kube

import (
	"context"
	"errors"
	"fmt"
	"path"
)

// This file copies the inputs, the datasets and models of this machine, to the cluster. They go to the command's own
// PersistentVolumeClaim, whose name is s.claim. If that is empty, they go below the output folder, on a volume of the user.

// key returns the key of the temporary pod that copies files. It names that pod, and the lock by which commands take turns with it.
// All commands with the same claim have the same key, whatever their recipes.
func (s *Submission) key() string {
	if s.claim != "" {
		return keyOf(s.claim)
	}
	return s.Caller // Only a repetition of this command has the same Caller.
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
	endTurn, err := s.takeTurn(ctx, s.key())
	if err != nil {
		return err
	}
	defer endTurn()
	created := false
	if s.claim != "" {
		created, err = s.provideClaim(ctx)
	}
	if err != nil {
		return err
	}
	// With nothing to copy, a pod is started only to check a volume of the storage class that the user has chosen. Otherwise a worker
	// must be the first to mount a claim that is not bound yet.
	if len(s.inputs) == 0 && s.StorageClass == "" {
		return nil
	}
	// Unless the runs go to a new claim, to be fetched from there, a run may have begun on this volume. It would leave out images that
	// were added since, so the summary says "all" without a number of images.
	if runsAreNew := created && s.fetches; !runsAreNew {
		for i := range s.Runs {
			s.Runs[i].Outline.All = "all"
		}
	}
	err = s.withTemporary(ctx, s.key(), Visit{Writes: s.inputFolder()}, func(pod *Temporary) error { return s.upload(ctx, pod) })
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

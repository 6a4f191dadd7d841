package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// apply makes the Jobs, or changes the number of their workers.
func (f *Follower) apply(ctx context.Context, manifests string, jobs []*Job) error {
	output, err := f.kubectl(ctx, manifests, "apply", "-f", "-")
	fmt.Fprint(f.Out, output)
	var refused refusal
	if !errors.As(err, &refused) {
		return err
	}
	// Kubernetes refuses to change the pods of an existing Job. immutable finds the names of the Jobs that it has refused for that reason.
	// Those may differ only by what Kueue has added, so they are scaled instead. Any other error is final.
	matches := immutable.FindAllStringSubmatch(string(refused), -1)
	if len(matches) == 0 || strings.Count(string(refused), "Error from server") > len(matches) {
		return fmt.Errorf("the Jobs could not be made: %w", withAutopilotRemedy(err))
	}
	var unscaledJobs []string
	for _, match := range matches {
		name := match[1]
		i := slices.IndexFunc(jobs, func(j *Job) bool { return j.Name == name })
		if i < 0 {
			unscaledJobs = append(unscaledJobs, name)
			continue
		}
		err := f.scale(ctx, jobs[i])
		switch {
		case patchDoesNotFit(err):
			unscaledJobs = append(unscaledJobs, name)
		case err != nil:
			return fmt.Errorf("the number of workers of the Job %s could not be set: %w", name, err)
		}
	}
	if len(unscaledJobs) == 0 {
		return nil
	}
	return otherSettings(ctx, f.Namespace, unscaledJobs)
}

// scale changes only the number of workers of a Job that was made with the same settings. Kueue adds tolerations to its pods, which
// kubectl apply would take away. If the Job has other settings, the error satisfies patchDoesNotFit.
func (f *Follower) scale(ctx context.Context, j *Job) error {
	patch := fmt.Sprintf(`[{"op": "test", "path": "/metadata/annotations/metrix.dev~1settings", "value": %q},
		{"op": "replace", "path": "/spec/parallelism", "value": %d}, {"op": "replace", "path": "/spec/completions", "value": %[2]d}]`, j.Settings(), j.Workers)
	text, err := f.kubectl(ctx, "", "patch", "job", j.Name, "--type=json", "--patch", patch)
	fmt.Fprint(f.Out, text)
	return err
}

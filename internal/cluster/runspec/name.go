package runspec

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/run"
)

// OtherName returns the name for the run with the output folder out, if name is already taken by a run with another folder. The
// result has at most 57 characters, so that it can name a Kubernetes Job.
func OtherName(name, out string) string {
	return fmt.Sprintf("%s-%.3x", strings.TrimRight(name[:min(len(name), 50)], "-"), sha256.Sum256([]byte(out)))
}

// NameFor returns the name under which the coordinators know the run with an output folder, or will: id, or its OtherName.
func NameFor(ctx context.Context, client *api.Client, id run.ID, out string) (run.ID, error) {
	other := run.ID(OtherName(string(id), out))
	_, err := client.Describe(ctx, other)
	if err == nil {
		return other, nil
	}
	var spec api.Spec
	if errors.Is(err, api.ErrUnknownRun) {
		spec, err = client.Describe(ctx, id)
	}
	switch {
	case errors.Is(err, api.ErrUnknownRun):
	case err != nil:
		return "", fmt.Errorf("asking for run %s: %w", id, err)
	case spec.Out != "" && spec.Out != out:
		return other, nil
	}
	return id, nil
}

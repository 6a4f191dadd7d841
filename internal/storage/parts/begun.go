package parts

import (
	"context"
	"slices"
	"strings"
)

// Begun reports whether the job's folder has a part of the job. It works only for a job that replaces no earlier result.
func (j Job) Begun(ctx context.Context) (bool, error) {
	f, err := Open(ctx, j.Address)
	if err != nil {
		return false, err
	}
	defer f.Close()
	names, err := f.Names(ctx)
	ending := "-" + j.hash() + j.Ext
	return slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, ending) }), err
}

package parts

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/metrixml/metrix/internal/storage/bucket"
)

// commit is the replacement of the manifest by that of a plan.
//
// A task may stop for any time between its check of the base and its write. So it leaves an intent first, by which each protocol keeps a
// late write from doing harm.
type commit struct {
	plan     plan
	manifest []byte
	// checkBase returns the version of the manifest that is to be replaced, or an ErrOvertaken.
	checkBase func(context.Context) (version string, err error)
}

// commit replaces the manifest base, which may be nil, by m. It fails with an ErrOvertaken if base is no longer current.
func (f *Folder) commit(ctx context.Context, base, m *Manifest) error {
	text, err := json.MarshalIndent(m, "", " ")
	if err != nil {
		return err
	}
	return f.protocol.commit(ctx, commit{
		plan:      m.plan(),
		manifest:  append(text, '\n'),
		checkBase: func(ctx context.Context) (string, error) { return f.versionOf(ctx, base) },
	})
}

// versionOf returns the version of the manifest's file. It fails with an ErrOvertaken if the current manifest is no longer base.
func (f *Folder) versionOf(ctx context.Context, base *Manifest) (string, error) {
	m, err := f.reread(ctx, base)
	switch {
	case err != nil:
		return "", err
	case !m.Same(base):
		return "", fmt.Errorf("%s %w", f.address, ErrOvertaken)
	case m == nil:
		return bucket.Absent, nil
	}
	return m.fileVersion, nil
}

func isIntent(name string) bool {
	e, _ := parseEntry(name)
	return e.kind == intentFile
}

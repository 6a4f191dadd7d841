package parts

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// commit replaces the manifest base, which may be nil, by m. It fails with an ErrOvertaken if base is no longer current.
//
// A task may stop for any time between its check of the base and its write. So it leaves an intent first, and then:
//
//   - On a disk, the intent is the new manifest, and the write renames it. Each task deletes all other intents before its check.
//     Of two tasks, one therefore sees the other's manifest or has lost its own.
//   - A store with conditional writes refuses the late write.
//   - Any other store takes it. Its parts are still there, because no part is deleted beside an intent (tidy.go).
func (f *Folder) commit(ctx context.Context, base, m *Manifest) error {
	text, err := json.MarshalIndent(m, "", " ")
	if err != nil {
		return err
	}
	text = append(text, '\n')
	if f.store != nil {
		return f.commitObject(ctx, base, m.plan().newIntent(), text)
	}
	const tries = 20
	for try := range tries {
		err = f.commitFile(ctx, base, m.plan().newIntent(), text)
		if !isGone(err) {
			break
		}
		if err := sleep(ctx, jittered(time.Duration(try)*firstPause, uint64(time.Now().UnixNano()))); err != nil {
			return err
		}
	}
	return err
}

func (f *Folder) commitFile(ctx context.Context, base *Manifest, intent string, text []byte) error {
	defer os.Remove(f.Address(intent)) // After the rename it is not there.
	err := f.fillFile(intent, func(file *os.File) error {
		_, err := file.Write(text)
		return err
	})
	if err != nil {
		return err
	}
	names, err := f.list(ctx)
	if err != nil {
		return err
	}
	rivals := slices.DeleteFunc(names, func(name string) bool { return name == intent || !isIntent(name) })
	if err := f.Remove(ctx, rivals...); err != nil {
		return err
	}
	if _, err := f.versionOf(ctx, base); err != nil {
		return err
	}
	if err := disk.Replace(f.Address(intent), f.Address(ManifestName)); err != nil {
		return err
	}
	_ = disk.Sync(f.address) // Some network file systems cannot sync a folder.
	return nil
}

func (f *Folder) commitObject(ctx context.Context, base *Manifest, intent string, text []byte) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // A signal would leave the intent. The client's patience bounds each request.
	if err := f.put(ctx, intent, ""); err != nil {
		return err
	}
	version, err := f.versionOf(ctx, base)
	if err == nil {
		err = f.store.WriteIf(ctx, ManifestName, text, version)
		if errors.Is(err, bucket.ErrAway) { // The write may still arrive, so the intent stays.
			return err
		}
	}
	_ = f.Remove(ctx, intent) // The cleanup names it if it stays.
	if errors.Is(err, bucket.ErrChanged) {
		return fmt.Errorf("%s %w", f.address, ErrOvertaken)
	}
	return err
}

// versionOf returns the version of the manifest's file, provided that it is still base.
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
	return m.version, nil
}

func isIntent(name string) bool {
	e, _ := parseEntry(name)
	return e.kind == intentFile
}

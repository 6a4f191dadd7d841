package parts

import (
	"context"
	"strings"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// Discard deletes files that no manifest names, and the folder if nothing else is in it.
func (f *Folder) Discard(ctx context.Context, names []string) error {
	err := f.Remove(ctx, names...)
	if len(names) > 0 {
		f.protocol.removeIfEmpty()
	}
	return err
}

// Foreign returns the name of something in the folder that no job has written, or "".
func (f *Folder) Foreign(ctx context.Context) (string, error) {
	names, err := f.Names(ctx)
	for _, name := range names {
		_, ofPlan := parseEntry(name)
		deleted := strings.HasPrefix(name, ".nfs") || strings.HasPrefix(name, ".__smb") // These files are deleted, but still open on a network file system.
		if !ofPlan && !deleted && name != ManifestName && name != onceName && !disk.Unfinished(name) {
			return name, nil
		}
	}
	return "", err
}

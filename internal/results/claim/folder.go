package claim

import (
	"context"
	"path"
	"strings"
	"time"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// Dir is the folder of the claims in an output folder. It is removed with the last claim.
const Dir = ".claims"

const (
	extension = ".json"
	maxBytes  = 1 << 20 // A larger file is no claim.
)

// Folder holds the claims of an output folder. Claims are renewed every Renewal, and expire after Expiry without a renewal.
type Folder struct {
	Renewal, Expiry time.Duration

	files vfs.Folder
	dir   string // dir is the subfolder of files that has the claims.
}

// OnDisk returns the claims of an output folder in a file system. The output folder must exist.
func OnDisk(out string) *Folder {
	return &Folder{Renewal: time.Second, Expiry: 10 * time.Second, files: sharedDisk{vfs.OnDisk(out)}, dir: Dir}
}

// InStore returns the claims of an output folder at a path below a folder of an object store. Requests cost money there, so claims are
// renewed less often.
func InStore(store *bucket.Folder, below string) *Folder {
	return &Folder{Renewal: 10 * time.Second, Expiry: 30 * time.Second, files: vfs.InBucket(store), dir: path.Join(below, Dir)}
}

// Probe checks that an output folder in an object store accepts checkpoints. The test object is put among the claims, which
// are never copied.
func (f *Folder) Probe(ctx context.Context) error {
	if store := f.files.Store(); store != nil {
		return store.Probe(ctx, f.dir+"/")
	}
	return nil
}

func (f *Folder) fileOf(claim string) string { return f.dir + "/" + claim + extension }

func (f *Folder) list(ctx context.Context) (claims []string, err error) {
	entries, err := f.files.List(ctx, f.dir)
	for _, e := range entries {
		if claim, ok := strings.CutSuffix(e.Name, extension); ok && e.Regular {
			claims = append(claims, claim)
		}
	}
	return claims, err
}

func (f *Folder) read(ctx context.Context, claim string) ([]byte, error) {
	text, _, err := f.files.ReadFile(ctx, f.fileOf(claim), maxBytes)
	return text, err
}

func (f *Folder) write(ctx context.Context, claim string, text []byte) error {
	return f.files.WriteFile(ctx, f.fileOf(claim), text)
}

func (f *Folder) remove(ctx context.Context, claim string) error {
	return f.files.Remove(ctx, f.fileOf(claim))
}

// Package pretrained finds networks that others have trained and published, and says what they are and which pixels they
// want: by a name on huggingface.co, or as files of this machine or of an object store.
//
// What a network is comes from its own files: config.json and preprocessor_config.json of Hugging Face's transformers, or
// config.json of timm. It becomes keys of a recipe (Network.Settings, Network.Recipe), so that nothing else needs to know where a
// network is from.
package pretrained

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/metrixml/metrix/internal/networks/hub"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/model"
)

// Network is a network that others have published.
type Network struct {
	Name    string // as recipes name it, with the commit if it has one
	Weights string // file on this machine
	SHA256  string // of that file

	file opener // of the others beside it

	// What look has found out.
	looked    bool
	spec      model.Spec
	positions string  // see recipe.Model
	pixels    *pixels // nil if the files do not say
	err       error
}

// opener returns the path on this machine of a file of a network; the error is an fs.ErrNotExist if it has none of that name.
type opener func(ctx context.Context, name string) (string, error)

// weightFiles are the names that weights have, the best first.
var weightFiles = []string{"model.safetensors", "pytorch_model.bin"}

// Find returns the network that text stands for: a name such as facebook/dinov2-small or facebook/dinov2-small@REVISION, a
// file of weights, or a folder as `hf download` makes it. The last two can be in an object store. It returns nil if text
// is something else, such as a folder of metrix. progress may be nil.
func Find(ctx context.Context, text string, progress hub.Progress) (n *Network, err error) {
	n = &Network{Name: text, positions: "antialiased"}
	wanted := weightFiles
	info, err := os.Stat(text)
	switch name, named := hub.Parse(text); {
	case bucket.Is(text):
		folder := text
		if weightsOf(text) {
			folder, wanted = text[:len(text)-len(path.Base(text))-1], []string{path.Base(text)}
		}
		store, err := bucket.Open(ctx, folder)
		if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, store.Close()) }()
		n.file = store.Keep
	case err == nil && !info.IsDir():
		n.file, wanted = local(filepath.Dir(text)), []string{filepath.Base(text)}
	case err == nil:
		n.file = local(text)
	case named && !weightsOf(text) && (name.Revision != "" || !isFolder(filepath.Dir(text))): // otherwise what is missing is meant
		client := hub.New(name, progress)
		n.file = client.File
		if _, err := client.File(ctx, "config.json"); errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("%s does not exist, or has no config.json that says what it is; check the name, or give a folder with its weights", name)
		} else if err != nil {
			return nil, err
		}
		n.Name = client.Name().String()
		if err := n.look(ctx); err != nil { // before the weights, which are large
			return nil, err
		}
	case named && !weightsOf(text):
		return nil, fmt.Errorf("%s is missing (%[1]s@main would be the network of that name on huggingface.co): %w", text, fs.ErrNotExist)
	default:
		return nil, fmt.Errorf("%s is missing: %w", text, fs.ErrNotExist)
	}
	if _, err := n.file(ctx, "manifest.json"); err == nil && len(wanted) > 1 { // a checkpoint of metrix
		return nil, nil
	}
	for _, name := range wanted {
		if n.Weights, err = n.file(ctx, name); !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if _, other := n.file(ctx, "config.json"); other != nil {
			return nil, nil
		}
		return nil, fmt.Errorf("%s has no file model.safetensors, in which metrix expects the weights", text)
	case err != nil:
		return nil, err
	}
	if bucket.Is(text) {
		_ = n.look(ctx) // while the store is open; Settings returns the error
	}
	n.SHA256, err = hash(n.Weights)
	return n, err
}

// Shared reports whether other machines find what a recipe names, too.
func Shared(text string) bool {
	_, err := os.Stat(text)
	_, named := hub.Parse(text)
	return text == "" || bucket.Is(text) || named && err != nil && !weightsOf(text)
}

func weightsOf(name string) bool {
	switch path.Ext(name) {
	case ".safetensors", ".bin", ".pth", ".pt":
		return true
	}
	return false
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

func local(folder string) opener {
	return func(_ context.Context, name string) (string, error) {
		path := filepath.Join(folder, name)
		_, err := os.Stat(path)
		return path, err
	}
}

func hash(path string) (string, error) {
	f, _, err := disk.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close() //nolint:errcheck // nothing was written
	sum := sha256.New()
	_, err = io.Copy(sum, f)
	return hex.EncodeToString(sum.Sum(nil)), err
}

// Check says so if the weights are not those with the hash that a recipe names.
func (n *Network) Check(sha256 string) error {
	if sha256 != "" && sha256 != n.SHA256 {
		return fmt.Errorf("the weights in %s are not those with which the run began (SHA-256 %.12s instead of %.12s); give the same file, or begin a new run", n.Name, n.SHA256, sha256)
	}
	return nil
}

// read returns the contents of a small file, or nothing if there is none.
func (n *Network) read(ctx context.Context, name string) ([]byte, error) {
	path, err := n.file(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	f, size, err := disk.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // nothing was written
	if size > 16<<20 {
		return nil, fmt.Errorf("%s of %s has %d bytes; it cannot be what it says", name, n.Name, size)
	}
	return io.ReadAll(f)
}

// short is the name without folders, commit and ending, for a run.
func (n *Network) short() string {
	name, _, _ := strings.Cut(path.Base(filepath.ToSlash(n.Name)), "@")
	if weightsOf(name) {
		name = strings.TrimSuffix(name, path.Ext(name))
	}
	name = strings.Map(func(c rune) rune {
		if c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '_' {
			return c
		}
		return '-'
	}, name)
	return name[:min(len(name), 64)]
}

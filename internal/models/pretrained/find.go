// Package pretrained finds networks that others have trained and published, and says what they are and which pixels they
// want: by a name on huggingface.co, or as files of this machine or of an object store.
//
// What a network is comes from its own files: those of Hugging Face's transformers, of timm or of OpenCLIP. Every field of them
// that affects the embedding is honoured or refused by name, and what they do not say is guessed with a note. It becomes keys of a
// recipe (Network.Describe, Network.Recipe), so that nothing else needs to know where a network is from.
package pretrained

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/metrixml/metrix/internal/models/hub"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// Network is a network that others have published.
type Network struct {
	Name   string // as recipes name it, with the commit if it has one
	SHA256 string // of the weights; known at the latest when Recipe has succeeded

	file     opener
	client   *hub.Client // nil for files
	single   string      // the file of weights, if the user has named one
	shards   []string    // the weights on this machine
	skipped  error       // why a better file of weights, if there is one, was not taken
	progress hub.Progress

	// What look has found out.
	looked    bool
	err       error
	export    *Export // nil unless metrix has exported it
	hasHead   bool    // its weights have an embedding layer, and nothing describes them
	originals string  // the path of its OriginalsFile
	description
}

// opener returns the path on this machine of a file of a network; the error is an fs.ErrNotExist if it has none of that name.
type opener func(ctx context.Context, name string) (string, error)

// unavailable reports whether a file cannot be had although it may exist, while others of the network may be at hand. An object
// store refuses a missing object to those who may not list it.
func unavailable(err error) bool {
	return errors.Is(err, hub.ErrNotCached) || errors.Is(err, bucket.ErrRefused)
}

// Find returns the network that text stands for: a name as hub.Parse takes it, such as facebook/dinov2-small, a file of weights,
// or a folder as `hf download` makes it. The last two can be in an object store. It returns nil if text is something else, such as
// a folder of metrix. progress may be nil.
func Find(ctx context.Context, text string, progress hub.Progress) (n *Network, err error) {
	n = &Network{Name: text, progress: progress}
	info, err := os.Stat(text)
	switch name, named := hub.Parse(text); {
	case err == nil && !info.IsDir():
		n.file, n.single = local(filepath.Dir(text)), filepath.Base(text)
	case err == nil:
		n.file = local(text)
	case named && !weightsOf(text) && (text != name.Repo || !isFolder(filepath.Dir(text))): // otherwise what is missing is meant
		return n, n.open(ctx, name)
	case bucket.Is(text):
		folder := text
		if weightsOf(text) {
			folder, n.single = text[:len(text)-len(path.Base(text))-1], path.Base(text)
		}
		store, err := bucket.Open(ctx, folder)
		if err != nil && strings.HasPrefix(text, "http") {
			return nil, fmt.Errorf("%w; %s", err, nameForm)
		}
		if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, store.Close()) }()
		n.file = store.Keep
	default:
		return nil, missing(text)
	}
	if n.single == "" && n.has(ctx, "manifest.json") { // a checkpoint of metrix
		return nil, nil
	}
	switch err := n.fetch(ctx); {
	case errors.Is(err, errNoWeights) && n.single != "":
		return nil, missing(text)
	case errors.Is(err, errNoWeights) && !n.has(ctx, "config.json") && !n.has(ctx, "open_clip_config.json"):
		return nil, cacheFolder(text)
	case err != nil:
		return nil, err
	}
	if bucket.Is(text) {
		_ = n.look(ctx) // while the store is open; Describe returns the error
	}
	return n, nil
}

// open gets a network by its name. The weights are large, so those of a model that is refused are fetched only if somebody insists.
func (n *Network) open(ctx context.Context, name hub.Name) error {
	n.client = hub.New(name, n.progress)
	n.Name, n.file = name.String(), n.client.File
	if err := n.look(ctx); err != nil {
		return err
	}
	n.Name = n.client.Name().String()
	if n.badModel != nil || n.badPixels != nil {
		return nil
	}
	return n.fetch(ctx)
}

const nameForm = "a pretrained model on huggingface.co is named OWNER/NAME, such as facebook/dinov2-small"

// missing says that text names nothing, and what may have been meant.
func missing(text string) error {
	switch _, named := hub.Parse(text); {
	case weightsOf(text):
	case named:
		return fmt.Errorf("%s is missing (%[1]s@main would be the model of that name on huggingface.co): %w", text, fs.ErrNotExist)
	case filepath.Base(text) == text:
		return fmt.Errorf("%s is missing (%s): %w", text, nameForm, fs.ErrNotExist)
	}
	return fmt.Errorf("%s is missing: %w", text, fs.ErrNotExist)
}

// cacheFolder is an error if a folder without weights is that of a model in Hugging Face's cache.
func cacheFolder(text string) error {
	if repo, ok := strings.CutPrefix(filepath.Base(text), "models--"); ok && isFolder(filepath.Join(text, "snapshots")) {
		return fmt.Errorf("%s is a folder of Hugging Face's cache; give the name %s, or a folder in its snapshots", text, strings.Replace(repo, "--", "/", 1))
	}
	return nil
}

func (n *Network) has(ctx context.Context, name string) bool {
	_, err := n.file(ctx, name)
	return err == nil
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
	return strings.HasSuffix(name, indexEnding)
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

// read returns the contents of a small file, or nothing if there is none.
func (n *Network) read(ctx context.Context, open opener, name string) ([]byte, error) {
	path, err := open(ctx, name)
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
	if name = strings.TrimSuffix(name, indexEnding); weightsOf(name) {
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

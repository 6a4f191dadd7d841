// Package pretrained finds pretrained models, by a name on huggingface.co or as files on this machine or in an object store.
// It works out their architecture and their image preprocessing, which the code calls "pixels".
//
// Both come from a model's own configuration files, in the formats of Hugging Face's transformers, timm or OpenCLIP. Every
// field that affects the embedding is honoured or refused by name, and what the files do not say is guessed with a note. The
// result becomes keys of a recipe (Network.Describe, Network.Recipe), so that no other code needs to know where a model is from.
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

// Network is a pretrained model, or a model that metrix has exported.
type Network struct {
	Name   string // the model's name in recipes, with the commit if it has one
	SHA256 string // hash of the weights; known at the latest when Recipe has succeeded

	openFile  opener       // opens the model's files, wherever they are
	client    *hub.Client  // nil unless the model is on the Hub
	namedFile string       // the file of weights, if the user has named one
	shards    []string     // local paths of the weights files, of which a large model has several; set by fetch
	hashed    []hashedFile // the weights files and an export's originals, as they were when hashed
	fetchErr  error        // why a better file of weights, if there is one, was not taken
	progress  hub.Progress // reports downloads; may be nil

	// loadConfig sets the following fields.
	configLoaded bool
	err          error   // the error of loadConfig
	export       *Export // nil unless metrix has exported the model
	hasHead      bool    // the weights have an embedding layer, and no configuration describes them
	originals    string  // local path of the export's OriginalsFile, which has the tensors from before their conversion for timm
	description          // the architecture and the preprocessing, or why metrix refuses them (modelRefusal, pixelsRefusal)
}

// opener returns the local path of one of a model's files. The error is an fs.ErrNotExist if there is no file of that name.
type opener func(ctx context.Context, name string) (string, error)

// unavailable reports whether err means that a file cannot be fetched but may exist. The model's other files may still be
// available. An object store answers with a refusal for a missing object if the caller may not list the bucket.
func unavailable(err error) bool {
	return errors.Is(err, hub.ErrNotCached) || errors.Is(err, bucket.ErrRefused)
}

// Find returns the network that text stands for: a name as hub.Parse takes it, such as facebook/dinov2-small, a file of weights,
// or a folder as `hf download` makes it. The last two can be in an object store. It returns nil if text is something else, such as
// a folder of metrix. progress may be nil.
func Find(ctx context.Context, text string, progress hub.Progress) (n *Network, err error) {
	n = &Network{Name: text, progress: progress}
	info, statErr := os.Stat(text)
	isLocal := statErr == nil
	hubName, isHubName := parseHubName(text)
	// A path that exists on this machine takes precedence over a name on the Hub.
	switch {
	case isLocal && !info.IsDir():
		n.openFile = local(filepath.Dir(text))
		n.namedFile = filepath.Base(text)
	case isLocal:
		n.openFile = local(text)
	case isHubName:
		return n, n.openOnHub(ctx, hubName)
	case bucket.Is(text):
		folder := text
		if isWeightsFile(text) {
			n.namedFile = path.Base(text)
			folder = strings.TrimSuffix(text, "/"+n.namedFile)
		}
		var store *bucket.Folder
		store, err = bucket.Open(ctx, folder)
		if err != nil && strings.HasPrefix(text, "http") { // The user may have given the address of a model's web page.
			return nil, fmt.Errorf("%w; %s", err, nameForm)
		}
		if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, store.Close()) }()
		n.openFile = store.Keep // Keep gives the path of an object's local copy.
	default:
		return nil, missing(text)
	}
	if n.namedFile == "" && n.has(ctx, "manifest.json") { // a checkpoint of metrix
		return nil, nil
	}
	// fetch brings the weights to this machine.
	switch err := n.fetch(ctx); {
	case errors.Is(err, errNoWeights) && n.namedFile != "":
		return nil, missing(text)
	// A folder with neither weights nor a configuration is no pretrained model. cacheFolderError is then nil, unless it has advice.
	case errors.Is(err, errNoWeights) && !n.has(ctx, "config.json") && !n.has(ctx, "open_clip_config.json"):
		return nil, cacheFolderError(text)
	case err != nil:
		return nil, err
	}
	if bucket.Is(text) {
		_ = n.loadConfig(ctx) // while the store is open; Describe returns the error
	}
	return n, nil
}

// parseHubName returns the name on the Hub that text stands for. ok is false if text looks like a missing path instead: a file of
// weights, or a plain OWNER/NAME where OWNER is a local folder.
func parseHubName(text string) (name hub.Name, ok bool) {
	name, ok = hub.Parse(text)
	if !ok || isWeightsFile(text) {
		return name, false
	}
	isPlain := text == name.Repo // It has no revision, for example.
	looksLikePath := isPlain && isFolder(filepath.Dir(text))
	return name, !looksLikePath
}

// openOnHub gets a model from the Hub. Weights are large, so for a model whose configuration is refused they are fetched only on demand.
// Such a refusal is no error here.
func (n *Network) openOnHub(ctx context.Context, name hub.Name) error {
	n.client = hub.New(name, n.progress)
	n.Name, n.openFile = name.String(), n.client.File
	if err := n.loadConfig(ctx); err != nil {
		return err
	}
	n.Name = n.client.Name().String() // The client has learnt the commit from the first file.
	if n.modelRefusal != nil || n.pixelsRefusal != nil {
		return nil
	}
	return n.fetch(ctx)
}

// nameForm is the advice for a text that may have been meant as a name on the Hub.
const nameForm = "a pretrained model on huggingface.co is named OWNER/NAME, such as facebook/dinov2-small"

// missing says that text names nothing, and what may have been meant.
func missing(text string) error {
	_, couldBeHubName := hub.Parse(text)
	isSingleWord := filepath.Base(text) == text
	if !isWeightsFile(text) { // A file of weights cannot have been meant as a name on the Hub.
		if couldBeHubName {
			return fmt.Errorf("%s is missing (%[1]s@main would be the model of that name on huggingface.co): %w", text, fs.ErrNotExist)
		}
		if isSingleWord {
			return fmt.Errorf("%s is missing (%s): %w", text, nameForm, fs.ErrNotExist)
		}
	}
	return fmt.Errorf("%s is missing: %w", text, fs.ErrNotExist)
}

// cacheFolderError returns an error if text, a folder without weights, is a model's folder in Hugging Face's cache.
func cacheFolderError(text string) error {
	if repo, ok := strings.CutPrefix(filepath.Base(text), "models--"); ok && isFolder(filepath.Join(text, "snapshots")) {
		return fmt.Errorf("%s is a folder of Hugging Face's cache; give the name %s, or a folder in its snapshots", text, strings.Replace(repo, "--", "/", 1))
	}
	return nil
}

// has reports whether the model has a file of that name. It downloads the file if that is remote, and any error counts as no.
func (n *Network) has(ctx context.Context, name string) bool {
	_, err := n.openFile(ctx, name)
	return err == nil
}

// Shared reports whether other machines can find the model that text names, too: on the Hub or in an object store.
// It is also true for an empty text.
func Shared(text string) bool {
	_, err := os.Stat(text)
	isLocal := err == nil
	_, couldBeHubName := hub.Parse(text)
	isOnHub := couldBeHubName && !isLocal && !isWeightsFile(text)
	return text == "" || bucket.Is(text) || isOnHub
}

func isWeightsFile(name string) bool {
	switch path.Ext(name) {
	case ".safetensors", ".bin", ".pth", ".pt":
		return true
	}
	return strings.HasSuffix(name, indexEnding) // an index, which lists the files of a model in several shards
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// local returns the opener of a folder on this machine.
func local(folder string) opener {
	return func(_ context.Context, name string) (string, error) {
		path := filepath.Join(folder, name)
		_, err := os.Stat(path)
		return path, err
	}
}

// maxConfigBytes limits a file that read loads into memory.
const maxConfigBytes = 16 << 20

// read returns the contents of a small file, or nil if the file does not exist.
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
	if size > maxConfigBytes {
		return nil, fmt.Errorf("%s of %s has %d bytes; it cannot be what it says", name, n.Name, size)
	}
	return io.ReadAll(f)
}

// shortName returns the model's name without folders, commit and extension, for use as the name of a run. Characters other than ASCII
// letters, digits and underscores become hyphens, and the result has at most 64 characters.
func (n *Network) shortName() string {
	name, _, _ := strings.Cut(path.Base(filepath.ToSlash(n.Name)), "@")
	name = strings.TrimSuffix(name, indexEnding) // model.safetensors.index.json becomes model.safetensors.
	if isWeightsFile(name) {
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

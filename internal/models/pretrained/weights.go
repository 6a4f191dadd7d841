package pretrained

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// This file fetches and reads the weights of a Network (find.go). The weights are in one file, or divided among several, the shards.
// Network.openFile returns the local path of any of the model's files.

// weightFiles lists the possible names of the weights file, the best first. Recipes hold the hash of the file that is taken,
// so new names must go last.
var weightFiles = []string{
	"model.safetensors", "pytorch_model.bin", "model.safetensors" + indexEnding, "pytorch_model.bin" + indexEnding,
	"open_clip_model.safetensors", "open_clip_pytorch_model.bin",
}

// indexEnding is the suffix of an index file, which says in which shard each tensor is.
const indexEnding = ".index.json"

// errNoWeights says that none of the files that weights can be in exists.
var errNoWeights = errors.New("has no file model.safetensors, or another one in which metrix expects the weights (see 'metrix help docs/guides/models.md')")

// fetch brings the weights to this machine, once. It sets n.shards to their local paths, even for a single file, and n.SHA256 to their hash.
func (n *Network) fetch(ctx context.Context) error {
	if n.SHA256 != "" {
		return nil
	}
	paths, err := n.findWeights(ctx)
	if err != nil {
		return err
	}
	sum, err := n.hashShards(paths)
	if err != nil {
		return err
	}
	n.shards = paths
	n.SHA256 = sum
	return nil
}

// findWeights returns the local paths of the best weights that are available: one file, or its shards.
func (n *Network) findWeights(ctx context.Context) ([]string, error) {
	wanted := weightFiles
	if n.namedFile != "" { // The user has named a file of weights, and not a folder or a model.
		wanted = []string{n.namedFile}
	}
	for _, name := range wanted {
		path, err := n.openFile(ctx, name)
		switch {
		case unavailable(err):
			// A file that may exist but cannot be fetched, as when offline, is skipped. Its error is reported later if no other file
			// is found, or if that file has the wrong hash.
			n.fetchErr = cmp.Or(n.fetchErr, err)
		case errors.Is(err, fs.ErrNotExist):
			continue
		case err != nil:
			return nil, err
		case strings.HasSuffix(name, indexEnding):
			return n.findShards(ctx, name)
		default:
			return []string{path}, nil
		}
	}
	return nil, cmp.Or(n.fetchErr, fmt.Errorf("%s %w", n.Name, errNoWeights))
}

// findShards returns the local paths of the shards that an index file lists.
func (n *Network) findShards(ctx context.Context, indexName string) (paths []string, err error) {
	text, err := n.read(ctx, n.openFile, indexName)
	if err != nil {
		return nil, err
	}
	names, err := shardNames(text)
	if err != nil {
		return nil, fmt.Errorf("%s of %s cannot be read: %w", indexName, n.Name, err)
	}
	for _, name := range names {
		path, err := n.openFile(ctx, name)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("%s lacks the shard %s, which %s lists; download the model again", n.Name, name, indexName)
		}
		if err != nil {
			return nil, err
		}
		paths = append(paths, path)
	}
	return paths, nil
}

// plainFileName matches a plain file name, so that an index cannot lead out of the model's folder.
var plainFileName = regexp.MustCompile(`^\w[\w.-]*$`)

// shardNames returns the files that an index lists, sorted. An index looks like this:
//
//	{"weight_map": {"layer.0.weight": "model-00001-of-00002.safetensors", "layer.1.weight": "model-00002-of-00002.safetensors"}}
func shardNames(text []byte) ([]string, error) {
	var index struct {
		Shards map[string]string `json:"weight_map"`
	}
	if err := json.Unmarshal(text, &index); err != nil {
		return nil, err
	}
	names := slices.Compact(slices.Sorted(maps.Values(index.Shards)))
	if len(names) == 0 {
		return nil, errors.New("it has no weight_map")
	}
	for _, name := range names {
		if !plainFileName.MatchString(name) {
			return nil, fmt.Errorf("the shard %.80q is no file beside it", name)
		}
	}
	return names, nil
}

// Tensors reads the weights. If wantSHA256 is not empty, the weights must have that hash.
func (n *Network) Tensors(ctx context.Context, wantSHA256 string) ([]checkpoint.Tensor, error) {
	if err := n.fetch(ctx); err != nil {
		return nil, err
	}
	if wantSHA256 != "" && wantSHA256 != n.SHA256 {
		if n.fetchErr != nil { // The right file may be the one that could not be fetched.
			return nil, n.fetchErr
		}
		return nil, fmt.Errorf(
			"the weights in %s are not those with which the run began (SHA-256 %.12s instead of %.12s); give the same file, or begin a new run",
			n.Name, n.SHA256, wantSHA256)
	}
	tensors, err := loadShards(n.shards)
	if err != nil {
		return nil, err
	}
	export, err := n.exportOfWeights(ctx)
	if err != nil {
		return nil, err
	}
	if export == nil {
		return tensors, nil
	}
	// An export converts some tensors for other programs, so they must be converted back.
	return n.restore(export, tensors)
}

// loadShards returns the tensors of all files. It fails if two files have a tensor of the same name.
func loadShards(paths []string) ([]checkpoint.Tensor, error) {
	var all []checkpoint.Tensor
	shardOfTensor := map[string]string{}
	for _, path := range paths {
		tensors, err := weights.Load(path)
		if err != nil {
			return nil, err
		}
		for _, t := range tensors {
			if other := shardOfTensor[t.Name]; other != "" && other != path {
				return nil, fmt.Errorf("the tensor %.80q is in both %s and %s; save the model again", t.Name, other, path)
			}
			shardOfTensor[t.Name] = path
		}
		all = append(all, tensors...)
	}
	return all, nil
}

// exportOfWeights returns the description that 'metrix export' stored with the fetched weights, or nil if they are not an export.
func (n *Network) exportOfWeights(ctx context.Context) (*Export, error) {
	// loadConfig sets n.export. Its error matters only for an export, since other weights can be read without a configuration.
	err := n.loadConfig(ctx)
	if n.export != nil {
		return n.export, err
	}
	// The file may still be an export: a config.json beside it keeps loadConfig from using the description in the file.
	return n.exportIn(n.shards[0])
}

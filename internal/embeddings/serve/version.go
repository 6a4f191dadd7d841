package serve

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"strings"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/parts"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// version is a string that changes when a model or an index is replaced, and is found without reading its contents. It is empty
// if there is no such file, as for a pretrained model that is given by its name.
type version string

// fileVersion is versionOf for a file on a disk whose metadata is known.
func fileVersion(info fs.FileInfo) version { return version(disk.Stamp(info)) }

// fileExtensions are the extensions of indexes and of models that are a single file.
var fileExtensions = []string{".npy", ".parquet", ".safetensors", ".pt", ".pth", ".bin"}

// versionOf returns the version of a file, of an index in parts or of a model's folder, on a disk or in a bucket.
func versionOf(ctx context.Context, address string) (v version, err error) {
	address = strings.TrimSuffix(address, "/")
	if vfs.IsFile(address, fileExtensions...) {
		v, err = versionOfFile(ctx, address)
	} else {
		v, err = versionOfFolder(ctx, address)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return v, err
}

// versionOfFile returns the version of a file. In a bucket, a .parquet address that is no object may be an index in parts.
func versionOfFile(ctx context.Context, address string) (version, error) {
	parent, name, err := vfs.OpenParent(ctx, address)
	if err != nil {
		return "", err
	}
	defer parent.Close()
	stamp, err := parent.Stamp(ctx, name)
	if errors.Is(err, fs.ErrNotExist) && path.Ext(name) == vectors.PartExtension {
		stamp, err = parent.Stamp(ctx, name+"/"+parts.ManifestName)
	}
	return version(stamp), err
}

// versionOfFolder returns the version of an index in parts, or of a model's folder.
func versionOfFolder(ctx context.Context, address string) (version, error) {
	folder, err := vfs.Open(ctx, address)
	if err != nil {
		return "", err
	}
	defer folder.Close()
	glob, err := folder.Globber(ctx)
	if err != nil {
		return "", err
	}
	versionOfName := func(name string) (version, error) {
		stamp, err := folder.Stamp(ctx, name)
		return version(stamp), err
	}
	// Of an index in parts, only the manifest counts, since the parts of the next index are written beside it.
	if len(glob(parts.ManifestName)) > 0 {
		return versionOfName(parts.ManifestName)
	}
	return folderVersion(glob, versionOfName)
}

// folderVersion joins the versions of the files that identify a model. For a run, these are the JSON files of the checkpoints among
// which rundir.FindCheckpoint chooses: a manifest has the hashes of the weights, and an amendment the threshold. For an export,
// they are all its files.
func folderVersion(glob func(pattern string) []string, versionOfName func(name string) (version, error)) (version, error) {
	// The first of these patterns that finds a manifest says where the checkpoints are.
	checkpointFolders := []string{
		"",                                   // the folder itself
		"*",                                  // its subfolders
		rundir.Best(rundir.Refit("")) + "/*", // the best checkpoints of the run's refit
		rundir.Best("") + "/*",               // the run's own best checkpoints
		rundir.Checkpoints("") + "/*",        // its other checkpoints
	}
	pattern := "*" // Without any manifest, the folder is an export.
	for _, folder := range checkpointFolders {
		if len(glob(path.Join(folder, "manifest.json"))) > 0 {
			pattern = path.Join(folder, "*.json")
			break
		}
	}
	var all version
	for _, name := range glob(pattern) {
		v, err := versionOfName(name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // The file may have been deleted just now.
			return "", err
		}
		all += version(name+" ") + v
	}
	return all, nil
}

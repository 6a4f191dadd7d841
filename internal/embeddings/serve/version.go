package serve

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/parts"
)

// version is a string that changes when a model or an index is replaced, and is found without reading its contents. It is empty
// if there is no such file, as for a pretrained model that is given by its name.
type version string

func fileVersion(info fs.FileInfo) version {
	var inode uint64
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		inode = stat.Ino
	}
	return version(fmt.Sprintln(inode, info.Size(), info.ModTime().UnixNano()))
}

// versionOf returns the version of a file, of an index in parts or of a model's folder, on a disk or in a bucket.
func versionOf(ctx context.Context, address string) (v version, err error) {
	if bucket.Is(address) {
		v, err = objectVersion(ctx, strings.TrimSuffix(address, "/"))
	} else {
		v, err = localVersion(address)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return v, err
}

func localVersion(name string) (version, error) {
	info, err := os.Stat(disk.Fresh(name))
	if err != nil {
		return "", err
	}
	if !info.IsDir() {
		return fileVersion(info), nil
	}
	if manifest, err := os.Stat(disk.Fresh(filepath.Join(name, parts.ManifestName))); err == nil { // the parts of the next index do not count
		return fileVersion(manifest), nil
	}
	glob := func(pattern string) []string {
		names, _ := fs.Glob(os.DirFS(name), pattern) // the pattern is valid
		return names
	}
	return folderVersion(glob, func(file string) (version, error) {
		info, err := os.Stat(filepath.Join(name, file))
		if err != nil || info.IsDir() {
			return "", err
		}
		return fileVersion(info), nil
	})
}

// fileExtensions are the extensions of indexes and of models that are a single file.
var fileExtensions = []string{".npy", ".parquet", ".safetensors", ".pt", ".pth", ".bin"}

// objectVersion is versionOf for a bucket, which cannot tell a file from a folder, so the extension decides. A .parquet address
// that is no object is an index in parts, whose manifest gives the version.
func objectVersion(ctx context.Context, address string) (_ version, err error) {
	folder, file := address, ""
	if slices.Contains(fileExtensions, path.Ext(address)) {
		file = path.Base(address)
		folder = strings.TrimSuffix(address, "/"+file)
	}
	store, err := bucket.Open(ctx, folder)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	look := func(name string) (version, error) {
		o, err := store.Look(ctx, name)
		return version(o.Version), err
	}
	if file != "" {
		v, err := look(file)
		if errors.Is(err, fs.ErrNotExist) && path.Ext(file) == vectors.PartExtension {
			return look(file + "/" + parts.ManifestName)
		}
		return v, err
	}
	all, err := store.List(ctx, "")
	if err != nil {
		return "", err
	}
	return folderVersion(func(pattern string) []string {
		return slices.DeleteFunc(slices.Clone(all), func(name string) bool {
			matches, _ := path.Match(pattern, name) // the pattern is valid
			return !matches
		})
	}, look)
}

// folderVersion joins the versions of the files that identify a model. For a run, these are the JSON files of the checkpoints among
// which rundir.FindCheckpoint chooses: a manifest has the hashes of the weights, and an amendment the threshold. For an export,
// they are all its files.
func folderVersion(glob func(pattern string) []string, look func(name string) (version, error)) (version, error) {
	pattern := "*"
	// The first of these folders that has a manifest holds the checkpoints: the folder itself, its subfolders, the best checkpoints of
	// the run's refit, the run's own best checkpoints, and its other checkpoints.
	for _, folder := range []string{"", "*", rundir.Best(rundir.Refit("")) + "/*", rundir.Best("") + "/*", rundir.Checkpoints("") + "/*"} {
		if len(glob(path.Join(folder, "manifest.json"))) > 0 {
			pattern = path.Join(folder, "*.json")
			break
		}
	}
	var all version
	for _, name := range glob(pattern) {
		v, err := look(name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // The file may have been deleted just now.
			return "", err
		}
		all += version(name+" ") + v
	}
	return all, nil
}

package kube

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"sigs.k8s.io/yaml"

	"github.com/metrixml/metrix/internal/job"
)

// Order is what metrix job is asked to train. It can be sent to a pod as JSON.
type Order struct {
	Paths, Set, Grid     []string
	Data, From, Out      string
	Workers, Seeds, GPUs int

	Dir   string            // the working directory of the command
	Files map[string][]byte // the recipe files, by their absolute paths
}

// ReadFiles reads the recipe files and those that they extend. Plan says what is wrong with them.
func (o *Order) ReadFiles() (err error) {
	o.Files = map[string][]byte{}
	o.Dir, err = os.Getwd()
	for _, path := range o.Paths {
		for dir := o.Dir; path != ""; {
			if !filepath.IsAbs(path) {
				path = filepath.Join(dir, path)
			}
			if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > maxFile || o.Files[path] != nil || job.IsImages(path) {
				break
			}
			var keys struct{ Extends string }
			o.Files[path], _ = os.ReadFile(path)
			_ = yaml.Unmarshal(o.Files[path], &keys)
			dir, path = filepath.Dir(path), keys.Extends
		}
	}
	return err
}

// Unpack writes the recipe files below root, and changes into the working directory there.
func (o *Order) Unpack(root string) (err error) {
	for path, text := range o.Files {
		path = filepath.Join(root, filepath.Clean("/"+path))
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o777), os.WriteFile(path, text, 0o666))
	}
	for i, path := range o.Paths {
		if o.Files[path] != nil {
			o.Paths[i] = filepath.Join(root, path)
		}
	}
	dir := filepath.Join(root, o.Dir)
	return errors.Join(err, os.MkdirAll(dir, 0o777), os.Chdir(dir))
}

// ReadsSmallStore reports whether a flag or a recipe file names something to read in the small object store.
func (o *Order) ReadsSmallStore() bool {
	text := fmt.Append(nil, o.Paths, o.Set, o.Grid, o.Data+"/", o.From+"/")
	for _, file := range o.Files {
		values, _ := yaml.YAMLToJSON(file) // without comments
		text = append(text, values...)
	}
	return bytes.Contains(text, []byte(SmallStore))
}

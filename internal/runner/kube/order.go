package kube

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/runner/sweep"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// Order is what metrix job is asked to train. It can be sent to a pod as JSON. ReadFiles first puts the local files into it, and
// in the pod, Unpack lays them out again below a root folder, so that relative paths mean the same there.
type Order struct {
	// Paths has the arguments, which name recipes or images. Set and Grid have the values of --set and --grid.
	Paths, Set, Grid     []string
	Data, From, Out      string
	Workers, Seeds, GPUs int
	CPU                  string // cores of a worker, for the estimates; empty if no flag gives them
	Transport            string // the workers' transport, for the estimates; empty for the default

	Dir   string            // the working directory of the command
	Files map[string][]byte // the recipe files, and the records of runs that are on this machine, by their absolute paths

	Begun         Recipes // stored recipes of the runs that are known to have begun
	ReachesBucket bool    // this process should try to read an Out in an object store, even if no input is there
}

// ReadFiles reads the recipe files, and the files that they extend, into Files. It leaves errors in the recipes to Plan.
func (o *Order) ReadFiles() (err error) {
	o.Files = map[string][]byte{}
	o.Dir, err = os.Getwd()
	for _, path := range o.Paths {
		o.readChain(path)
	}
	return err
}

// readChain reads a recipe file, then the one that it extends, and so on. It ends at a file that was read already, and at anything
// that is no recipe file, such as a built-in recipe or images.
func (o *Order) readChain(path string) {
	dir := o.Dir // An extended file's path is relative to the file that names it.
	for path != "" {
		if !filepath.IsAbs(path) {
			path = filepath.Join(dir, path)
		}
		info, err := os.Stat(path)
		isSmallFile := err == nil && info.Mode().IsRegular() && info.Size() <= maxFile
		if !isSmallFile || o.Files[path] != nil || job.IsImages(path) {
			return
		}
		var keys struct{ Extends string }
		o.Files[path], _ = os.ReadFile(path)
		_ = yaml.Unmarshal(o.Files[path], &keys)
		dir = filepath.Dir(path)
		path = keys.Extends
	}
}

// Sweeps reports whether the runs are those of metrix sweep.
func (o *Order) Sweeps() bool {
	return o.Seeds > 0 || len(o.Grid) > 0 || sweep.HasTable(o.Paths, o.Data)
}

// folder is the address of a folder in Out.
func (o *Order) folder(name string) string { return strings.TrimSuffix(o.Out, "/") + "/" + name }

// inputs lists the datasets and models that the command line names. A flag that is not given leaves an empty name in the list.
func (o *Order) inputs() []string {
	names := []string{o.Data, o.From}
	for _, path := range o.Paths {
		if job.IsImages(path) && !sweep.IsTable(path, o.Data) {
			names = append(names, path)
		}
	}
	for _, setting := range o.Set {
		key, value, _ := strings.Cut(setting, "=")
		if key == "model.pretrained" || key == "data.path" {
			names = append(names, unquoted(value))
		}
	}
	return names
}

// unquoted returns an override's value without YAML's quotes. The override that --model makes has such quotes.
func unquoted(value string) string {
	value = strings.TrimSpace(value)
	isQuoted := strings.HasPrefix(value, `"`) || strings.HasPrefix(value, "'")
	if !isQuoted {
		return value
	}
	var text string
	if err := yaml.Unmarshal([]byte(value), &text); err != nil {
		return value // resolving the recipe reports the error
	}
	return text
}

// relative writes a path of this machine so that it means the same after Unpack.
func (o *Order) relative(path string) string {
	relative, _ := filepath.Rel(o.Dir, vfs.Abs(path)) // both are absolute
	return relative
}

// addRecords adds to Files the recipe, split and result of each run whose folder is on this machine, so that a pod can compare the runs
// with them. It reports whether there are any.
func (o *Order) addRecords(runs []Planned) (added bool) {
	o.Files = maps.Clone(o.Files)
	for _, r := range runs {
		for _, name := range []string{"recipe.yaml", "split.json", "result.json"} {
			path := filepath.Join(o.Dir, r.Out, name)
			text, err := os.ReadFile(path)
			if err == nil {
				o.Files[path] = text
				added = true
			}
		}
	}
	return added
}

// Unpack writes the files below root, and changes into the working directory there.
func (o *Order) Unpack(root string) (err error) {
	for path, text := range o.Files {
		path = filepath.Join(root, filepath.Clean("/"+path))
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o777), os.WriteFile(path, text, 0o666))
	}
	for i, path := range o.Paths {
		// Only an absolute path can be a key of Files. A relative one finds its file from the new working directory.
		if o.Files[path] != nil {
			o.Paths[i] = filepath.Join(root, path)
		}
	}
	dir := filepath.Join(root, o.Dir)
	return errors.Join(err, os.MkdirAll(dir, 0o777), os.Chdir(dir))
}

// ReadsSmallStore reports whether a flag or a recipe file names something to read in the small object store.
func (o *Order) ReadsSmallStore() bool {
	// All values are searched as one text. SmallStore ends in a slash, which Data and From lack if they name the bucket itself.
	text := fmt.Append(nil, o.Paths, o.Set, o.Grid, o.Data+"/", o.From+"/")
	for _, file := range o.Files {
		values, _ := yaml.YAMLToJSON(file) // the conversion drops the comments
		text = append(text, values...)
	}
	return bytes.Contains(text, []byte(SmallStore))
}

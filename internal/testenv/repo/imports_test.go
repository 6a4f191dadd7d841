package repo

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A room is a folder with all packages below it. It imports only rooms that stand above it in the table of rooms. The other fields
// narrow that. They are about code without its tests, and nil sets no limit.
type room struct {
	folder string

	onlyRooms      []string // It imports no other rooms than these.
	onlyModules    []string // It imports nothing else from other modules.
	neverImports   []string // It leaves the use of these packages to other rooms.
	neverLinks     []string // It does not depend on these packages, not even through others.
	importedOnlyBy []string // No other folders import it.
}

// rooms is the table of the directions of imports. A row whose folder lies within an earlier row only adds limits to that room.
func rooms() []room {
	var (
		nothing     = []string{}
		mathematics = []string{"run", "internal/numeric", "internal/registry", "internal/message/errprefix"}
		arithmetic  = []string{"golang.org/x/sys/cpu", "gonum.org/v1/gonum/mat"}
		ground      = append([]string{"internal/clock", "internal/message"}, mathematics...)
		host        = append([]string{"internal/storage", "internal/machine"}, ground...)
		engines     = []string{"internal/engine/cuda", "internal/engine/gorgonia", "internal/engine/onednn", "internal/engine/xla"}
		raft        = []string{"github.com/hashicorp/raft"}
	)
	return []room{
		// The ground.
		{folder: "run", onlyModules: nothing},
		{folder: "internal/clock", onlyRooms: nothing},
		{folder: "internal/numeric", onlyRooms: nothing},
		{folder: "internal/registry", onlyRooms: nothing},
		{folder: "internal/message", onlyRooms: nothing},

		// Files that the programs embed, and manifests.
		{folder: "docs", onlyRooms: nothing},
		{folder: "recipes", onlyRooms: nothing},
		{folder: "deploy", onlyRooms: nothing},

		// The mathematics, which has no I/O.
		{folder: "metrix", onlyRooms: mathematics, onlyModules: arithmetic},
		{folder: "sampler", onlyRooms: mathematics, onlyModules: arithmetic},
		{folder: "model", onlyRooms: mathematics, onlyModules: arithmetic},
		{folder: "optim", onlyRooms: mathematics, onlyModules: arithmetic},
		{folder: "retrieval", onlyRooms: mathematics, onlyModules: arithmetic},
		{folder: "internal/semi", onlyRooms: mathematics, onlyModules: arithmetic},

		// The host and the network.
		{folder: "internal/storage", onlyRooms: ground},
		{folder: "internal/machine", onlyRooms: host},
		{folder: "internal/cli", onlyRooms: host},
		{folder: "allreduce", onlyRooms: []string{"run", "internal/numeric", "internal/machine"}},
		{folder: "coordinator", onlyRooms: append([]string{"sampler"}, host...)},
		{folder: "coordinator/api", neverLinks: raft},
		{folder: "dataset", onlyRooms: host},

		// The engines. Package devices selects one. The doctor's command also asks cuda/probe about the driver.
		{folder: "internal/engine", onlyRooms: append([]string{"metrix", "model", "optim"}, host...)},
		{folder: "internal/engine/cuda", importedOnlyBy: []string{"internal/devices", "internal/command", "bench"}},
		{folder: "internal/engine/gorgonia", importedOnlyBy: []string{"internal/devices", "engine/gorgonia", "bench"}},
		{folder: "internal/engine/onednn", importedOnlyBy: []string{"internal/devices", "bench"}},
		{folder: "internal/engine/xla", importedOnlyBy: []string{"internal/devices", "bench"}},
		{folder: "engine", onlyRooms: []string{"internal/engine"}},
		{folder: "recipe", neverLinks: engines},
		{folder: "internal/devices"},

		// What reads results and uses models, without a trainer.
		{folder: "internal/results", neverLinks: slices.Concat(raft, engines)},
		{folder: "internal/earlier"},
		{folder: "internal/eval"},
		{folder: "internal/models"},
		{folder: "embed", neverLinks: []string{"github.com/spf13/cobra", "github.com/nats-io/nats.go"}},
		{folder: "internal/embeddings"},
		{folder: "internal/embeddings/indexer", neverLinks: []string{"internal/embeddings/serve"}},

		// Training.
		{folder: "internal/train", neverImports: []string{"coordinator"}, neverLinks: slices.Concat(raft, engines)},
		{folder: "worker", neverLinks: slices.Concat(raft, engines), importedOnlyBy: []string{"internal/cluster/workerprocess", "bench"}},
		{folder: "internal/job"},
		{folder: "internal/cluster"},
		{folder: "internal/cluster/workerprocess", neverLinks: []string{"internal/cluster/launch"}},
		{folder: "internal/runner"},

		// The programs. Commands have flags and output, and leave the computation to others.
		{folder: "internal/command", neverImports: []string{"internal/train/step", "allreduce"}, importedOnlyBy: []string{"app", "cmd"}},
		{folder: "app", importedOnlyBy: []string{"examples"}},
		{folder: "cmd", importedOnlyBy: nothing},
		{folder: "bench", importedOnlyBy: nothing},
		{folder: "examples", importedOnlyBy: nothing},

		// Only tests import these.
		{folder: "internal/standin", importedOnlyBy: nothing},
		{folder: "internal/testenv", importedOnlyBy: nothing},
	}
}

func TestImportsFollowTheTableOfRooms(t *testing.T) {
	for _, r := range rooms() {
		assert.DirExists(t, path.Join(root, r.folder))
	}
	for name, imports := range importsByFolder(t) {
		if !assert.GreaterOrEqual(t, roomIndex(name), 0, "%s is in no room; add its folder to the table", name) {
			continue
		}
		for _, imported := range imports {
			assert.NoError(t, checkImport(name, imported), "%s imports %s", name, imported)
		}
	}
}

func TestRoomsDoNotLinkWhatTheTableForbids(t *testing.T) {
	require.Contains(t, packages(t)["worker"].deps, "coordinator/api")
	for _, r := range rooms() {
		for name, p := range packages(t) {
			for _, dep := range p.deps {
				assert.False(t, below(name, r.folder) && below(dep, r.neverLinks...), "%s links %s", name, dep)
			}
		}
	}
}

func TestEachColumnOfTheTableRefusesAnImport(t *testing.T) {
	for _, c := range []struct{ name, imported, want string }{
		{"internal/eval/split", module + "/internal/models/hub", "stands below"},
		{"metrix", module + "/internal/message/event", "only the rooms"},
		{"optim", "github.com/nats-io/nats.go", "only the modules"},
		{"internal/train/step", module + "/coordinator/api", "never imports"},
		{"internal/job", module + "/internal/engine/xla", "is imported only by"},
	} {
		assert.ErrorContains(t, checkImport(c.name, c.imported), c.want)
	}
	assert.Negative(t, roomIndex("internal/unknown"))
}

// The order of the table rules this out for rooms. Within a room, the files of a folder count as one more of its subfolders.
func TestNoTwoFoldersOfARoomImportEachOther(t *testing.T) {
	examples := map[[2]string]string{} // The key is a folder and one that it imports.
	for name, imports := range importsByFolder(t) {
		for _, imported := range imports {
			other := relative(imported)
			if below(imported, module) && roomIndex(name) == roomIndex(other) {
				examples[[2]string{branch(name, other), branch(other, name)}] = name + " imports " + other
			}
		}
	}
	require.Contains(t, examples, [2]string{"dataset", "dataset/internal"})
	for pair, example := range examples {
		back, mutual := examples[[2]string{pair[1], pair[0]}]
		assert.False(t, mutual, "%s, and %s", example, back)
	}
}

// Data flows one way: from a listing through the choice of files, a format, the schema and the roles to a set or a pack.
func TestReadingADatasetFlowsOneWay(t *testing.T) {
	all := packages(t)
	later := []string{"dataset"}
	for _, stage := range []string{"packfile", "layouts", "roles", "schema", "formats", "choice", "listing", "columns", "rows"} {
		stage = "dataset/internal/" + stage
		require.Contains(t, all, stage)
		for _, dep := range all[stage].deps {
			assert.NotContains(t, later, dep, "%s links it", stage)
		}
		later = append(later, stage)
	}
	assert.NotContains(t, all["dataset/internal/roles"].deps, "dataset/internal/listing", "roles follow from counts alone")
	assert.NotContains(t, all["dataset/internal/formats"].deps, "dataset/internal/choice", "a format reads the file that it is given")
}

// gorgonia.org/cu ends the process at its start on a machine without a driver, so only binaries
// built for GPUs (tag gpu) may link it.
func TestPlainBuildsDoNotLinkCUDA(t *testing.T) {
	for name, p := range packages(t) {
		for _, dep := range p.deps {
			assert.False(t, below(dep, "gorgonia.org/cu"), "%s links %s without the tag gpu", name, dep)
		}
	}
}

// importsByFolder returns the full paths of what each folder's code imports with any build tags, except for the standard library.
func importsByFolder(t *testing.T) map[string][]string {
	all := map[string][]string{}
	for _, s := range sources(t) {
		if s.test {
			continue
		}
		imports := all[path.Dir(s.path)]
		for _, spec := range s.tree.Imports {
			imported := strings.Trim(spec.Path.Value, `"`)
			if !isStandard(imported) && !slices.Contains(imports, imported) {
				imports = append(imports, imported)
			}
		}
		all[path.Dir(s.path)] = imports
	}
	return all
}

// roomIndex returns the row of the room that holds a package, or -1.
func roomIndex(name string) int {
	return slices.IndexFunc(rooms(), func(r room) bool { return below(name, r.folder) })
}

// checkImport returns why the table forbids one of our packages to import a full path, or nil.
func checkImport(name, imported string) error {
	ours, other := below(imported, module), relative(imported)
	if ours && roomIndex(other) > roomIndex(name) {
		return fmt.Errorf("the room of %s stands below that of %s", other, name)
	}
	exceeds := func(limit []string, name string) bool { return limit != nil && !below(name, limit...) }
	for _, r := range rooms() {
		leaves := below(name, r.folder) && !below(other, r.folder)
		enters := below(other, r.folder) && !below(name, r.folder)
		switch {
		case leaves && ours && exceeds(r.onlyRooms, other):
			return fmt.Errorf("%s imports only the rooms %v", r.folder, r.onlyRooms)
		case leaves && !ours && exceeds(r.onlyModules, other):
			return fmt.Errorf("%s imports only the modules %v", r.folder, r.onlyModules)
		case leaves && below(other, r.neverImports...):
			return fmt.Errorf("%s never imports %v", r.folder, r.neverImports)
		case enters && exceeds(r.importedOnlyBy, name):
			return fmt.Errorf("%s is imported only by %v", r.folder, r.importedOnlyBy)
		}
	}
	return nil
}

// branch returns the largest folder that holds the package name but not the package other. If other lies below name, it returns name.
func branch(name, other string) string {
	for parent := path.Dir(name); parent != "." && !below(other, parent); parent = path.Dir(name) {
		name = parent
	}
	return name
}

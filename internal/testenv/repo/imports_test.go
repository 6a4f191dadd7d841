package repo

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// pure packages compute; they know nothing of files, networks or engines of ours.
var pure = []string{"run", "internal/numeric/random", "metrix", "sampler", "model", "retrieval", "internal/semi", "optim"}

// composers put a program together, or choose its engine: only they may name one.
var composers = []string{"cmd", "app", "engine", "internal/command", "internal/devices", "bench"}

// They may ask the processor what it can do, and compute with matrices.
func TestPurePackagesImportOnlyTheVocabularyAndTheRandomness(t *testing.T) {
	all := packages(t)
	for _, name := range pure {
		for _, imported := range all[name].imports {
			assert.Contains(t, []string{"run", "internal/numeric/random", "internal/numeric/parallel", "internal/numeric/classorder", "internal/numeric/ranks", "internal/registry", "golang.org/x/sys/cpu", "gonum.org/v1/gonum/mat"}, imported, "%s imports it", name)
		}
	}
	require.Contains(t, all, "run", "the list of packages is empty")
}

func TestWorkersDoNotLinkRaftOrAnEngine(t *testing.T) {
	for _, dep := range packages(t)["worker"].deps {
		assert.False(t, below(dep, "github.com/hashicorp/raft", "github.com/hashicorp/raft-boltdb", "coordinator") &&
			dep != "coordinator/api", "worker links %s", dep)
		assert.False(t, isEngine(dep), "worker links %s", dep)
	}
}

// A program that embeds pictures has neither the command line nor a connection to a cluster in it.
func TestEmbeddingDoesNotLinkCommandsOrNATS(t *testing.T) {
	for _, dep := range packages(t)["embed"].deps {
		assert.False(t, below(dep, "github.com/spf13/cobra", "github.com/nats-io/nats.go"), "embed links %s", dep)
	}
}

// Who reads results or uses a network needs no trainer.
func TestReadersDoNotLinkTheTrainer(t *testing.T) {
	for _, name := range []string{"internal/results/rundir", "internal/results/report", "internal/embeddings/serve", "internal/embeddings/audit", "internal/embeddings/evalset", "embed"} {
		assert.NotContains(t, packages(t)[name].deps, "worker", "%s links it", name)
		assert.NotEmpty(t, packages(t)[name].deps)
	}
}

func TestTheIndexerDoesNotLinkTheServer(t *testing.T) {
	deps := packages(t)["internal/embeddings/indexer"].deps
	assert.NotEmpty(t, deps)
	assert.NotContains(t, deps, "internal/embeddings/serve")
}

// Commands are flags and sentences: what computes or trains lies below them.
func TestCommandsLeaveTheWorkToOthers(t *testing.T) {
	for name, p := range packages(t) {
		if name != "internal/cluster/workerprocess" && !below(name, "bench") {
			assert.NotContains(t, p.imports, "worker", "%s imports it", name)
		}
	}
	for _, imported := range packages(t)["internal/command"].imports {
		assert.False(t, below(imported, "internal/train/step", "allreduce", "internal/engine") && !below(imported, "internal/engine/cuda/probe", "internal/engine/gpudriver"), "internal/command imports %s", imported)
	}
}

func TestAWorkerKnowsNothingOfWhatStartsIt(t *testing.T) {
	deps := packages(t)["internal/cluster/workerprocess"].deps
	require.Contains(t, deps, "worker")
	for _, dep := range deps {
		assert.False(t, below(dep, "internal/cluster/launch", "internal/runner/kube"), "a worker's process links %s", dep)
	}
}

func TestFoldersOfInternalImportDownwards(t *testing.T) {
	var above []string
	for _, folder := range []string{"command", "runner", "cluster", "job", "train", "embeddings", "models", "eval", "results", "devices", "engine", "storage", "numeric"} {
		folder = "internal/" + folder
		require.DirExists(t, root+"/"+folder)
		for name, p := range packages(t) {
			for _, dep := range p.deps {
				assert.False(t, below(name, folder) && below(dep, above...), "%s links %s", name, dep)
			}
		}
		above = append(above, folder)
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

func TestCoordinatorDoesNotLinkAnEngine(t *testing.T) {
	all := packages(t)
	for name, p := range all {
		if !below(name, "coordinator") {
			continue
		}
		for _, dep := range p.deps {
			assert.False(t, below(dep, "internal/engine", "gorgonia.org/gorgonia"), "%s links %s", name, dep)
		}
	}
}

// What crosses the wire must not bring the machine behind it along.
func TestCoordinatorAPIDoesNotLinkRaft(t *testing.T) {
	for _, dep := range packages(t)["coordinator/api"].deps {
		assert.False(t, below(dep, "github.com/hashicorp/raft") || dep == "coordinator", "coordinator/api links %s", dep)
	}
}

func TestOnlyComposersNameAnEngine(t *testing.T) {
	for name, p := range packages(t) {
		for _, imported := range p.imports {
			if !isEngine(imported) || below(name, composers...) {
				continue
			}
			assert.True(t, isEngine(name) && below(imported, name), "%s imports %s", name, imported)
		}
	}
}

// An engine knows the mathematics of a step and the seam it implements, nothing of workers and recipes.
func TestEnginesKnowOnlyMathematicsAndTheirSeam(t *testing.T) {
	for name, p := range packages(t) {
		if !isEngine(name) && name != "internal/engine" {
			continue
		}
		for _, imported := range p.imports {
			if !isOurs(t, imported) {
				continue
			}
			assert.True(t, below(imported, "model", "metrix", "optim", "internal/engine", "run", "internal") || below(imported, name),
				"%s imports %s", name, imported)
		}
	}
}

func TestTheRingDoesNotKnowWhatItCarries(t *testing.T) {
	for _, dep := range packages(t)["allreduce"].deps {
		if isOurs(t, dep) {
			assert.True(t, below(dep, "run", "internal"), "allreduce links %s", dep)
		}
	}
}

func TestNobodyImportsAProgram(t *testing.T) {
	for name, p := range packages(t) {
		for _, imported := range p.imports {
			if below(imported, "cmd", "app", "internal/command") {
				assert.True(t, below(name, "cmd", "app", "internal/command"), "%s imports %s", name, imported)
			}
		}
	}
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

// isEngine reports whether the package is an implementation of the engine seam or part of one.
func isEngine(name string) bool {
	return below(name, "internal/engine/cuda", "internal/engine/gorgonia", "internal/engine/onednn", "internal/engine/xla")
}

func isOurs(t *testing.T, name string) bool {
	t.Helper()
	_, ours := packages(t)[name]
	return ours
}

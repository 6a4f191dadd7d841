package repo

import (
	"go/ast"
	"path"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestMethodsKnowNothingOfWorkersOrCoordinators(t *testing.T) {
	for _, name := range []string{"internal/train/method", "internal/train/method/finetune", "internal/train/method/probe"} {
		deps := packages(t)[name].deps
		assert.NotEmpty(t, deps)
		for _, dep := range deps {
			assert.False(t, below(dep, "worker", "coordinator"), "%s links %s", name, dep)
		}
	}
}

// callers returns the functions of a package that call a function or method with one of some names.
func callers(t *testing.T, dir string, names ...string) (found []string) {
	for _, s := range sources(t) {
		if s.test || path.Dir(s.path) != dir {
			continue
		}
		for _, decl := range s.tree.Decls {
			f, isFunction := decl.(*ast.FuncDecl)
			ast.Inspect(decl, func(n ast.Node) bool {
				call, ok := n.(*ast.CallExpr)
				if !ok {
					return true
				}
				selector, ok := call.Fun.(*ast.SelectorExpr)
				if ok && isFunction && slices.Contains(names, selector.Sel.Name) {
					found = append(found, f.Name.Name)
				}
				return true
			})
		}
	}
	return slices.Compact(found)
}

func TestOneFunctionOfWorkerSelectsTheMethod(t *testing.T) {
	assert.Equal(t, []string{"newMethod"}, callers(t, "worker", "Searches", "KeepsFeatures", "Whitening", "IsShort"))
}

func TestAModelIsOpenedInOnePlace(t *testing.T) {
	assert.Equal(t, []string{"findPublished", "findRun"}, callers(t, "internal/models/trained", "Find", "FindCheckpoint"))
	assert.Empty(t, callers(t, "internal/train/method/finetune", "Describe", "FindParent"), "openParent opens the earlier run")
}

func TestTrainingKnowsScoresButNotTheOutputFolder(t *testing.T) {
	all := packages(t)
	for name, p := range all {
		if below(name, "internal/train", "internal/eval") && name != "internal/eval/split" {
			assert.NotContains(t, p.imports, "internal/results/rundir", name)
		}
	}
	withoutIO := []string{"internal/message/storedtext", "internal/message/usertext", "recipe", "retrieval", "run", "gonum.org/v1/gonum/stat"}
	assert.ElementsMatch(t, withoutIO, all["internal/results/scoring"].imports)
	for _, s := range sources(t) {
		for _, imported := range s.tree.Imports {
			if !s.test && path.Dir(s.path) == "internal/results/scoring" {
				assert.NotRegexp(t, `^"(os|io|net|log)\b`, imported.Path.Value, s.path)
			}
		}
	}
}

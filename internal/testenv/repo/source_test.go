package repo

import (
	"go/ast"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// longestFile is how many lines a file of code may have; beyond it holds more than one idea.
const longestFile = 500

func TestEveryPackageSaysWhatItIs(t *testing.T) {
	comments := map[string]string{}
	for _, s := range sources(t) {
		if s.test {
			continue
		}
		dir := path.Dir(s.path)
		if _, ok := comments[dir]; !ok {
			comments[dir] = ""
		}
		if s.tree.Doc != nil {
			comments[dir] += s.tree.Doc.Text()
		}
	}
	for dir, text := range comments {
		assert.NotEmpty(t, text, "package %s has no package comment", dir)
	}
}

func TestFilesHoldOneIdea(t *testing.T) {
	for _, s := range sources(t) {
		if !s.test {
			assert.LessOrEqual(t, s.lines, longestFile, "%s is long: split it by idea", s.path)
		}
	}
}

// Only on the clock of synctest a test may sleep: there it takes no time, and channels of timers crash the race detector
// (golang/go#78156).
func TestTestsWaitForEvents(t *testing.T) {
	for _, s := range sources(t) {
		faked := slices.ContainsFunc(s.tree.Imports, func(i *ast.ImportSpec) bool { return i.Path.Value == `"testing/synctest"` })
		if !s.test || faked {
			continue
		}
		calls(s, func(call *ast.CallExpr, qualifier, name string) {
			assert.False(t, qualifier == "time" && name == "Sleep", "%s: a test sleeps; wait for an event",
				s.set.Position(call.Pos()))
		})
	}
}

// A stream of random numbers makes a run depend on who has been reading it: internal/numeric/random does not.
func TestRandomnessComesFromDraw(t *testing.T) {
	for _, s := range sources(t) {
		if s.path == "examples/extend/sampler.go" { // Another module cannot import that package, and seeds a generator for each step.
			continue
		}
		for _, spec := range s.tree.Imports {
			name := strings.Trim(spec.Path.Value, `"`)
			assert.False(t, name == "math/rand" || name == "math/rand/v2", "%s imports %s", s.path, name)
		}
	}
}

func TestLibrariesDoNotEndTheProcess(t *testing.T) {
	for _, s := range sources(t) {
		if s.test || s.tree.Name.Name == "main" {
			continue
		}
		calls(s, func(call *ast.CallExpr, qualifier, name string) {
			ends := qualifier == "os" && name == "Exit" || qualifier == "log" && strings.HasPrefix(name, "Fatal")
			assert.False(t, ends, "%s: a library ends the process", s.set.Position(call.Pos()))
		})
	}
}

// runtime.GOMAXPROCS counts the scheduler's spare processor, and processors.Cores does not.
func TestOnePackageCountsTheCores(t *testing.T) {
	for _, s := range sources(t) {
		if s.test || strings.HasPrefix(s.path, "bench/") || path.Dir(s.path) == "internal/numeric/processors" || path.Dir(s.path) == "internal/testenv/simnet" {
			continue
		}
		calls(s, func(call *ast.CallExpr, qualifier, name string) {
			assert.False(t, qualifier == "runtime" && name == "GOMAXPROCS", "%s: use processors.Cores", s.set.Position(call.Pos()))
		})
	}
}

func TestNoInit(t *testing.T) {
	for _, s := range sources(t) {
		for _, decl := range s.tree.Decls {
			f, ok := decl.(*ast.FuncDecl)
			assert.False(t, ok && f.Recv == nil && f.Name.Name == "init", "%s has an init function", s.path)
		}
	}
}

// What recipes can name is the same from the first line of main's work to its last.
func TestOnlyMainRegisters(t *testing.T) {
	registries := []string{"metrix", "model", "optim", "dataset", "gorgonia"}
	for _, s := range sources(t) {
		if s.test || s.tree.Name.Name == "main" || path.Dir(s.path) == "engine/gorgonia" {
			continue
		}
		calls(s, func(call *ast.CallExpr, qualifier, name string) {
			assert.False(t, name == "Register" && slices.Contains(registries, qualifier),
				"%s: a library registers what recipes can name; main does", s.set.Position(call.Pos()))
		})
	}
}

// calls visits the calls of the form qualifier.name(...).
func calls(s source, visit func(call *ast.CallExpr, qualifier, name string)) {
	ast.Inspect(s.tree, func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return true
		}
		if selector, ok := call.Fun.(*ast.SelectorExpr); ok {
			if x, ok := selector.X.(*ast.Ident); ok {
				visit(call, x.Name, selector.Sel.Name)
			}
		}
		return true
	})
}

func TestOnlyMigrationsAskForTheRulesOfARecipe(t *testing.T) {
	for _, s := range sources(t) {
		if s.test || s.path == "recipe/migrate.go" || path.Dir(s.path) == "internal/earlier" {
			continue
		}
		ast.Inspect(s.tree, func(n ast.Node) bool {
			if selector, ok := n.(*ast.SelectorExpr); ok {
				assert.NotContains(t, []string{"HasOlderRules", "WasLegacy"}, selector.Sel.Name, "%s: a rule looks at a version", s.set.Position(n.Pos()))
			}
			return true
		})
	}
}

package repo

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/metrixml/metrix/internal/engine"
)

// selectsEngines reports whether a file belongs to the selection of engines, to their table or to an engine itself.
func selectsEngines(file string) bool {
	return below(file, "internal/devices", "internal/engine/capabilities.go",
		"internal/engine/cuda", "internal/engine/gorgonia", "internal/engine/onednn", "internal/engine/xla")
}

// Code that does not contain an engine's name cannot compare it, neither directly nor through a constant, a list or a map.
func TestOnlyTheSelectionKnowsEnginesByName(t *testing.T) {
	otherMeanings := map[string]string{
		"internal/storage/scratch/places.go":      "xla",  // the name of a folder
		"internal/message/errprefix/errprefix.go": "xla",  // the name of a package
		"recipe/synonyms.go":                      "cuda", // a word that users mistake for a key
	}
	names := engine.Names(0)
	for _, s := range sources(t) {
		if s.test || selectsEngines(s.path) {
			continue
		}
		ast.Inspect(s.tree, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.BasicLit:
				text := strings.Trim(n.Value, "\"`")
				assert.False(t, slices.Contains(names, text) && otherMeanings[s.path] != text,
					"%s names the engine %s; ask engine.Has what it can do", s.set.Position(n.Pos()), text)
			case *ast.BinaryExpr:
				assert.False(t, comparesEngineName(n), "%s compares an engine's name; ask engine.Has what it can do", s.set.Position(n.Pos()))
			}
			return true
		})
	}
}

// comparesEngineName reports whether an expression compares the name of an engine with a text or another name. Any code may ask whether
// a recipe names an engine at all, with engine.Auto.
func comparesEngineName(e *ast.BinaryExpr) bool {
	left, right := types.ExprString(e.X), types.ExprString(e.Y)
	isName := func(operand string) bool { return strings.HasSuffix(strings.TrimSuffix(operand, "()"), "Engine.Name") }
	return (e.Op == token.EQL || e.Op == token.NEQ) && (isName(left) || isName(right)) && right != "engine.Auto"
}

// An unnamed interface stops matching without a word when a method changes. The syntax does not show whether a value is an engine, so
// the rule holds for all code but the datasets', which import no engine.
func TestNoUnnamedInterfaceIsAssertedOnAnEngine(t *testing.T) {
	for _, s := range sources(t) {
		if s.test || below(s.path, "dataset") {
			continue
		}
		ast.Inspect(s.tree, func(n ast.Node) bool {
			var asserted []ast.Expr
			switch n := n.(type) {
			case *ast.TypeAssertExpr:
				asserted = []ast.Expr{n.Type}
			case *ast.CaseClause:
				asserted = n.List
			}
			for _, e := range asserted {
				if _, unnamed := e.(*ast.InterfaceType); unnamed {
					t.Errorf("%s asserts an unnamed interface; name it, as internal/engine/optional.go does", s.set.Position(e.Pos()))
				}
			}
			return true
		})
	}
}

package repo

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
)

// compiled returns the public packages as the compiler sees them, by folder.
func compiled(t *testing.T) map[string]*types.Package {
	t.Helper()
	args := []string{"list", "-export", "-f", "{{.ImportPath}} {{.Export}}"}
	for name, p := range packages(t) {
		if !p.isCommand && public(name) {
			args = append(args, module+"/"+name)
		}
	}
	var complaints strings.Builder
	cmd := testenv.Tool("go", args...)
	cmd.Dir, cmd.Stderr = root, &complaints
	out, err := cmd.Output()
	require.NoError(t, err, complaints.String())
	all := map[string]*types.Package{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		if file != "" { // or it has only tests
			open := func(string) (io.ReadCloser, error) { return os.Open(file) }
			all[relative(path)], err = importer.ForCompiler(token.NewFileSet(), "gc", open).Import(path)
			require.NoError(t, err)
		}
	}
	return all
}

// properties lists what programs rely on beyond names: that a type can be compared or be the key of a map, and which methods
// suffice to implement an interface. A new field or method can break either.
func properties(p *types.Package) (lines []string) {
	for _, name := range p.Scope().Names() {
		object, ok := p.Scope().Lookup(name).(*types.TypeName)
		if !ok || !object.Exported() {
			continue
		}
		switch x := object.Type().Underlying().(type) {
		case *types.Interface:
			var methods []string
			for m := range x.Methods() {
				methods = append(methods, m.Name())
			}
			lines = append(lines, name+" is implemented by "+strings.Join(methods, ", "))
		case *types.Struct, *types.Array:
			if types.Comparable(x) {
				lines = append(lines, name+" is comparable")
			}
		}
	}
	return lines
}

// Changes that keep every name and still break programs take a line away, which TestPublicNamesStay reports.
func TestPropertiesShowBreakingChanges(t *testing.T) {
	of := func(code string) []string {
		set := token.NewFileSet()
		file, err := parser.ParseFile(set, "", "package p\n"+code, 0)
		require.NoError(t, err)
		p, err := new(types.Config).Check("p", set, []*ast.File{file}, nil)
		require.NoError(t, err)
		return properties(p)
	}
	for _, c := range []struct {
		before, after string
		breaks        bool
	}{
		{"type I interface{ A() }", "type I interface{ A(); B() }", true},
		{"type I interface{ A() }", "type I interface{ A(); b() }", true},
		{"type I interface{ j }; type j interface{ A() }", "type I interface{ j }; type j interface{ A(); B() }", true},
		{"type S struct{ A int }", "type S struct{ A int; B []int }", true},
		{"type S struct{ a u }; type u struct{}", "type S struct{ a u }; type u struct{ f func() }", true},
		{"type S struct{ A int }", "type S struct{ A int; B *[]int }", false},
	} {
		require.Len(t, of(c.before), 1)
		assert.Equal(t, c.breaks, !slices.Contains(of(c.after), of(c.before)[0]), c.after)
	}
}

package repo

import (
	"flag"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
)

var update = flag.Bool("update", false, "write the types of the documented names")

// documentedNames has a line for each Go name that programs may rely on: its package, the name, and its type. It lists the names in
// the manual and the examples, the types in their signatures, and the names in the package comments to which the manual refers.
const documentedNames = "testdata/documented.txt"

func TestDocumentedNamesKeepTheirTypes(t *testing.T) {
	text, err := os.ReadFile(documentedNames)
	require.NoError(t, err)
	promised := strings.Split(strings.TrimSpace(string(text)), "\n")
	var dirs []string
	for _, line := range promised {
		dirs = append(dirs, strings.Fields(line)[0])
	}
	all := compiled(t, dirs)
	var found []string
	for _, line := range promised {
		words := strings.Fields(line)
		dir, name := words[0], words[1]
		found = append(found, dir+" "+name+" "+typeOf(all[dir], name))
	}
	if *update {
		require.NoError(t, os.WriteFile(documentedNames, []byte(strings.Join(found, "\n")+"\n"), 0o644))
		return
	}
	for i, line := range promised {
		assert.Equal(t, line, found[i], "programs may rely on this name; if users gain from the change, give it an upgrade step, "+
			"and run go test ./internal/testenv/repo -run DocumentedNames -update")
	}
}

func TestTypeOfShowsBreakingChanges(t *testing.T) {
	of := func(code, name string) string {
		set := token.NewFileSet()
		file, err := parser.ParseFile(set, "", "package p\n"+code, 0)
		require.NoError(t, err)
		p, err := new(types.Config).Check("p", set, []*ast.File{file}, nil)
		require.NoError(t, err)
		return typeOf(p, name)
	}
	for _, c := range []struct {
		name, before, after string
		breaks              bool
	}{
		{"I", "type I interface{ A() }", "type I interface{ A(); B() }", true},
		{"I", "type I interface{ j }; type j interface{ A() }", "type I interface{ j }; type j interface{ A(); b() }", true},
		{"F", "func F(a int) {}", "func F(a int64) {}", true},
		{"F", "func F(a int) {}", "func F(b int) {}", false},
		{"S", "type S struct{ A int }", "type S struct{ A int; B []int }", false},
		{"S.A", "type S struct{ A int }", "type S struct{ B int }", true},
		{"S.A", "type S struct{ A int }", "type S struct{ u }; type u struct{ A int }", false},
	} {
		assert.Equal(t, c.breaks, of(c.before, c.name) != of(c.after, c.name), c.after)
	}
}

// compiled returns the packages in some folders as the compiler sees them, by folder.
func compiled(t *testing.T, dirs []string) map[string]*types.Package {
	t.Helper()
	args := []string{"list", "-export", "-f", "{{.ImportPath}} {{.Export}}"}
	for _, dir := range dirs {
		args = append(args, module+"/"+dir)
	}
	var complaints strings.Builder
	cmd := testenv.Tool("go", args...)
	cmd.Dir, cmd.Stderr = root, &complaints
	out, err := cmd.Output()
	require.NoError(t, err, complaints.String())
	all := map[string]*types.Package{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		open := func(string) (io.ReadCloser, error) { return os.Open(file) }
		all[relative(path)], err = importer.ForCompiler(token.NewFileSet(), "gc", open).Import(path)
		require.NoError(t, err)
	}
	return all
}

// typeOf describes a name of a package, which may select fields and methods, as in Result.Tested.Warnings.
func typeOf(p *types.Package, name string) string {
	parts := strings.Split(name, ".")
	object := p.Scope().Lookup(parts[0])
	for _, member := range parts[1:] {
		if object != nil {
			object, _, _ = types.LookupFieldOrMethod(object.Type(), true, p, member)
		}
	}
	switch object.(type) {
	case nil:
		return "is missing"
	case *types.TypeName:
		return "type " + spell(object.Type().Underlying())
	}
	return spell(object.Type())
}

// spell writes a type without what may change: the names of parameters, the fields of a struct, and the packages of named types.
func spell(t types.Type) string {
	var parts []string
	switch t := t.(type) {
	case *types.Struct:
		return "struct"
	case *types.Interface:
		for method := range t.Methods() {
			parts = append(parts, method.Name()+" "+spell(method.Type()))
		}
		return "interface{" + strings.Join(parts, "; ") + "}"
	case *types.Tuple:
		for v := range t.Variables() {
			parts = append(parts, spell(v.Type()))
		}
		return "(" + strings.Join(parts, ", ") + ")"
	case *types.Signature:
		if t.Variadic() {
			return "variadic func" + spell(t.Params()) + " " + spell(t.Results())
		}
		return "func" + spell(t.Params()) + " " + spell(t.Results())
	}
	return types.TypeString(t, func(*types.Package) string { return "" })
}

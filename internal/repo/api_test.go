package repo

import (
	"flag"
	"go/ast"
	"go/token"
	"go/types"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "write the list of public names that came after the last release")

// renamed are types of internal packages that were released under other names. Programs have their values, but cannot name them.
var renamed = strings.NewReplacer("history.Run", "course.Course", "history.Neighbours", "course.Neighbours", "split.Plan", "protocol.Plan")

// conflicting are the lines of 23867ca that Go does not allow together with those of 4c8ddad. CHANGELOG-0.3.md explains them.
var conflicting = []string{
	"sampler: Config.Supers []int",
	"step: Ring is implemented by AllGather, AllGatherAs, AllReduce, Exchange, ReduceScatterInt64, ReduceScatterIntegers",
	"step: Ring.AllReduce (context.Context, run.Step, string, allreduce.Integers, []float32, []int, allreduce.Wire) (error)",
}

// What programs can name stays: testdata/COMMIT.txt lists what a release added and never changes, added.txt what has
// come since. A new public name is a decision; most belong into a package below internal.
func TestPublicNamesStay(t *testing.T) {
	all := map[string][]string{} // by folder
	for _, s := range sources(t) {
		if dir := path.Dir(s.path); !s.test && s.tree.Name.Name != "main" {
			for _, decl := range s.tree.Decls {
				all[dir] = append(all[dir], exported(decl)...)
			}
		}
	}
	names := map[string]bool{}
	for dir, list := range all {
		if !public(dir) {
			continue
		}
		for _, name := range list {
			for _, member := range behind(all, name) {
				names[dir+": "+renamed.Replace(member)] = true
			}
		}
	}
	for dir, p := range compiled(t) {
		for _, property := range properties(p) {
			names[dir+": "+property] = true
		}
	}
	var released []string
	for _, r := range releases(t) {
		if r.commit != "" {
			released = append(released, lines(t, r.commit+".txt")...)
		}
	}
	for _, name := range released {
		assert.True(t, names[name] || slices.Contains(conflicting, name), "%q was released, and programs may rely on it: "+
			"keep a name as an alias, put a new method into a second interface, and a new slice, map or function behind a pointer", name)
		delete(names, name)
	}
	var added []string
	for name := range names {
		added = append(added, name)
	}
	slices.Sort(added)
	if *update {
		require.NoError(t, os.WriteFile(filepath.Join("testdata", "added.txt"), []byte(strings.Join(added, "\n")+"\n"), 0o644))
	}
	assert.Equal(t, lines(t, "added.txt"), added,
		"these public names differ from the list; make them internal, or promise them with go test ./internal/repo -run PublicNames -update")
}

// public reports whether other modules are meant to import the package in a folder.
func public(dir string) bool {
	return !strings.Contains("/"+dir+"/", "/internal/") && !below(dir, "bench")
}

// behind is what programs can name through a name: itself, or, of a type of an internal package, that with its members.
func behind(all map[string][]string, name string) (members []string) {
	alias, is, _ := strings.Cut(strings.TrimPrefix(name, "type "), " = ")
	dir, ok := strings.CutSuffix(is, "."+alias)
	for _, member := range all["internal/results/"+dir] {
		for _, prefix := range []string{"type " + alias + " ", alias + ".", alias + " has ", "func " + alias + ".", "func *" + alias + "."} {
			if ok && strings.HasPrefix(member, prefix) {
				members = append(members, member)
			}
		}
	}
	if members == nil {
		return []string{name}
	}
	return members
}

func lines(t *testing.T, name string) []string {
	text, err := os.ReadFile(filepath.Join("testdata", name))
	require.NoError(t, err)
	return slices.Collect(strings.FieldsFuncSeq(string(text), func(r rune) bool { return r == '\n' }))
}

// exported describes the exported names of a declaration, with their types.
func exported(decl ast.Decl) (names []string) {
	if f, ok := decl.(*ast.FuncDecl); ok {
		receiver := ""
		if f.Recv != nil {
			receiver = types.ExprString(f.Recv.List[0].Type) + "."
		}
		if f.Name.IsExported() && (receiver == "" || ast.IsExported(strings.TrimLeft(receiver, "*"))) {
			names = append(names, "func "+receiver+f.Name.Name+signature(f.Type))
		}
		return names
	}
	for _, spec := range decl.(*ast.GenDecl).Specs {
		switch s := spec.(type) {
		case *ast.ValueSpec:
			for _, name := range s.Names {
				if name.IsExported() {
					names = append(names, decl.(*ast.GenDecl).Tok.String()+" "+name.Name)
				}
			}
		case *ast.TypeSpec:
			if s.Name.IsExported() {
				names = append(names, typeNames(s)...)
			}
		}
	}
	return names
}

func typeNames(s *ast.TypeSpec) []string {
	is := ""
	if s.Assign != token.NoPos {
		is = "= "
	}
	var members *ast.FieldList
	switch x := s.Type.(type) {
	case *ast.StructType:
		is, members = is+"struct", x.Fields
	case *ast.InterfaceType:
		is, members = is+"interface", x.Methods
	default:
		return []string{"type " + s.Name.Name + " " + is + types.ExprString(x)}
	}
	names := []string{"type " + s.Name.Name + " " + is}
	for _, m := range members.List {
		what := types.ExprString(m.Type)
		if len(m.Names) == 0 && ast.IsExported(what[strings.LastIndexAny(what, "*.")+1:]) {
			names = append(names, s.Name.Name+" has "+what)
		}
		for _, name := range m.Names {
			if f, ok := m.Type.(*ast.FuncType); ok && is == "interface" {
				what = signature(f)
			}
			if name.IsExported() {
				names = append(names, s.Name.Name+"."+name.Name+" "+what)
			}
		}
	}
	return names
}

// signature is a function's type without the names of its parameters.
func signature(f *ast.FuncType) string {
	list := func(fields *ast.FieldList) string {
		var all []string
		if fields != nil {
			for _, p := range fields.List {
				all = append(all, slices.Repeat([]string{types.ExprString(p.Type)}, max(1, len(p.Names)))...)
			}
		}
		return "(" + strings.Join(all, ", ") + ")"
	}
	return list(f.Params) + " " + list(f.Results)
}

// Command repeated lists the tests that the plain pass of scripts/test.sh can skip, since the race pass runs them unchanged. The
// race pass runs tests under the race detector, and the plain pass without it.
//
//	go run ./internal/testenv/repeated FOLDERS OF BOTH PASSES... -- FOLDERS OF THE PLAIN PASS ALONE...
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"log"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

func main() {
	separator := slices.Index(os.Args, "--")
	if separator < 0 {
		log.Fatal("usage: repeated FOLDERS OF BOTH PASSES... -- FOLDERS OF THE PLAIN PASS ALONE...")
	}
	names, err := skippableTests(os.Args[1:separator], os.Args[separator+1:])
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(strings.Join(names, "\n"))
}

// skippableTests returns the names of the tests to skip. both has the folders that both passes test, and plainOnly the others.
// go test skips a name in all packages, so a name is returned only if no package needs its test of that name in the plain pass.
func skippableTests(both, plainOnly []string) ([]string, error) {
	neededInPlainPass := map[string]bool{}
	for i, dir := range slices.Concat(both, plainOnly) {
		isPlainOnly := i >= len(both)
		folderUses, err := readUses(dir)
		if err != nil {
			return nil, err
		}
		// A test that reaches one of these names may run differently in the two passes: testing.Short, testenv.Long and
		// testenv.UnderRace.
		differsByPass := folderUses.reaching("Short", "Long", "UnderRace")
		// All tests of a folder are needed if the race pass leaves it out, or if code that runs before any test differs.
		setUpDiffers := differsByPass["TestMain"] || differsByPass["init"] || differsByPass["_"] // var _ = f() declares "_".
		keepsAll := isPlainOnly || setUpDiffers
		for name := range folderUses {
			if name != "TestMain" && (strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz")) {
				neededInPlainPass[name] = neededInPlainPass[name] || keepsAll || differsByPass[name]
			}
		}
	}
	var skipped []string
	for _, name := range slices.Sorted(maps.Keys(neededInPlainPass)) {
		if !neededInPlainPass[name] {
			skipped = append(skipped, name)
		}
	}
	return skipped, nil
}

// uses maps each top-level name of a package's tests to the identifiers in its declaration. Methods count as part of their type.
// Scopes are ignored, which at worst makes a test run twice.
type uses map[string][]string

// raceConstraint matches a build constraint that mentions the tag race, with or without a negation.
var raceConstraint = regexp.MustCompile(`(?m)^//go:build.*race`)

// readUses parses the test files of a folder. All declarations of a file with a build constraint on race count as using UnderRace.
func readUses(dir string) (uses, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	u := uses{}
	for _, entry := range entries {
		if !strings.HasSuffix(entry.Name(), "_test.go") {
			continue
		}
		path := filepath.Join(dir, entry.Name())
		source, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		var implied []string // the names that all declarations of the file count as using
		if raceConstraint.Match(source) {
			implied = []string{"UnderRace"}
		}
		for _, declaration := range file.Decls {
			for _, name := range declaredNames(declaration) {
				u[name] = slices.Concat(u[name], identifiers(declaration), implied)
			}
		}
	}
	return u, nil
}

// reaching returns the given names, and all names that use one of them, directly or indirectly.
func (u uses) reaching(names ...string) map[string]bool {
	found := map[string]bool{}
	for i := 0; i < len(names); i++ { // names is a queue, which grows in the loop.
		found[names[i]] = true
		for declaredName, usedNames := range u {
			if !found[declaredName] && slices.Contains(usedNames, names[i]) {
				found[declaredName] = true
				names = append(names, declaredName)
			}
		}
	}
	return found
}

// declaredNames returns the names that a top-level declaration declares. For a method, they include its receiver's
// type, so that a test which uses the type counts as using all its methods.
func declaredNames(declaration ast.Decl) (names []string) {
	switch d := declaration.(type) {
	case *ast.FuncDecl:
		if d.Recv != nil {
			names = identifiers(d.Recv.List[0].Type)
		}
		names = append(names, d.Name.Name)
	case *ast.GenDecl: // This declares types, constants, variables or imports.
		for _, spec := range d.Specs {
			switch s := spec.(type) {
			case *ast.TypeSpec:
				names = append(names, s.Name.Name)
			case *ast.ValueSpec:
				for _, name := range s.Names {
					names = append(names, name.Name)
				}
			}
		}
	}
	return names
}

// identifiers returns all identifiers in a part of the syntax tree.
func identifiers(root ast.Node) (names []string) {
	for node := range ast.Preorder(root) {
		if identifier, ok := node.(*ast.Ident); ok {
			names = append(names, identifier.Name)
		}
	}
	return names
}

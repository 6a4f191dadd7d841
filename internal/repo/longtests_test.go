package repo

import (
	"go/ast"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A renamed test would return to make test unnoticed, and a namesake in another package would leave it.
func TestEachLongTestExistsOnce(t *testing.T) {
	declared := map[string]int{}
	for _, s := range sources(t) {
		for _, declaration := range s.tree.Decls {
			function, ok := declaration.(*ast.FuncDecl)
			if ok && s.test {
				declared[function.Name.Name]++
			}
		}
	}
	list, err := os.ReadFile(filepath.Join(root, "scripts/long-tests.txt"))
	require.NoError(t, err)
	for line := range strings.Lines(string(list)) {
		name := strings.TrimSuffix(line, "\n")
		if name != "" && !strings.HasPrefix(name, "#") {
			assert.Equal(t, 1, declared[name], "tests named %q", name)
		}
	}
}

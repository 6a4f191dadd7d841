package repo

import (
	"go/ast"
	"go/types"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/metrixml/metrix/internal/testenv"
)

// Modules of their own cannot import internal/testenv.
func TestEveryPackageIsolatesItsTests(t *testing.T) {
	isolated := map[string]bool{}
	for _, s := range sources(t) {
		dir := path.Dir(s.path)
		if !s.test || !isOurs(t, dir) || dir == "internal/testenv" {
			continue
		}
		found := isolated[dir]
		calls(s, func(call *ast.CallExpr, qualifier, name string) {
			found = found || qualifier == "testenv" && strings.HasPrefix(name, "Run")
			startsGo := qualifier == "exec" && name == "Command" && types.ExprString(call.Args[0]) == `"go"`
			assert.False(t, startsGo, "%s starts go without its caches; use testenv.Tool", s.path)
		})
		isolated[dir] = found
	}
	assert.Contains(t, isolated, "worker")
	for dir, found := range isolated {
		assert.True(t, found, "%s needs func TestMain(m *testing.M) { os.Exit(testenv.Run(m)) }", dir)
	}
}

// A test whose option is cleared would be skipped unnoticed.
func TestOptionsReachTheirTests(t *testing.T) {
	for _, s := range sources(t) {
		if !s.test {
			continue
		}
		calls(s, func(call *ast.CallExpr, _, _ string) {
			for _, match := range variableRead.FindAllStringSubmatch(types.ExprString(call), 1) {
				name := match[1]
				isOption := strings.HasPrefix(name, "METRIX_") && name != "METRIX_SUPERVISED"
				assert.False(t, isOption && !testenv.Keeps(name), "%s reads %s, which internal/testenv clears", s.path, name)
			}
		})
	}
}

package repo

import (
	"go/ast"
	"go/types"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const environmentPage = "docs/reference/environment.md"

var (
	// variableLiteral matches a string that looks like a variable's name, alone or before its value.
	variableLiteral = regexp.MustCompile(`"([A-Z][A-Z0-9]*(?:_[A-Z0-9]+)+)["=]`)
	variableRead    = regexp.MustCompile(`(?i:getenv|lookupenv)\("(\w+)"\)$`)
	variableInPage  = regexp.MustCompile("`([A-Z][A-Z0-9_]+\\*?)[`=]")
)

// notVariables only look like them.
var notVariables = []string{"CUB_200_2011", "NO_MASK", "TENSOR_OP_MATH"}

// readByLibraries are variables of the page that the source need not name.
var readByLibraries = []string{"AWS_CA_BUNDLE", "AWS_CONFIG_FILE", "TMPDIR"}

// variablesInCode returns the variables that the programs and the Python package read or set, each with a file that names it.
func variablesInCode(t *testing.T) map[string]string {
	found := map[string]string{}
	note := func(file, text string) {
		for _, match := range variableLiteral.FindAllStringSubmatch(text, -1) {
			found[match[1]] = file
		}
	}
	for _, s := range sources(t) {
		dir := path.Dir(s.path)
		if s.test || strings.HasSuffix(dir, "test") || below(dir, "bench", "examples", "deploy", "scripts", "internal/standin", "internal/testenv", "internal/storage/simstore") {
			continue
		}
		for node := range ast.Preorder(s.tree) {
			switch n := node.(type) {
			case *ast.BasicLit:
				note(s.path, n.Value)
			case *ast.CallExpr: // finds variables whose name is a single word
				for _, match := range variableRead.FindAllStringSubmatch(types.ExprString(n), 1) {
					found[match[1]] = s.path
				}
			}
		}
	}
	for name, text := range files(t, func(name string) bool { return below(name, "deploy/wheel/metrixml") && path.Ext(name) == ".py" }) {
		note(name, text)
	}
	for _, name := range notVariables {
		delete(found, name)
	}
	return found
}

// covers reports whether a name of the page stands for a variable. A final * stands for any end, except in metrix's own variables.
func covers(listed, variable string) bool {
	prefix, isPattern := strings.CutSuffix(listed, "*")
	return listed == variable || isPattern && !strings.HasPrefix(variable, "METRIX_") && strings.HasPrefix(variable, prefix)
}

func TestTheReferenceHasExactlyTheEnvironmentVariables(t *testing.T) {
	pages, inCode := documents(t), variablesInCode(t)
	var listed []string
	for _, match := range variableInPage.FindAllStringSubmatch(pages[environmentPage], -1) {
		listed = append(listed, match[1])
	}
	require.Contains(t, inCode, "XDG_CACHE_HOME")
	require.Contains(t, inCode, "PAGER")
	used := map[string]bool{}
	for variable, file := range inCode {
		at := slices.IndexFunc(listed, func(name string) bool { return covers(name, variable) })
		assert.True(t, at >= 0, "%s names %s, which %s lacks", file, variable, environmentPage)
		for _, name := range listed {
			used[name] = used[name] || covers(name, variable)
		}
	}
	for _, name := range listed {
		rest, own := strings.CutPrefix(name, "METRIX_")
		flag := "--" + strings.ToLower(strings.ReplaceAll(rest, "_", "-")) + " "
		setsFlag := own && strings.Contains(pages["docs/reference/commands.md"], flag)
		assert.True(t, used[name] || setsFlag || slices.Contains(readByLibraries, name), "%s lists %s, which no program reads", environmentPage, name)
	}
}

// numbersOfTable returns the numbers in the first column of the table under a heading of the page.
func numbersOfTable(t *testing.T, heading string) (numbers []string) {
	_, section, _ := strings.Cut(documents(t)[environmentPage], "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, row := range regexp.MustCompile(`(?m)^\|[^|\d]*(\d+)`).FindAllStringSubmatch(section, -1) {
		numbers = append(numbers, row[1])
	}
	require.NotEmpty(t, numbers, heading)
	return numbers
}

func TestTheReferenceHasExactlyTheExitCodes(t *testing.T) {
	const file = "internal/cli/cli.go"
	source := files(t, func(name string) bool { return name == file })[file]
	var codes []string
	for _, match := range regexp.MustCompile(`\tExit\w+ += (\d+)`).FindAllStringSubmatch(source, -1) {
		codes = append(codes, match[1])
	}
	assert.ElementsMatch(t, codes, numbersOfTable(t, "Exit codes"))
}

func TestTheReferenceHasExactlyTheFixedPorts(t *testing.T) {
	port := regexp.MustCompile(`(?:containerPort: |Address = "127\.0\.0\.1:)(\d+)`)
	var ports []string
	for _, text := range files(t, func(name string) bool {
		return below(name, "deploy/k8s") && path.Ext(name) == ".yaml" || name == "internal/command/dashboard.go"
	}) {
		for _, match := range port.FindAllStringSubmatch(text, -1) {
			ports = append(ports, match[1])
		}
	}
	listed := numbersOfTable(t, "Ports")
	slices.Sort(ports)
	slices.Sort(listed)
	assert.Equal(t, slices.Compact(ports), slices.Compact(listed))
}

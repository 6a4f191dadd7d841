// Command unrun fails if a test has not succeeded in any pass of CI, unless .ci/unrun.txt says why it cannot. So no test is skipped
// everywhere without notice. It looks at whole tests, and not at subtests. A pass of CI is one call of go test. Run it in the root of
// the repository:
//
//	go run ./internal/testenv/unrun FOLDER
//
// FOLDER has the output of go test -json from all stages, as scripts/gotest.sh leaves it in TEST_EVENTS.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"log"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/testenv"
)

const (
	module   = "github.com/metrixml/metrix/" // cut from an import path to give a path in the repository
	listFile = ".ci/unrun.txt"               // the excuses: patterns for the tests that CI cannot run
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: unrun FOLDER")
	}
	if err := check(os.Args[1]); err != nil {
		log.Fatal("unrun: ", err)
	}
}

// check lists the tests that passed nowhere, according to the events in a folder. It fails if one of them has no excuse.
func check(folder string) error {
	excusesText, err := os.ReadFile(listFile)
	if err != nil {
		return err
	}
	excuses, err := parseExcuses(string(excusesText))
	if err != nil {
		return fmt.Errorf("%s: %w", listFile, err)
	}
	// Tests that act as two users skip themselves with this reason. It is an excuse only on a machine that cannot run them.
	if !canBeTwoUsers() {
		excuses = append(excuses, regexp.MustCompile("a test with two users needs root"))
	}
	tests, err := allTests()
	if err != nil {
		return err
	}
	// results says which tests have passed, and why others were skipped. unrun returns a line for each test that passed nowhere.
	results, err := readOutcomes(os.DirFS(folder))
	if err != nil {
		return fmt.Errorf("%s: %w", folder, err)
	}
	excused, unexcused := results.unrun(tests, excuses)
	fmt.Printf("Of %d tests, %d passed nowhere for a listed reason:\n", len(tests), len(excused))
	for _, line := range excused {
		fmt.Println("  " + line)
	}
	if len(unexcused) > 0 {
		return fmt.Errorf("%d test(s) passed in no pass of CI; let a pass run them, or add what they need to %s:\n  %s",
			len(unexcused), listFile, strings.Join(unexcused, "\n  "))
	}
	return nil
}

// parseExcuses reads a regular expression from each line that is neither empty nor a comment. An excuse is matched against a line
// "package.TestName: the reason why it was skipped".
func parseExcuses(text string) (all []*regexp.Regexp, err error) {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		excuse, err := regexp.Compile(line)
		if err != nil {
			return nil, err
		}
		all = append(all, excuse)
	}
	return all, nil
}

// canBeTwoUsers reports whether this machine lets a process act as the second user of tests, and give that user a file.
// testenv.Colleague is that user's id and group id. The probe runs the command true under that id, with setpriv.
func canBeTwoUsers() bool {
	file, err := os.CreateTemp("", "metrix-owner")
	if err != nil {
		return false
	}
	defer os.Remove(file.Name())
	defer file.Close()
	asColleague := fmt.Sprint("--reuid=", testenv.Colleague)
	return file.Chown(testenv.Colleague, testenv.Colleague) == nil && exec.Command("setpriv", asColleague, "true").Run() == nil
}

// allTests names the tests and fuzz targets of this module for this system, with those behind the tag gpu, as "package.TestName".
// The package is its folder, relative to the root of the repository.
func allTests() ([]string, error) {
	// The format prints each test file as its import path and its name. With -e, go list goes on after an error in a package, and with
	// -find it resolves no dependencies.
	const format = `{{range .TestGoFiles}}{{$.ImportPath}}/{{.}} {{end}}{{range .XTestGoFiles}}{{$.ImportPath}}/{{.}} {{end}}`
	goList := exec.Command("go", "list", "-e", "-find", "-tags=gpu", "-f", format, "./...")
	goList.Stderr = os.Stderr
	files, err := goList.Output()
	if err != nil {
		return nil, fmt.Errorf("listing the test files: %w", err)
	}
	return testsIn(os.DirFS("."), strings.Fields(strings.ReplaceAll(string(files), module, "")))
}

// testFunction matches the names that go test runs, and TestMain.
var testFunction = regexp.MustCompile(`^(Test|Fuzz)([^a-z]|$)`)

// testsIn returns the sorted names of the tests in some files, as allTests does.
func testsIn(source fs.FS, files []string) (tests []string, err error) {
	for _, file := range files {
		text, err := fs.ReadFile(source, file)
		if err != nil {
			return nil, err
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, text, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, declaration := range parsed.Decls {
			f, isFunction := declaration.(*ast.FuncDecl)
			if isFunction && f.Recv == nil && f.Name.Name != "TestMain" && testFunction.MatchString(f.Name.Name) {
				tests = append(tests, path.Dir(file)+"."+f.Name.Name)
			}
		}
	}
	slices.Sort(tests)
	return tests, nil
}

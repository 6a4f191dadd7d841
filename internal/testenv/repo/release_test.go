package repo

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// checkout is a new repository with one commit, of the files that name and publish a release.
type checkout struct {
	t       *testing.T
	dir     string
	release string
}

func newCheckout(t *testing.T) checkout {
	c := checkout{t: t, dir: t.TempDir()}
	for _, name := range []string{".gitignore", "CHANGELOG.md", "internal/cli/version.go", "scripts/version.sh", "scripts/images.sh", "scripts/publish.sh"} {
		text, err := os.ReadFile(filepath.Join(root, name))
		require.NoError(t, err)
		c.write(name, string(text))
	}
	c.must("git init -q && git add . && git commit -qm first")
	c.release = c.must("scripts/version.sh release")
	return c
}

func (c checkout) write(name, text string) {
	path := filepath.Join(c.dir, name)
	require.NoError(c.t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(c.t, os.WriteFile(path, []byte(text), 0o755))
}

// shell runs a script there. Programs in the folder bin take the place of the machine's.
func (c checkout) shell(script string) (string, error) {
	cmd := exec.Command("bash", "-ec", script)
	cmd.Dir = c.dir
	cmd.Env = []string{
		"PATH=" + c.dir + "/bin:" + os.Getenv("PATH"), "HOME=" + c.dir,
		"GIT_AUTHOR_NAME=test", "GIT_COMMITTER_NAME=test", "EMAIL=test@example.com",
	}
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (c checkout) must(script string) string {
	c.t.Helper()
	out, err := c.shell(script)
	require.NoError(c.t, err, out)
	return out
}

// make wheel-check compares the versions of the built program, wheel and chart.
func TestTheDocumentsHaveTheNumberOfTheRelease(t *testing.T) {
	release, pages := newCheckout(t).release, documents(t)
	assert.Equal(t, "\n## "+release, regexp.MustCompile(`\n## \d[^\s+]*`).FindString(pages["CHANGELOG.md"]))
}

func TestTwoCommitsNeverHaveOneVersion(t *testing.T) {
	c := newCheckout(t)
	assert.Equal(t, c.release, c.must("git tag v"+c.release+" && scripts/version.sh"))
	assert.Regexp(t, `\+g[0-9a-f]{12}\.dirty$`, c.must("echo >>CHANGELOG.md && scripts/version.sh"))

	commit := c.must("git commit -qam second && git rev-parse --short=12 HEAD")
	assert.Equal(t, c.release+"+g"+commit, c.must("scripts/version.sh"))
	assert.Equal(t, "r.example/me/w:"+c.release+"_g"+commit, c.must("REGISTRY=r.example/Me scripts/version.sh image w"))
	assert.Equal(t, "w:dev", c.must("scripts/version.sh image w"))
	assert.Equal(t, c.release+"+unknown", c.must("rm -rf .git && scripts/version.sh"))
}

func TestPublishingTakesOnlyTheTagWithAllItsFiles(t *testing.T) {
	c := newCheckout(t)
	for _, tool := range []string{"docker", "helm", "gh"} {
		c.write("bin/"+tool, "#!/bin/sh\necho "+tool+` "$@" >>bin/calls; echo REPOSITORY`)
	}
	const publish = "REGISTRY=r.example/Me scripts/publish.sh"
	refused := func(reason string) {
		out, err := c.shell(publish)
		require.Error(t, err)
		require.Contains(t, out, reason)
		require.NoFileExists(t, filepath.Join(c.dir, "bin/calls"))
	}
	chart := "bin/release/metrix-chart-" + c.release + ".tgz"
	writeChart := func(registry string) {
		c.write("bin/metrix/values.yaml", "image: "+registry+"metrix-coordinator:"+c.release)
		c.must("tar -C bin -czf " + chart + " metrix")
	}

	refused("not the unchanged tag")
	c.must("git tag v" + c.release)
	refused("is missing")
	c.must("mkdir bin/release && cd bin/release && v=" + c.release +
		" && touch metrix-$v-{linux-amd64,linux-arm64,darwin-arm64}.tar.gz{,.sha256} metrixml-$v-any_{x86_64,aarch64}.whl")
	writeChart("")
	refused("were not built for")
	writeChart("r.example/me/")

	calls := c.must(publish + " >/dev/null && cat bin/calls")
	for _, image := range []string{"coordinator", "worker", "worker-gpu"} {
		assert.Contains(t, calls, "docker push r.example/me/metrix-"+image+":"+c.release+"\n")
	}
	assert.Contains(t, calls, "helm push "+chart+" oci://r.example/me\ngh release create v"+c.release+" ")
	assert.Contains(t, calls, "_aarch64.whl")
	assert.NotContains(t, calls, "\n## ", "the notes are those of one release")
}

func TestWorkflowsOnlyCallMakeAndTheScriptOfCI(t *testing.T) {
	workflows := files(t, func(name string) bool { return strings.HasPrefix(name, ".github/workflows/") })
	require.NotEmpty(t, workflows)
	targets := makeTargets(t)
	for name, text := range workflows {
		for _, step := range regexp.MustCompile(`\brun: (.*)`).FindAllStringSubmatch(text, -1) {
			target, isMake := strings.CutPrefix(step[1], "make ")
			assert.True(t, isMake && targets[target] || step[1] == ".ci/run ${{ matrix.stage }}", "%s runs %s", name, step[1])
		}
	}
}

func TestTheWorkflowRunsEveryStageOfCI(t *testing.T) {
	stagesIn := func(file, pattern string) []string {
		text, err := os.ReadFile(filepath.Join(root, file))
		require.NoError(t, err)
		list := regexp.MustCompile(pattern).FindSubmatch(text)
		require.NotNil(t, list, file)
		return strings.Fields(strings.ReplaceAll(string(list[1]), ",", ""))
	}
	assert.ElementsMatch(t, stagesIn(".ci/run", `stages=\((.*)\)`), stagesIn(".github/workflows/ci.yml", `stage: \[(.*)\]`))
}

// Nothing is published under the module's path or the wheel's name.
func TestDocumentsInstallNothingByItsName(t *testing.T) {
	byName := regexp.MustCompile(`go (install|get) ` + regexp.QuoteMeta(module) + `|pip install "?metrixml(\s|\[|=)`)
	for name, text := range documents(t) {
		assert.NotRegexp(t, byName, text, name)
	}
}

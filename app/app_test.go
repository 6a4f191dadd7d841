package app_test

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/testenv"
)

// program is examples/extend, built as a module outside this one, with a data set in its layout.
type program struct{ dir string }

// ownSupAP is a further file of the program. It also registers the listwise loss under a name that metrix has since 0.5.0.
const ownSupAP = `package main

import "github.com/metrixml/metrix/metrix"

func init() {
	own := weightedCircle()
	own.Name = "sup_ap"
	metrix.Register(own)
}
`

// build takes the versions of other packages from this module, so that it needs no network. The example's own module resolves its
// imports, but this one compiles its files: Go would otherwise compile all of metrix again.
func build(t *testing.T) program {
	t.Helper()
	if testing.Short() {
		t.Skip("builds programs")
	}
	p := program{t.TempDir()}
	require.NoError(t, os.CopyFS(p.dir, os.DirFS("../examples/extend")))
	root, err := filepath.Abs("..")
	require.NoError(t, err)
	mod, err := os.ReadFile("../go.mod")
	require.NoError(t, err)
	_, versions, _ := strings.Cut(string(mod), "\n")
	mod = fmt.Appendf(nil, "module example.com/extend\n%s\nrequire github.com/metrixml/metrix v0.0.0\nreplace github.com/metrixml/metrix => %q\n", versions, root)
	require.NoError(t, os.WriteFile(filepath.Join(p.dir, "go.mod"), mod, 0o644))
	sum, err := os.ReadFile("../go.sum")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(p.dir, "go.sum"), sum, 0o644))
	require.NoError(t, os.WriteFile(filepath.Join(p.dir, "own.go"), []byte(ownSupAP), 0o644))
	files, err := filepath.Glob(filepath.Join(p.dir, "*.go"))
	require.NoError(t, err)
	goIn(t, p.dir, "list", "-deps", ".")
	goIn(t, root, append([]string{"test", "-vet=off", "-ldflags=-s", "-count=1"}, examined(files)...)...)
	goIn(t, root, append([]string{"build", "-ldflags=-s", "-o", filepath.Join(p.dir, "extend")}, files...)...)
	p.makeData(t)
	return p
}

// examined returns the example's tests and their subjects, which link much faster than the whole program.
func examined(files []string) (some []string) {
	for _, file := range files {
		if subject, isTest := strings.CutSuffix(file, "_test.go"); isTest {
			some = append(some, file, subject+".go")
		}
	}
	return some
}

func goIn(t *testing.T, dir string, args ...string) {
	t.Helper()
	cmd := testenv.Tool("go", args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Env, "GOPROXY=off")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// makeData draws images and lists them in images.csv.
func (p program) makeData(t *testing.T) {
	t.Helper()
	dir := filepath.Join(p.dir, "data")
	require.NoError(t, dataset.Synth(t.Context(), dir, dataset.SynthConfig{Classes: 12, Images: 5, Side: 24, Seed: 1}))
	set, err := dataset.Open(dir, dataset.LayoutSOP)
	require.NoError(t, err)
	var index bytes.Buffer
	w := csv.NewWriter(&index)
	for i, split := range []*dataset.Split{set.Train, set.Test} {
		for _, im := range split.Images {
			require.NoError(t, w.Write([]string{[]string{"train", "test"}[i], split.Classes[im.Class], im.Path}))
		}
	}
	w.Flush()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "images.csv"), index.Bytes(), 0o644))
}

func (p program) command(args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(p.dir, "extend"), args...)
	cmd.Dir = p.dir
	return cmd
}

// run returns what a command prints.
func (p program) run(t *testing.T, args ...string) string {
	t.Helper()
	cmd := p.command(args...)
	var errs strings.Builder
	cmd.Stderr = &errs
	out, err := cmd.Output()
	require.NoError(t, err, "%s", errs.String())
	return string(out)
}

// training is the command that trains a few steps into a folder.
func training(arch, out string, args ...string) []string {
	if arch == "plain" {
		args = append(args, "--set", "batch.sampler=by_dataset", "--set", "loss.form=weighted_circle")
	}
	return append([]string{"train", "recipe.yaml", "--data", "data", "--set", "model.arch=" + arch, "--set", "train.steps=100",
		"--set", "data.size=16", "--json", "--out", out}, args...)
}

// hash trains and returns the hash of all parameters.
func (p program) hash(t *testing.T, args []string) string {
	t.Helper()
	var result struct {
		ParameterHash string `json:"parameter_hash"`
	}
	require.NoError(t, json.Unmarshal([]byte(p.run(t, args...)), &result))
	require.NotEmpty(t, result.ParameterHash)
	return result.ParameterHash
}

// A program of its own module trains with what it registered: the same parameters with one worker, with two,
// and after an interruption. An architecture made of metrix's layers takes the fastest engine, a Gorgonia graph
// the one that computes it.
func TestProgramOfAnotherModule(t *testing.T) {
	testenv.Long(t)
	p := build(t)
	for _, arch := range []string{"plain", "perceptron"} {
		t.Run(arch, func(t *testing.T) {
			whole := p.hash(t, training(arch, arch+"1", "--workers", "1"))
			p.interrupt(t, arch+"2", training(arch, arch+"2", "--workers", "2"))
			require.Equal(t, whole, p.hash(t, training(arch, arch+"2", "--workers", "2", "--resume")))
			require.Contains(t, p.run(t, "eval", "--checkpoint", arch+"2", "--data", "data", "--layout", "csv"), "R@1")
		})
	}
	t.Run("sum", p.addsItsLossesToASum)
	require.Contains(t, p.run(t, "embed", "plain1", "data", "--out", "plain.npy"), filepath.Join(p.dir, "extend")+" serve plain1", "the next command")
	p.run(t, "export", "--checkpoint", "plain1", "--output", "plain.onnx")
	p.run(t, "export", "--checkpoint", "perceptron1", "--output", "perceptron.safetensors")
	for want, args := range map[string][]string{
		"layer mlp is external":            {"export", "--checkpoint", "perceptron1", "--output", "perceptron.onnx"},
		"onednn cannot compute the archit": training("perceptron", "refused", "--set", "engine.name=onednn"),
	} {
		out, err := p.command(args...).CombinedOutput()
		require.Error(t, err)
		require.Contains(t, string(out), want)
	}
}

// addsItsLossesToASum trains both kinds of registered loss as further terms. The program's sup_ap is its weighted_circle.
func (p program) addsItsLossesToASum(t *testing.T) {
	hash := func(out, workers, second, third string) string {
		return p.hash(t, training("plain", out, "--workers", workers, "--set", "train.steps=3", "--set", "memory.size=48",
			"--set", "loss.second={form: "+second+"}", "--set", "loss.third={form: "+third+"}"))
	}
	whole := hash("sum", "1", "circle, weight: 0.5", "weighted_circle")
	require.Equal(t, whole, hash("own", "2", "circle, weight: 0.5", "sup_ap"))
	require.NotEqual(t, whole, hash("no-second", "1", "circle, weight: 0", "weighted_circle"))
	require.NotEqual(t, whole, hash("no-third", "1", "circle, weight: 0.5", "none"))
}

// docs/guides/extending.md shows the example's code.
func TestPageShowsTheProgram(t *testing.T) {
	page, err := os.ReadFile("../docs/guides/extending.md")
	require.NoError(t, err)
	files, err := filepath.Glob("../examples/extend/*.go")
	require.NoError(t, err)
	var code []byte
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		code = append(code, text...)
	}
	listings := strings.Split(string(page), "```go\nfunc ")[1:]
	require.NotEmpty(t, listings)
	for _, listing := range listings {
		function, _, _ := strings.Cut(listing, "```")
		require.Contains(t, string(code), "func "+function)
	}
}

// interrupt stops a run after its first steps.
func (p program) interrupt(t *testing.T, out string, args []string) {
	t.Helper()
	cmd := p.command(args...)
	require.NoError(t, cmd.Start())
	require.Eventually(t, func() bool {
		log, err := os.ReadFile(filepath.Join(p.dir, out, "steps.jsonl"))
		return err == nil && bytes.Count(log, []byte("\n")) > 3
	}, time.Minute, 5*time.Millisecond)
	require.NoError(t, cmd.Process.Signal(syscall.SIGINT))
	require.Error(t, cmd.Wait())
	require.Equal(t, 130, cmd.ProcessState.ExitCode(), "it was to be stopped on the way")
}

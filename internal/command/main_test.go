package command

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/command/coordinatorcmd"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/testenv"
)

// asProgram makes the test binary be one of the programs: tests start real processes that way.
const asProgram = "METRIX_TEST_PROGRAM"

func TestMain(m *testing.M) {
	program := os.Getenv(asProgram)
	if program == "" && os.Getenv("METRIX_SUPERVISED") != "" {
		program = "metrix" // a worker that train started
	}
	switch program {
	case "":
		os.Exit(testenv.Run(m))
	case "metrix":
		os.Exit(cli.Main(NewMetrix()))
	case "coordinator":
		os.Exit(cli.Main(coordinatorcmd.New()))
	case "worker":
		os.Exit(cli.Main(NewWorker()))
	case "nats-server":
		os.Exit(serveNATS(os.Args[1]))
	}
	panic(program)
}

// program prepares the test binary to run as one of the programs.
func program(t *testing.T, name string, args ...string) *exec.Cmd {
	t.Helper()
	exe, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.Command(exe, args...)
	cmd.Env = append(os.Environ(), asProgram+"="+name)
	return cmd
}

// tinyRecipe trains 20 steps in a moment.
const tinyRecipe = `
name: tiny
seed: 3
data: {size: 16, resize: 18, augment: {scale: [0.5, 1], color: 0.2}}
model: {arch: conv4, width: 8, dim: 16, norm: group}
loss: {form: multi_similarity}
mix: {level: embed}
batch: {classes: 8, images: 3, shards: 4}
train: {steps: 20, eval_every_epochs: 0}
eval: {recall: [1, 2, 4, 8]}
workers: 2
engine: {name: gorgonia}
`

// workspace is a folder with a recipe and a small data set.
type workspace struct{ dir, recipe, data string }

func newWorkspace(t *testing.T) workspace {
	t.Helper()
	dir := t.TempDir()
	w := workspace{dir, filepath.Join(dir, "tiny.yaml"), filepath.Join(dir, "data")}
	require.NoError(t, os.WriteFile(w.recipe, []byte(tinyRecipe), 0o644))
	require.NoError(t, dataset.Synth(t.Context(), w.data, dataset.SynthConfig{Classes: 12, Images: 5, Side: 24, Seed: 1}))
	return w
}

// essentials has the names of the tests that train even under -short.
var essentials sync.Map

// essential keeps a test in make test, as the whole run of a main command.
func essential(t *testing.T) { essentials.Store(t.Name(), true) }

// trains skips a test under -short, unless it is essential. The race pass skips those too: it watches workers in package worker.
func trains(t *testing.T) {
	t.Helper()
	test, _, _ := strings.Cut(t.Name(), "/")
	if _, isEssential := essentials.Load(test); !isEssential || testenv.UnderRace {
		testenv.Long(t)
	}
}

// execute runs a command in this process and returns its output, error and exit code.
func execute(cmd *cobra.Command, args ...string) (stdout, stderr string, code int, err error) {
	for _, name := range []string{"ONEDNN_MAX_CPU_ISA", "OPENBLAS_CORETYPE"} { // a command sets them for its own process, not for later tests
		if os.Getenv(name) == "" {
			defer os.Unsetenv(name)
		}
	}
	var out, errs bytes.Buffer
	cmd.SetOut(&out)
	cmd.SetErr(&errs)
	cmd.SetArgs(args)
	err = cli.Execute(cmd)
	return out.String(), errs.String(), cli.ExitCode(err), err
}

// train runs metrix train --json and returns its object.
func (w workspace) train(t *testing.T, args ...string) trainReport {
	t.Helper()
	trains(t)
	args = append([]string{"train", w.recipe, "--data", w.data, "--json"}, args...)
	out, errs, _, err := execute(NewMetrix(), args...)
	require.NoError(t, err, errs)
	var r trainReport
	require.NoError(t, json.Unmarshal([]byte(out), &r), out)
	return r
}

func TestErrorsAreOneSentenceWithARemedy(t *testing.T) {
	w := newWorkspace(t)
	full := filepath.Join(w.dir, "full")
	require.NoError(t, os.MkdirAll(filepath.Join(full, "checkpoints"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(full, "recipe.yaml"), []byte(tinyRecipe), 0o644))
	dangling := filepath.Join(w.dir, "dangling")
	require.NoError(t, os.Symlink("no/such/folder", dangling))
	broken := filepath.Join(w.dir, "broken.yaml")
	require.NoError(t, os.WriteFile(broken, []byte("name: broken\noptimiser: {lr: 1}\n"), 0o644))
	for _, c := range []struct {
		args []string
		want []string
	}{
		{[]string{"train", "missing.yaml"}, []string{"missing.yaml", "give a recipe file"}},
		{[]string{"train", broken}, []string{"broken.yaml:2", "optimiser", "optimizer"}},
		{[]string{"train", w.recipe, "--data", "nowhere"}, []string{"nowhere", "does not exist"}},
		{[]string{"train", w.recipe}, []string{"--data"}},
		{[]string{"train", w.recipe, "--data", w.data, "--out", full}, []string{full, "--resume"}},
		{[]string{"train", w.recipe, "--data", w.data, "--out", w.dir + "/none", "--resume"}, []string{"no run to resume"}},
		{[]string{"train", w.recipe, "--data", w.data, "--out", full, "--resume", "--set", "optimizer.lr=1"}, []string{"optimizer.lr is 1 instead of 0.001", "--out", "--resume can change", "--from"}},
		{[]string{"train", w.recipe, "--data", w.data, "--out", w.dir + "/new", "--from", w.data}, []string{"--from", "no checkpoint"}},
		{[]string{"train", w.recipe, "--data", w.data, "--out", w.data}, []string{w.data, "no run"}},
		{[]string{"train", w.recipe, "--data", w.data, "--out", w.data, "--resume"}, []string{w.data, "no run"}},
		{[]string{"train", w.recipe, "--data", w.data, "--out", w.recipe}, []string{w.recipe, "--out"}},
		{[]string{"train", w.recipe, "--data", w.data, "--out", dangling}, []string{dangling, "--out"}},
		{[]string{"sweep", w.recipe, "--data", w.data, "--out", dangling}, []string{dangling, "--out"}},
		{[]string{"train", w.recipe, "--data", w.data, "--workers", "0"}, []string{"--workers", "1 or more"}},
		{[]string{"sweep", w.recipe, "--data", w.data, "--workers", "-3"}, []string{"--workers", "1 or more"}},
		{[]string{"train", w.recipe, "--data", w.data, "--set", "train.steps", "10"}, []string{"train.steps", "key=value"}},
		{[]string{"train", w.recipe, "--data", w.data, "--set", "model.archh=x"}, []string{"archh"}},
		{[]string{"train", w.recipe, "--data", w.data, "--out", w.dir + "/engine", "--set", "engine.name=cuda"}, []string{"cuda"}},
		{[]string{"train"}, []string{"metrix train RECIPE"}},
		{[]string{"nonsense"}, []string{"nonsense"}},
		{[]string{"trian"}, []string{`unknown command "trian" for "metrix"; Did you mean this? train`}},
		{[]string{"completion", "bash", "more"}, []string{"usage: metrix completion bash"}},
		{[]string{"help", "trian"}, []string{"Did you mean this? train; usage: metrix help"}},
		{[]string{"eval", "--checkpoint", "nowhere", "--data", w.data}, []string{"nowhere"}},
		{[]string{"eval", "--checkpoint", full, "--data", w.data}, []string{full, "no checkpoint"}},
		{[]string{"eval", "--checkpoint", w.recipe, "--data", w.data}, []string{w.recipe, "no checkpoint"}},
		{[]string{"eval", "--checkpoint", full, "--data", w.data, "--recall", "0"}, []string{"--recall", "at least 1"}},
		{[]string{"status", "nowhere"}, []string{"nowhere", "does not exist"}},
		{[]string{"status", full}, []string{"--resume"}},
		{[]string{"data", "verify", "nowhere"}, []string{"nowhere"}},
		{[]string{"train", "--colour", w.recipe}, []string{"colour"}},
	} {
		t.Run(strings.Join(c.args, " "), func(t *testing.T) {
			_, _, code, err := execute(NewMetrix(), c.args...)
			require.Error(t, err)
			require.Equal(t, cli.ExitUsage, code, "%v", err)
			text := usererror.Sentence(err)
			require.NotContains(t, text, "goroutine")
			for _, part := range c.want {
				require.Contains(t, text, part)
			}
			require.Less(t, len(text), 600, text)
		})
	}
	require.NoDirExists(t, filepath.Join(w.dir, "engine"), "nothing was begun")
}

// What fails after something was started says so, too, and leaves nothing behind.
func TestTrainWithoutNATS(t *testing.T) {
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "run")
	_, _, code, err := execute(NewMetrix(), "train", w.recipe, "--data", w.data, "--out", out, "--nats", "nats://127.0.0.1:1")
	require.Equal(t, cli.ExitFailure, code)
	require.ErrorContains(t, err, "--nats")
	require.NoDirExists(t, out)
}

func TestCoordinatorAndWorkerRefuseWrongFlags(t *testing.T) {
	_, _, code, err := execute(coordinatorcmd.New(), "--peers", "a:1")
	require.Equal(t, cli.ExitUsage, code)
	require.ErrorContains(t, err, "a:1 must be formatted as key=value")
	_, _, code, err = execute(coordinatorcmd.New(), "--id", "a", "--raft-addr", "h:1", "--peers", "b=h:1")
	require.Equal(t, cli.ExitUsage, code)
	require.ErrorContains(t, err, "not among its peers")
	_, _, code, err = execute(NewWorker(), "--nats", "nats://127.0.0.1:1")
	require.Equal(t, cli.ExitUsage, code)
	require.ErrorContains(t, err, "--recipe")
	_, _, code, err = execute(NewWorker(), "--recipe", "missing.yaml", "--nats", "nats://127.0.0.1:1")
	require.Equal(t, cli.ExitUsage, code, "a wrong recipe waits for nobody")
	require.ErrorContains(t, err, "missing.yaml")
	_, _, code, err = execute(NewWorker(), "--run", "x", "--set", "seed=2")
	require.Equal(t, cli.ExitUsage, code)
	require.ErrorContains(t, err, "--set")
	t.Setenv("METRIX_THREADS", "many")
	_, _, code, err = execute(NewWorker(), "--run", "x")
	require.Equal(t, cli.ExitUsage, code)
	require.ErrorContains(t, err, "METRIX_THREADS")
}

func ExampleNewMetrix() {
	cmd := NewMetrix()
	for _, c := range cmd.Commands() {
		fmt.Println(c.Name())
	}
	// Output:
	// audit
	// certs
	// compare
	// coordinators
	// data
	// doctor
	// embed
	// eval
	// export
	// fetch
	// help
	// job
	// runs
	// search
	// serve
	// status
	// sweep
	// train
	// version
	// worker
}

package command

import (
	"context"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/engine/onednn"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// TestDifferentProcessorsTrainOneRun: a run computes with the instructions of the worker that created it. One
// that has more gives the same bits; one that has fewer is refused.
func TestDifferentProcessorsTrainOneRun(t *testing.T) {
	testenv.Long(t)
	e := recipe.Engine{Precision: "f32", ISA: "auto"}
	if devices.FixISA(&e); e.ISA != "avx512_core" {
		t.Skip("this needs a processor with AVX-512, which can also do as if it had none")
	}
	var engines []string
	if _, err := onednn.Find(engine.F32); err == nil {
		engines = append(engines, "onednn")
	}
	// Gorgonia's products are the same on all levels without OpenBLAS, or if the environment selects its kernels.
	if gorgonia.FindBLAS() != (gorgonia.BLAS{}) && os.Getenv("OPENBLAS_CORETYPE") == "" {
		engines = append(engines, "gorgonia")
	}
	if len(engines) == 0 {
		t.Skip("this needs oneDNN, or an OpenBLAS whose kernels engine.isa selects")
	}
	w := newWorkspace(t)
	c := startByHand(t, w, 1)
	for _, engine := range engines {
		// start starts a worker of a run, and waits until the run is created.
		start := func(name, kind, limit string) *exec.Cmd {
			t.Setenv("ONEDNN_MAX_CPU_ISA", limit)
			id := engine + "-" + kind
			cmd := c.worker(id+name, filepath.Join(w.dir, id), "--run", id, "--engine", engine, "--min-workers", "2")
			require.Eventually(t, func() bool {
				_, err := c.client.Describe(context.Background(), run.ID(id))
				return err == nil
			}, time.Minute, 10*time.Millisecond)
			return cmd
		}
		hash := func(kind string, workers ...*exec.Cmd) string {
			for _, cmd := range workers {
				require.NoError(t, cmd.Wait())
			}
			r, err := rundir.ReadResult(filepath.Join(w.dir, engine+"-"+kind))
			require.NoError(t, err)
			return r.ParameterHash
		}
		want := hash("narrow", start("a", "narrow", "AVX2"), start("b", "narrow", "AVX2"))
		require.Equal(t, want, hash("mixed", start("a", "mixed", "AVX2"), start("b", "mixed", "")))

		first, refused := start("a", "wide", ""), start("b", "wide", "AVX2")
		if engine == "onednn" { // OpenBLAS has a variable of its own
			require.Error(t, refused.Wait())
			require.Contains(t, []int{cli.ExitElsewhere, cli.ExitFailure}, refused.ProcessState.ExitCode(), "neither fails a Job")
			refused = start("c", "wide", "")
		}
		require.NotEqual(t, want, hash("wide", first, refused))
	}
}

// The library trains with the instructions of its recipe as the command does. It refuses if its process already computes with others.
func TestTheLibraryKeepsToTheInstructionSet(t *testing.T) {
	testenv.Long(t)
	set := []string{"engine.name=onednn", "engine.isa=sse41", "train.steps=2", "data.refit=no", "workers=1"}
	train := func(dir, out string) error {
		_, err := Library{Recipe: filepath.Join(dir, "tiny.yaml"), Data: filepath.Join(dir, "data"), Out: filepath.Join(dir, out), Set: set}.Train(t.Context())
		return err
	}
	if flag.Arg(0) == "inside" {
		require.NoError(t, train(flag.Arg(1), "library"))
		return
	}
	needOneDNNWithAVX2(t)
	w := newWorkspace(t)
	said, err := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "inside", w.dir).CombinedOutput()
	require.NoError(t, err, string(said))
	args := []string{"train", w.recipe, "--data", w.data, "--out", filepath.Join(w.dir, "command")}
	for _, setting := range set {
		args = append(args, "--set", setting)
	}
	says(t, args...)
	requireSameParameters(t, filepath.Join(w.dir, "command"), filepath.Join(w.dir, "library"))

	limit := os.Getenv("ONEDNN_MAX_CPU_ISA")
	require.ErrorContains(t, train(w.dir, "late"), "start the program with ONEDNN_MAX_CPU_ISA=SSE41")
	require.Equal(t, limit, os.Getenv("ONEDNN_MAX_CPU_ISA"))
}

// The first pod of a self-contained Job trains without waiting for others. One on an older processor ends alone, and says why.
func TestAPodOnAnotherProcessorEndsAlone(t *testing.T) {
	e := recipe.Engine{Precision: "f32", ISA: "auto"}
	devices.FixISA(&e)
	if _, err := onednn.Find(engine.F32); err != nil || !strings.HasPrefix(e.ISA, "avx") {
		t.Skip("this needs oneDNN and a processor with AVX2, which can also do as if it had none")
	}
	w := newWorkspace(t)
	out, flags := filepath.Join(w.dir, "job"), []string{"--in-pod", "--address=lo", "--set=engine.name=onednn", "--set", endless}
	first := w.startTask(t, nil, out, flags...)
	waitForStep(t, out, 1)
	require.Contains(t, w.startTask(t, []string{"ONEDNN_MAX_CPU_ISA=SSE41"}, out, flags...).ends(cli.ExitElsewhere), "set ONEDNN_MAX_CPU_ISA=")
	second := w.startTask(t, nil, out, flags...)
	waitForWorkers(t, out, 2)
	for _, k := range []task{first, second} {
		require.NoError(t, k.Process.Signal(syscall.SIGTERM))
		k.ends(cli.ExitInterrupted)
	}
}

// The recipe.yaml of a run repeats it, also if the run could not take the instruction set that it was given.
func TestARunsRecipeHasTheInstructionSetInUse(t *testing.T) {
	w, out, train := inOneDNN(t)
	said, err := train("SSE41", "--set=engine.isa=avx2")
	require.NoError(t, err, said)
	require.Equal(t, 1, strings.Count(said, "a run that begins here has engine.isa=sse41"), said)
	said, err = train("SSE41", "--set=engine.isa=avx2", "--resume")
	require.NoError(t, err, said)
	require.NotContains(t, said, "engine.isa", "a new run would have the same level")

	repeated := filepath.Join(w.dir, "repeated")
	said, err = onProcessor(t, "", "train", rundir.RecipeFile(out), "--data", w.data, "--out", repeated)
	require.NoError(t, err, said)
	require.NotContains(t, said, "engine.isa")
	requireSameParameters(t, out, repeated)
}

// A standalone worker creates the run with the instruction set that it uses, so that workers on newer processors can join it.
func TestAWorkerCreatesTheRunWithTheInstructionSetInUse(t *testing.T) {
	w, out, _ := inOneDNN(t)
	c := startByHand(t, w, 1)
	flags := []string{"--run=mixed", "--engine=onednn", "--min-workers=2", "--set=engine.isa=avx2", "--set=train.steps=2"}
	t.Setenv("ONEDNN_MAX_CPU_ISA", "SSE41")
	older := c.worker("older", out, flags...)
	require.Eventually(t, func() bool {
		_, err := c.client.Describe(t.Context(), "mixed")
		return err == nil
	}, time.Minute, 10*time.Millisecond)
	t.Setenv("ONEDNN_MAX_CPU_ISA", "")
	require.NoError(t, c.worker("newer", out, flags...).Wait())
	require.NoError(t, older.Wait())
	r, err := rundir.ReadRecipe(out)
	require.NoError(t, err)
	require.Equal(t, "sse41", r.Engine.ISA)
}

func needOneDNNWithAVX2(t *testing.T) {
	if !strings.HasPrefix(onednn.ISA(), "avx") {
		t.Skip("this needs oneDNN and a processor with AVX2")
	}
}

// inOneDNN returns a workspace, and a function that trains its recipe in the folder out with a limit for oneDNN.
func inOneDNN(t *testing.T) (w workspace, out string, train func(limit string, flags ...string) (string, error)) {
	trains(t)
	needOneDNNWithAVX2(t)
	w = newWorkspace(t)
	out = filepath.Join(w.dir, "run")
	return w, out, func(limit string, flags ...string) (string, error) {
		return onProcessor(t, limit, append([]string{"train", w.recipe, "--data", w.data, "--out", out, "--workers=1",
			"--set=engine.name=onednn", "--set=train.steps=2", "--set=data.refit=no"}, flags...)...)
	}
}

// A job under Slurm keeps no log of its coordinator, so only the checkpoint can tell that the next node rounds differently.
func TestACheckpointNeedsItsInstructionSet(t *testing.T) {
	_, out, train := inOneDNN(t)
	said, err := train("AVX2")
	require.NoError(t, err, said)
	want, err := rundir.ReadResult(out)
	require.NoError(t, err)

	require.NoError(t, os.RemoveAll(rundir.Coordinator(out)))
	said, err = train("SSE41", "--resume", "--set=train.steps=3")
	require.Error(t, err)
	require.Contains(t, said, "to continue, set ONEDNN_MAX_CPU_ISA=AVX2")
	got, err := rundir.ReadResult(out)
	require.NoError(t, err)
	require.Equal(t, want, got)

	require.NoError(t, os.RemoveAll(rundir.Coordinator(out)))
	said, err = train("SSE41", "--resume")
	require.NoError(t, err, "a finished run trains no step: %s", said)

	said, err = train("AVX2", "--resume", "--set=train.steps=3") // The other processor has left no trace in the coordinator's log.
	require.NoError(t, err, said)
}

// The coordinator still has the run, with the level of its first start.
func TestARunWithoutACheckpointBeginsAgainWithAnotherInstructionSet(t *testing.T) {
	w, out, train := inOneDNN(t)
	first := program(t, "metrix", "train", w.recipe, "--data", w.data, "--out", out, "--workers=1",
		"--set=engine.name=onednn", "--set=data.refit=no", "--set", endless, "--set=train.eval_every_epochs=0", "--set=train.checkpoint_every_steps=0")
	first.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	require.NoError(t, first.Start())
	waitForStep(t, out, 1)
	require.NoError(t, syscall.Kill(-first.Process.Pid, syscall.SIGKILL))
	require.Error(t, first.Wait())
	require.NoDirExists(t, rundir.Checkpoints(out))

	said, err := train("SSE41", "--resume", "--set=train.eval_every_epochs=0", "--set=train.checkpoint_every_steps=0")
	require.NoError(t, err, said)
	require.Contains(t, said, "a run that begins here has engine.isa=sse41")
	repeated := filepath.Join(w.dir, "repeated")
	said, err = onProcessor(t, "", "train", rundir.RecipeFile(out), "--data", w.data, "--out", repeated)
	require.NoError(t, err, said)
	requireSameParameters(t, out, repeated)
}

// The pods of a Job state the same level at each start, also if the run has taken another, and the coordinators have lost it.
func TestAWorkerKeepsTheInstructionSetOfACheckpoint(t *testing.T) {
	w, out, train := inOneDNN(t)
	said, err := train("SSE41", "--set=engine.isa=avx2")
	require.NoError(t, err, said)
	c := startByHand(t, w, 1)
	require.NoError(t, c.worker("w", out, "--min-workers=1", "--set=engine.name=onednn", "--set=engine.isa=avx2", "--set=train.steps=3").Wait())
	m, err := rundir.NewestManifest(t.Context(), out)
	require.NoError(t, err)
	require.EqualValues(t, 3, m.Step)
	require.Contains(t, m.Recipe, "isa: sse41")
	require.Contains(t, m.Extra[checkpoint.Engine], ", sse41,")
}

// A pod whose output folder is in a bucket trains alone. Its replacement may get a node that fits, so its error is no usage error.
func TestAPodOnAnotherProcessorDoesNotFailItsJob(t *testing.T) {
	w, _, _ := inOneDNN(t)
	buckettest.StrictStore(t)
	pod := func(limit, steps string) task {
		return w.startTask(t, []string{"ONEDNN_MAX_CPU_ISA=" + limit}, "s3://runs/job", "--in-pod", "--address=lo", "--workers=1",
			"--set=engine.name=onednn", "--set=data.refit=no", "--set=train.steps="+steps)
	}
	pod("AVX2", "2").ends(cli.ExitOK)
	require.Contains(t, pod("SSE41", "3").ends(cli.ExitFailure), "set ONEDNN_MAX_CPU_ISA=AVX2")
	pod("AVX2", "3").ends(cli.ExitOK)
}

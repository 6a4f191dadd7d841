package command

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
	"github.com/metrixml/metrix/internal/testenv"
)

// longCommand is a row of the table of signals. In its texts, OUT is an empty folder.
type longCommand struct {
	line   string
	writes string // a file that it has made when it ends well; empty if it only prints or waits
	run    string // the folder of the run that it trains until it is stopped
	begun  string // a file that shows that it is at work; without this and run, it is held at its first request to the bucket
	more   string // flags that keep it at work
}

func longCommands(w workspace, nats string) []longCommand {
	images, _ := filepath.Glob(filepath.Join(w.data, "*", "*.JPG"))
	image := images[0]
	recipe := w.recipe + " --data " + w.data + " --set workers=1 --set train.steps=2"
	const model, pack = "s3://runs/model", "s3://runs/pack"
	return []longCommand{
		{line: "train " + recipe + " --json --out OUT/run", writes: "OUT/run/report.html", run: "OUT/run", more: "--set " + endless},
		{line: "sweep " + recipe + " --seeds 1 --out OUT", writes: "OUT/table.md", run: "OUT/tiny-s1", more: "--set " + endless},
		{line: "worker --recipe " + recipe + " --nats " + nats + " --rename --out OUT/run", writes: "OUT/run/result.json", run: "OUT/run", more: "--set " + endless},
		{line: "embed " + model + " " + w.data + " --out OUT/index.npy", writes: "OUT/index.npy"},
		{line: "audit " + model + " " + w.data + " --out OUT/audit", writes: "OUT/audit/index.html"},
		{line: "eval " + model + " " + w.data + " --predictions OUT/all.csv", writes: "OUT/all.csv"},
		{line: "export " + model + " --out OUT/model.onnx", writes: "OUT/model.onnx"},
		{line: "fetch " + model + " OUT/run", writes: "OUT/run/report.html"},
		{line: "data pack " + w.data + " s3://runs/packsOUT"},
		{line: "data synth OUT/data --classes 2 --side 16", writes: "OUT/data", begun: "OUT/*", more: "--classes 500 --side 256"},
		{line: "data verify " + pack},
		{line: "data info " + pack},
		{line: "eval " + model + " " + w.data},
		{line: "search " + model + " --index s3://runs/index.npy " + image},
		{line: "serve " + model + " --listen 127.0.0.1:0"},
		{line: "job " + w.recipe + " --data " + pack + " --out s3://runs/jobs --image worker"},
	}
}

// closedPipe returns a pipe without a reader, as when tee has ended.
func closedPipe(t *testing.T) *os.File {
	t.Helper()
	reader, writer, err := os.Pipe()
	require.NoError(t, err)
	require.NoError(t, reader.Close())
	t.Cleanup(func() { _ = writer.Close() })
	return writer
}

// start starts the command with a closed pipe as its output.
func (c longCommand) start(t *testing.T, out, more string) *exec.Cmd {
	t.Helper()
	cmd := program(t, "metrix", strings.Fields(strings.ReplaceAll(c.line, "OUT", out)+" "+more)...)
	cmd.Stdout = closedPipe(t)
	if c.makesFiles() { // the others would end at their first note
		cmd.Stderr = cmd.Stdout
	}
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	return cmd
}

func (c longCommand) makesFiles() bool { return c.writes != "" || strings.Contains(c.line, "OUT") }

func TestEveryLongCommandAgainstEverySignal(t *testing.T) {
	testenv.Long(t)
	w := newWorkspace(t)
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	store := buckettest.StrictStore(t)
	w.train(t, "--out=s3://runs/model", "--workers=1", "--set=train.steps=1")
	says(t, "data", "pack", w.data, "s3://runs/pack")
	says(t, "embed", "s3://runs/model", w.data, "--out=s3://runs/index.npy")
	var atRequest atomic.Pointer[func()]
	store.Delay(func(*http.Request) time.Duration {
		if hold := atRequest.Load(); hold != nil {
			(*hold)()
		}
		return 0
	})
	cluster := startByHand(t, w, 1)

	for _, c := range longCommands(w, cluster.url) {
		name := strings.Join(regexp.MustCompile(`^[a-z ]+ |--predictions `).FindAllString(c.line, -1), "")
		t.Run(name+"closed pipe", func(t *testing.T) {
			out := t.TempDir()
			cmd := c.start(t, out, "")
			err := cmd.Wait()
			if !c.makesFiles() {
				require.Equal(t, syscall.SIGPIPE, cmd.ProcessState.Sys().(syscall.WaitStatus).Signal(), err)
				return
			}
			require.NoError(t, err)
			_, err = os.Stat(strings.ReplaceAll(c.writes, "OUT", out))
			require.True(t, c.writes == "" || err == nil, err)
		})
		for _, s := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
			t.Run(fmt.Sprint(name, s), func(t *testing.T) {
				if s == syscall.SIGHUP && signal.Ignored(s) {
					t.Skip("the test runs under nohup")
				}
				c.requireStops(t, s, &atRequest)
			})
		}
	}
}

// requireStops sends a signal to the command while it is at work. A run must then have a checkpoint of its last step.
func (c longCommand) requireStops(t *testing.T, s syscall.Signal, atRequest *atomic.Pointer[func()]) {
	out := t.TempDir()
	asked := make(chan struct{})
	sent := make(chan struct{})
	hold := sync.OnceFunc(func() {
		close(asked)
		select {
		case <-sent:
		case <-t.Context().Done():
		}
	})
	atRequest.Store(&hold)
	defer atRequest.Store(nil)
	cmd := c.start(t, out, c.more)
	run := strings.ReplaceAll(c.run, "OUT", out)
	if run != "" {
		waitForStep(t, run, 1)
	} else {
		require.Eventually(t, func() bool {
			files, _ := filepath.Glob(strings.ReplaceAll(c.begun, "OUT", out))
			select {
			case <-asked:
				return true
			default:
				return len(files) > 0
			}
		}, time.Minute, 5*time.Millisecond)
	}
	require.NoError(t, cmd.Process.Signal(s))
	close(sent)
	err := cmd.Wait()
	if run == "" { // it may have had nothing left to do
		require.Contains(t, []int{cli.ExitInterrupted, cli.ExitOK}, cmd.ProcessState.ExitCode(), err)
		return
	}
	require.Equal(t, cli.ExitInterrupted, cmd.ProcessState.ExitCode(), err)
	require.EqualValues(t, lastStep(t, run), savedStep(run))
}

func TestARunUnderNohupOutlivesAHangUp(t *testing.T) {
	testenv.Long(t)
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "run")
	train := program(t, "metrix", "train", w.recipe, "--data", w.data, "--out", out, "--workers=1", "--set", endless)
	cmd := exec.Command("nohup", train.Args...)
	cmd.Env = train.Env
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	waitForStep(t, out, 1)
	require.NoError(t, cmd.Process.Signal(syscall.SIGHUP))
	waitForStep(t, out, lastStep(t, out)+20)
	require.Zero(t, savedStep(out))
	require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	require.Error(t, cmd.Wait())
	require.EqualValues(t, lastStep(t, out), savedStep(out))
}

// The coordinator has written its log to the closed pipe before it answers.
func TestACoordinatorOutlivesItsReaderUntilASignal(t *testing.T) {
	cluster := startByHand(t, newWorkspace(t), 0)
	for _, s := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
		if s == syscall.SIGHUP && signal.Ignored(s) {
			continue
		}
		cmd := program(t, "coordinator", "--id=c", "--nats", cluster.url, "--data-dir", t.TempDir())
		cmd.Stderr = closedPipe(t)
		require.NoError(t, cmd.Start())
		t.Cleanup(func() { _ = cmd.Process.Kill() })
		require.Eventually(t, func() bool {
			_, err := cluster.client.Status(t.Context())
			return err == nil
		}, time.Minute, 5*time.Millisecond)
		require.NoError(t, cmd.Process.Signal(s))
		require.NoError(t, cmd.Wait(), s)
	}
}

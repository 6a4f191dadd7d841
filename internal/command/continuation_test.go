package command

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/testenv/browsertest"
)

func TestAContinuationKeepsItsArgumentsButNoPassword(t *testing.T) {
	for want, args := range map[string][]string{
		`cd '/a b' && metrix train 'it'\''s' --resume`:         {"metrix", "train", "it's"},
		`cd '/a b' && metrix train --resume -- -x`:             {"metrix", "train", "--", "-x"},
		`cd '/a b' && metrix train a --resume`:                 {"metrix", "train", "--nats", "nats://secret@host", "a"},
		`cd '/a b' && metrix train b --resume`:                 {"metrix", "train", "b", "--nats=nats://secret@host"},
		`cd '/a b' && metrix train --nats nats://h c --resume`: {"metrix", "train", "--nats", "nats://h", "c"},
	} {
		require.Equal(t, want, commandLine("/a b", args, []string{"--resume"}))
	}
}

// The command on the page of a killed run is typed into a shell in another folder, and continues that run.
func TestTheDashboardContinuesAKilledRunInABrowser(t *testing.T) {
	browser := browsertest.Find(t)
	w := newWorkspace(t)
	folder := filepath.Join(w.dir, `it's  "<b>" $HOME`)
	require.NoError(t, os.MkdirAll(filepath.Join(folder, "runs", "tiny"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(folder, "runs", "tiny", "taken"), nil, 0o644))
	require.NoError(t, os.Rename(w.data, filepath.Join(folder, `my 'photos'`)))
	out := filepath.Join(folder, "runs", "tiny-2")
	start := func(cmd *exec.Cmd) (tab *browsertest.Tab, output func() string) {
		log, err := os.CreateTemp(w.dir, "log")
		require.NoError(t, err)
		defer log.Close()
		cmd.Stdout, cmd.Stderr = log, log
		require.NoError(t, cmd.Start())
		t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
		output = task{cmd, t, log.Name()}.output
		address := regexp.MustCompile(`http://127\S+/\w{26}/`)
		require.Eventually(t, func() bool { return address.MatchString(output()) }, time.Minute, 5*time.Millisecond)
		return browser.NewTab(t, address.FindString(output())), output
	}

	killed := program(t, "metrix", "train", w.recipe, "--data", `my 'photos'`, "--workers", "1", "--set", endless, "--set", "train.checkpoint_every_steps=5")
	killed.Dir = folder
	tab, _ := start(killed)
	tab.AwaitText("#stages", "Last checkpoint")
	require.NoError(t, killed.Process.Kill())
	tab.AwaitText("#gone", "Cut off")
	require.NoFileExists(t, rundir.ReportFile(out))
	reached := lastStep(t, out)

	// The shell's last command takes its place, so that the signal reaches metrix.
	shell := exec.Command("sh", "-c", strings.Replace(tab.Text(".command"), " && ", " && exec ", 1))
	shell.Env = killed.Env
	tab, output := start(shell)
	waitForStep(t, out, reached+5)
	require.Contains(t, output(), "continuing from")
	tab.Await(`performance.getEntriesByType("resource").some(request => request.name.includes("refresh"))`)
	require.NoError(t, shell.Process.Signal(os.Interrupt))
	tab.AwaitText("body", "The run stopped after step")
	_ = shell.Wait() // An interrupted command does not exit with 0.
}

func TestACoordinatorsDashboardFollowsKilledWorkersInABrowser(t *testing.T) {
	browser := browsertest.Find(t)
	w := newWorkspace(t)
	address := freeAddresses(t, 1)[0]
	c := startGroup(t, w, 1, func(args ...string) *exec.Cmd { return program(t, "coordinator", append(args, "--http", address)...) })
	out := filepath.Join(w.dir, "run")
	flags := []string{"--set", endless, "--set", "train.eval_every_steps=10", "--min-workers", "2"}
	first, second := c.worker("w0", out, flags...), c.worker("w1", out, flags...)
	waitForStep(t, out, 1)
	tab := browser.NewTab(t, "http://"+address)
	tab.AwaitText("body", "So far, the run keeps the model of step")

	require.NoError(t, second.Process.Kill())
	tab.AwaitText("#workers0", "Lost w1")
	require.NoError(t, first.Process.Kill())
	tab.AwaitText("#stages", "Cut off")
	require.NotContains(t, tab.Text("#stages .spread"), "left")
	tab.RequireWhole()

	c.worker("w2", out, flags...)
	tab.AwaitText("#workers0 table", "w2")
	require.NotContains(t, tab.Text("#stages"), "Cut off")

	require.NoError(t, c.coordinators["c0"].Process.Kill())
	tab.AwaitText("#gone", "The coordinator that serves this page does not answer.")
}

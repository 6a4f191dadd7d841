package command

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/testenv"
)

var (
	savedFile    = regexp.MustCompile("(?s)as `(\\S+)`:\n\n```yaml\n(.*?)```")
	shownCommand = regexp.MustCompile(`(?m)^[$>] (.*)$`)
	otherCommand = regexp.MustCompile(`(?m)^(?:srun )?metrix (.*)$`)
)

// tutorialProgram is metrix with further flags for training. Its server stops once it has printed its address.
const tutorialProgram = `#!/bin/bash
case $1 in
train | sweep) exec %[1]s "$@" %[2]s ;;
data) if [ "$2" = synth ]; then exec %[1]s "$@" --side=32; else exec %[1]s "$@"; fi ;;
serve) mkfifo said; %[1]s "$@" --listen 127.0.0.1:0 >said 2>&1 & grep -m1 http:// said && kill $! && { wait $! || true; } ;;
*) exec %[1]s "$@" ;;
esac
`

// followTutorial runs the commands of a tutorial that have a prompt, on the data that arrange writes, and returns their output. The others need a
// cluster or GPUs, so only their flags are checked.
func followTutorial(t *testing.T, name string, arrange func(), smaller ...string) string {
	text, err := os.ReadFile(filepath.Join("../../docs/getting-started", name))
	require.NoError(t, err)
	for _, line := range otherCommand.FindAllStringSubmatch(strings.Join(regexp.MustCompile("(?s)```sh\n.*?```").FindAllString(string(text), -1), "\n"), -1) {
		cmd, flags, err := NewMetrix().Find(strings.Fields(line[1]))
		require.NoError(t, err)
		require.NoError(t, cmd.ParseFlags(flags), line[0])
	}
	inFolder(t)
	arrange()
	for _, file := range savedFile.FindAllSubmatch(text, -1) {
		require.NoError(t, os.WriteFile(string(file[1]), file[2], 0o644))
	}
	script, flags := "", ""
	for _, line := range shownCommand.FindAllSubmatch(text, -1) {
		script += string(line[1]) + "\n"
	}
	for _, flag := range smaller {
		flags += " " + quote(flag)
	}
	metrix, bin := program(t, "metrix"), t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(bin, "metrix"), fmt.Appendf(nil, tutorialProgram, quote(metrix.Path), flags), 0o755))
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-exc", script)
	shell.Env, shell.SysProcAttr = append(metrix.Env, "PATH="+bin+":"+os.Getenv("PATH"), "HF_HUB_OFFLINE=1"), &syscall.SysProcAttr{Setpgid: true}
	shell.Cancel, shell.WaitDelay = func() error { return syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) }, time.Minute
	output, err := shell.CombinedOutput()
	require.NoError(t, err, string(output))
	return string(output)
}

func TestTutorialFromImagesToASearchPage(t *testing.T) {
	essential(t)
	output := followTutorial(t, "search.md", func() {
		tiled(t, "photos/train/c%02d/%d.png", 0, 12, 0, 8)
		tiled(t, "photos/test/c%02d/%d.png", 0, 12, 8, 11)
		tiled(t, "val/c%02d/%d.png", 0, 12, 11, 12)
		tiles(t, "query.jpg", 3, 99)
		tiles(t, "banana.jpg", 50, 0)
	}, tinyBackbone...)
	require.Regexp(t, `(?s)Test, on held-out images.*accuracy of the predicted class.*query.jpg.*c03/.*banana.jpg.*http://127.0.0.1.*tuned.npy.*accuracy of the predicted class`, output)
}

func TestTutorialFromOneMachineToSeveral(t *testing.T) {
	testenv.Long(t)
	if _, err := exec.LookPath("pkill"); err != nil {
		t.Skip(err)
	}
	output := followTutorial(t, "cluster.md", func() {}, "--set=train.steps=150", "--set=data.size=16", "--set=data.resize=16", "--set=model.width=8")
	require.Contains(t, output, "was killed")
	var hashes []string
	for _, out := range []string{"one", "two", "killed"} {
		result, err := rundir.ReadResult("runs/" + out)
		require.NoError(t, err)
		hashes = append(hashes, result.ParameterHash)
	}
	require.Len(t, slices.Compact(hashes), 1)
	require.FileExists(t, "products.onnx")
}

func TestTutorialOfThePapersTable(t *testing.T) {
	testenv.Long(t)
	output := followTutorial(t, "paper.md", func() {
		require.NoError(t, dataset.Synth(t.Context(), "sop", dataset.SynthConfig{Classes: 20, Images: 5, Side: 24, Seed: 1}))
	}, "--set=train.steps=2")
	require.Regexp(t, `(?s)all, 8 at a time.*verified.*sop_proxy_anchor_metrix_feature +1 of 1 +[\d.]+ +[\d.]+ +81.3`, output)
}

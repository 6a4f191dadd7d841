package command

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/metrixml/metrix/coordinator/api"
)

const screenColumns, screenRows = 100, 30

// onTerminal runs metrix in a folder, on a pseudo-terminal. It returns what was written, and the lines that stay visible.
func onTerminal(t *testing.T, dir string, args ...string) (raw string, visible []string) {
	t.Helper()
	cmd := program(t, "metrix", args...)
	cmd.Dir = dir
	raw, visible = drawn(t, func(terminal *os.File) {
		cmd.Stdout, cmd.Stderr = terminal, terminal
		require.NoError(t, cmd.Start())
	})
	_ = cmd.Wait() // the screen says how it has ended
	return raw, visible
}

// drawn returns what is written to a pseudo-terminal until all have closed it, and the lines that stay visible.
func drawn(t *testing.T, start func(terminal *os.File)) (raw string, visible []string) {
	t.Helper()
	ours, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	defer ours.Close()
	fd := int(ours.Fd())
	require.NoError(t, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	require.NoError(t, unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: screenRows, Col: screenColumns}))
	number, err := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
	require.NoError(t, err)
	theirs, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)

	start(theirs)
	require.NoError(t, theirs.Close())
	written, _ := io.ReadAll(ours) // a pseudo-terminal ends with an error

	raw = regexp.MustCompile("\x1b\\[[0-9;]*m").ReplaceAllString(string(written), "")
	var screen strings.Builder
	for line := range strings.SplitSeq(raw, "\n") {
		shown := ""
		for over := range strings.SplitSeq(line, "\r") {
			shown = over + shown[min(len(over), len(shown)):]
		}
		fmt.Fprintln(&screen, strings.TrimRight(shown, " "))
	}
	return raw, strings.Split(strings.TrimRight(screen.String(), "\n"), "\n")
}

func TestThePseudoTerminalOfOpenMPIIsALog(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
	drawn(t, func(terminal *os.File) {
		require.False(t, printerTo(terminal).intoLaunchersLog(), "a shell in a pod")
		t.Setenv("OMPI_COMM_WORLD_SIZE", "1")
		view := printerTo(terminal)
		require.Nil(t, view.console)
		require.True(t, view.intoLaunchersLog())
	})
}

func TestTheLinesOfAJobGetLabels(t *testing.T) {
	raw, lines := drawn(t, func(terminal *os.File) {
		view := printerTo(terminal).fitToScreen(false)
		view.events().Fieldf("images", "centre-cropped")
		view.events().Noticef("the claim is small.")
		view.jobState("demo: training")
		fmt.Fprintln(infoWriter{view.Send}, "demo: a worker is pending")
		view.jobState("demo: refitting")
		view.jobState("")
	})
	require.Contains(t, raw, "job demo: refitting")
	require.Equal(t, []string{"   images centre-cropped", "     note The claim is small.", "          demo: a worker is pending"}, lines)
}

func TestStatusShowsTheSameWarningForEachRunThatHasIt(t *testing.T) {
	members := []api.MemberStatus{{Progress: api.Progress{Warning: "the embeddings have collapsed"}}}
	status := api.Status{Runs: []api.RunStatus{{Run: "a", Members: members}, {Run: "b", Members: members}}}
	raw, _ := drawn(t, func(terminal *os.File) {
		require.NoError(t, printerTo(terminal).fitToScreen(false).Show(statusReport(status)...))
	})
	require.Equal(t, 2, strings.Count(raw, "warning The embeddings have collapsed."), raw)
}

func TestARunFitsOneScreenWithItsResultLast(t *testing.T) {
	trains(t)
	w := newWorkspace(t)
	args := []string{"train", w.recipe, "--data", w.data, "--out", "run", "--workers", "1", "--set", "train.steps=2", "--set", "memory.start_step=1"}
	raw, lines := onTerminal(t, w.dir, args...)
	screen := strings.Join(lines, "\n")
	require.LessOrEqual(t, len(lines)+2, screenRows, "with the command and the next prompt:\n%s", screen)
	for _, line := range lines {
		require.LessOrEqual(t, len(line), screenColumns, line)
	}
	require.Regexp(t, `(?s)^ +data .* warning memory.start_step has no effect.* next metrix embed run .*Recall@1.*\n +result [^\n]+$`, screen)
	require.Equal(t, 1, strings.Count(screen, "has no effect"), screen)
	for _, stage := range []string{"reading data", "starting workers", "writing"} {
		require.Contains(t, raw, stage)
		require.NotContains(t, screen, stage)
	}
	require.NotContains(t, screen, "shards")

	raw, lines = onTerminal(t, w.dir, append(args, "--verbose", "--out", "verbose")...)
	require.Contains(t, raw, "shards")
	require.Regexp(t, `^next +metrix embed`, lines[len(lines)-2])

	_, lines = onTerminal(t, w.dir, "train", w.recipe, "--data", "missing", "--out", "none")
	require.Regexp(t, `^ +error `, lines[0])
}

func TestOtherCommandsFitOneScreenWithTheirResultLast(t *testing.T) {
	trains(t)
	w := newWorkspace(t)
	const long = "a-run-with-a-long-name-that-takes-much-of-a-row-of-the-table"
	for out, seed := range map[string]string{"a": "1", long: "2"} {
		w.train(t, "--out", filepath.Join(w.dir, out), "--workers", "1", "--set", "train.steps="+seed, "--set", "seed="+seed)
	}
	_, _, _, err := execute(NewMetrix(), "embed", filepath.Join(w.dir, "a"), w.data, "--out", filepath.Join(w.dir, "a.npy"))
	require.NoError(t, err)
	sweep := []string{"sweep", w.recipe, "--data", w.data, "--seeds", "1", "--workers", "1", "--grid", "train.steps=1,2"}
	for _, command := range []struct {
		args []string
		want string
	}{
		{[]string{"compare", "a", long}, `(?s)train.steps .*Recall@1.* result .*(leads|are level)`},
		{[]string{"eval", "a", w.data}, `(?s)R@1.* result Recall@1 is`},
		{[]string{"eval", "--embeddings", "a.npy"}, `(?s)queries.*R@1.* result Recall@1 is`},
		{[]string{"eval", "a", w.data, "--index", "a.npy"}, `(?s)R@1.* result .* get their class`},
		{[]string{"doctor"}, `(?s)CPU .* result engine.name: auto`},
		{[]string{"train", w.recipe, "--data", w.data, "--dry-run"}, `(?s)dry run .*batch .* result It .*takes `},
		{append(slices.Clone(sweep), "--dry-run"), `(?s)dry run .*estimate .* result .* takes `}, // while the sweep has runs left
		{sweep, `(?s)done .*done .*Recall@1.* result .*(leads|are level)`},
	} {
		_, lines := onTerminal(t, w.dir, command.args...)
		screen := strings.Join(lines, "\n")
		assert.Regexp(t, command.want, screen)
		assert.LessOrEqual(t, len(lines)+2, screenRows, screen)
		for _, line := range lines {
			if !strings.Contains(line, w.dir) && !strings.Contains(line, w.data) { // a path stays in one piece
				assert.LessOrEqual(t, utf8.RuneCountInString(line), screenColumns, screen)
			}
		}
	}
}

func TestHelpUsesThePagerOnATerminal(t *testing.T) {
	trains(t)
	t.Setenv("TERM", "xterm")
	t.Setenv("PAGER", "sed s/^/paged:/")
	_, lines := onTerminal(t, t.TempDir(), "help", "docs/reference/glossary.md")
	require.Equal(t, "paged:# Glossary", lines[0])
	for _, line := range lines {
		require.LessOrEqual(t, utf8.RuneCountInString(strings.TrimPrefix(line, "paged:")), screenColumns)
	}
}

func TestTheVerdictNamesTheBatchThatUsesIdleGPUs(t *testing.T) {
	trains(t)
	verdict := func(flags ...string) string {
		args := strings.Fields("train sop/multi_similarity_metrix_embed --devices=8 --set=model.pretrained= --dry-run")
		_, lines := onTerminal(t, t.TempDir(), append(args, flags...)...)
		_, result, _ := strings.Cut(strings.Join(lines, " "), " result It")
		return strings.Join(strings.Fields(result), " ")
	}
	require.Contains(t, verdict(), "Using --set batch.gpus=8 puts the idle GPUs to work, and changes the result.")
	require.Regexp(t, `on 8 H100s\.$`, verdict("--set=batch.gpus=12"), "every GPU has a shard")
	require.Regexp(t, `on 8 H100s\.$`, verdict("--set=batch.gpus=8"))
}

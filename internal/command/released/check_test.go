package released

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cluster/natsd"
)

// check is an entry of checks.json: commands that must succeed, and what the release that wrote the files got.
// Expected JSON has only some of the keys.
type check struct {
	Name    string
	Before  [][]string
	Command []string

	Prints    any            // the JSON that the command prints
	Tolerance float64        // tolerance for the numbers in Prints
	Files     map[string]any // JSON files afterwards
	Bits      map[string]any // the same, but only on a machine that rounds as the release's did

	Embeddings string    // an index with the rows that the command must write to new.npy
	SplitOf    string    `json:"split_of"` // a run that must end on the split and the queries in the folder expected
	NextStep   *nextStep `json:"next_step"`
	Raft       *raftData
}

// nextStep is the first step after a stored checkpoint. Its loss depends on no update, so it shows that the weights and the batch
// are the release's, also where the run has no split.json.
type nextStep struct {
	Run  string
	Step int
	Loss float64
}

// raftData is the folder of a coordinator, with a run that it knows.
type raftData struct {
	Folder, Run string
	Step        int
}

// needs reports whether the check uses a top-level file or folder of its archive.
func (c check) needs(name string) bool {
	return name == "cache" || name == "expected" || strings.Contains(fmt.Sprint(c.Before, c.Command, c.Raft), name)
}

func (c check) run(t *testing.T, f folder, sameRounding bool) {
	if c.Raft != nil {
		c.Raft.check(t, f)
		return
	}
	if runtime.GOOS != "linux" && strings.Contains(fmt.Sprint(c.Before, c.Command), "/proc/self/cwd") {
		t.Skip("the files are tied to a path that only Linux has")
	}
	if !sameRounding {
		dropRaftData(t, f)
	}
	for _, args := range c.Before {
		f.metrix(t, args...)
	}
	var logged []loggedStep
	if c.NextStep != nil {
		logged = readSteps(t, f.path(c.NextStep.Run))
	}
	out := f.metrix(t, c.Command...)
	if c.Prints != nil {
		var printed any
		require.NoError(t, json.Unmarshal(out, &printed), "%s", out)
		assertHas(t, printed, c.Prints, c.Tolerance, "output")
	}
	assertFiles(t, f, c.Files)
	if sameRounding {
		assertFiles(t, f, c.Bits)
	}
	if c.Embeddings != "" {
		assertSameIndex(t, f.path(c.Embeddings), f.path("new.npy"))
	}
	if c.SplitOf != "" {
		assertSameSplit(t, f.path("expected", c.SplitOf), f.path(c.SplitOf))
		assertSameQueries(t, f.path("expected", c.SplitOf), f.path(c.SplitOf))
	}
	if c.NextStep != nil {
		c.NextStep.check(t, logged, readSteps(t, f.path(c.NextStep.Run)))
	}
}

// dropRaftData removes the coordinators' logs, with which a run refuses workers that round otherwise. A run continues without them.
func dropRaftData(t *testing.T, f folder) {
	for _, pattern := range []string{"*/coordinator", "*/*/coordinator"} {
		logs, err := filepath.Glob(f.path(pattern))
		require.NoError(t, err)
		for _, log := range logs {
			require.NoError(t, os.RemoveAll(log))
		}
	}
}

// check compares the step logs before and after a resume.
func (n nextStep) check(t *testing.T, before, after []loggedStep) {
	kept := min(len(before), n.Step-1)
	require.GreaterOrEqual(t, len(after), n.Step)
	assert.Equal(t, before[:kept], after[:kept], "the step log keeps its lines")
	require.Equal(t, n.Step, after[n.Step-1].Step)
	assert.InEpsilon(t, n.Loss, after[n.Step-1].Loss.Total, 1e-3, "the loss of step %d, which shows its batch", n.Step)
}

// check starts a coordinator on the data. A resume would not do, since it drops a log that it cannot read.
func (r raftData) check(t *testing.T, f folder) {
	server, err := natsd.Start(natsd.Options{})
	require.NoError(t, err)
	defer func() { assert.NoError(t, server.Close()) }()
	coordinator := f.command(t.Context(), t, "coordinator", "--id", "local", "--data-dir", r.Folder, "--nats", server.URL())
	coordinator.Stderr = t.Output()
	require.NoError(t, coordinator.Start())
	defer func() {
		assert.NoError(t, coordinator.Process.Signal(syscall.SIGTERM))
		assert.NoError(t, coordinator.Wait())
	}()
	var out []byte
	require.Eventually(t, func() bool {
		out, err = f.command(t.Context(), t, "metrix", "runs", "list", "--json", "--nats", server.URL()).Output()
		return err == nil
	}, time.Minute, 200*time.Millisecond)
	var runs []struct {
		Run  string
		Step int
	}
	require.NoError(t, json.Unmarshal(out, &runs), "%s", out)
	steps := map[string]int{}
	for _, known := range runs {
		steps[known.Run] = known.Step
	}
	assert.Equal(t, r.Step, steps[r.Run], "%s", out)
}

func assertFiles(t *testing.T, f folder, files map[string]any) {
	t.Helper()
	for name, want := range files {
		var got any
		readJSON(t, f.path(name), &got)
		assertHas(t, got, want, 0, name)
	}
}

// assertHas compares JSON values, of which got may have more keys.
func assertHas(t *testing.T, got, want any, tolerance float64, path string) {
	t.Helper()
	switch want := want.(type) {
	case map[string]any:
		object, _ := got.(map[string]any)
		for key, value := range want {
			assertHas(t, object[key], value, tolerance, path+"."+key)
		}
	case []any:
		list, _ := got.([]any)
		if !assert.Equal(t, len(want), len(list), "the length of %s", path) {
			return
		}
		for i, value := range want {
			assertHas(t, list[i], value, tolerance, fmt.Sprintf("%s[%d]", path, i))
		}
	case float64:
		assert.InDelta(t, want, got, tolerance, path)
	default:
		assert.Equal(t, want, got, path)
	}
}

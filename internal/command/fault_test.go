package command

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/message/output"
)

// What a worker wants mended stands in the status, and once among the progress.
func TestAFaultIsShown(t *testing.T) {
	r := api.RunStatus{Run: "r", Phase: api.Running, Members: []api.MemberStatus{{
		Member: api.Member{Worker: "w0"}, Progress: api.Progress{Fault: "the output folder is full"},
	}}}
	var out bytes.Buffer
	require.NoError(t, output.Pipe(&out).Show(statusReport(api.Status{Runs: []api.RunStatus{r}})...))
	require.Contains(t, out.String(), "FAULT: w0: the output folder is full\n")
	out.Reset()
	b := logPrinter(&out).progress()
	b.Update(&r, 10)
	b.Update(&r, 10)
	require.Equal(t, "  FAULT: w0: the output folder is full\n", out.String())
}

func TestAWarningOfAllWorkersIsShownOnce(t *testing.T) {
	warned := api.MemberStatus{Progress: api.Progress{Warning: "the embeddings are collapsing"}}
	r := api.RunStatus{Run: "r", Phase: api.Running, Members: []api.MemberStatus{{}, warned, warned}}
	var out bytes.Buffer
	require.NoError(t, output.Pipe(&out).Show(statusReport(api.Status{Runs: []api.RunStatus{r}})...))
	require.Contains(t, out.String(), "Warning: the embeddings are collapsing\n")
	out.Reset()
	b := logPrinter(&out).progress()
	b.Update(&r, 10)
	b.Update(&api.RunStatus{Phase: api.Running}, 10) // between two generations
	b.Update(&r, 10)
	require.Equal(t, "  Warning: the embeddings are collapsing\n", out.String())
}

// During an evaluation the step does not change, and its line is not written again.
func TestAStepIsWrittenOnce(t *testing.T) {
	var out bytes.Buffer
	b := logPrinter(&out).progress()
	b.Update(&api.RunStatus{Phase: api.Running, Step: 2}, 10) // resumed, and without a loss yet
	for range 2 {
		b.lastLineAt = time.Time{}
		b.Update(&api.RunStatus{Phase: api.Running, Step: 3, Loss: 0.5}, 10)
	}
	require.Equal(t, "  step 3 of 10  loss 0.5000\n", out.String())
}

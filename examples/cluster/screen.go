package main

import (
	"errors"
	"fmt"
	"io"

	"github.com/metrixml/metrix/internal/message/console"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
)

// errDiffer means that the guarantee of bitwise reproducibility is broken.
var errDiffer = errors.New("the parameter hashes differ; please report this bug, with the output of metrix doctor")

// screen writes the same lines to a terminal and to a log. A terminal also gets a live line.
type screen struct {
	out      io.Writer
	terminal *console.Console // nil unless out is a terminal
}

func newScreen(out io.Writer) *screen { return &screen{out, console.Open(out)} }

func (s *screen) line(label, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if s.terminal != nil {
		s.terminal.Lines(console.Plain, label, text)
		return
	}
	fmt.Fprintf(s.out, "%9s %s\n", label, text)
}

func (s *screen) progress(now state) {
	if s.terminal != nil {
		status := progress.Status{Stage: "training", What: "steps", Done: int(now.Step), Total: steps}
		s.terminal.Live(status, fmt.Sprintf("loss %.3f", now.Loss), "run "+string(now.Run))
	}
}

func (s *screen) clear() {
	if s.terminal != nil {
		s.terminal.Clear()
	}
}

func (s *screen) header(now state, nats string, r *recipe.Recipe) {
	s.line("cluster", "%d Raft coordinators, NATS on %s and %d workers, as processes", now.coordinators, nats, len(now.Members))
	s.line("batch", "%d classes x %d generated images, in %d shards; ring all-reduce over NATS", r.Batch.Classes, r.Batch.Images, now.Shards)
	s.line("loss", "%s with Metrix mixup (%s), over the pairs of all workers", r.Loss.Form, r.Mix.Level)
	fmt.Fprintln(s.out)
	s.line("step", "%-48s %-8s shards of w0 w1 w2 w3", "event", "leader")
}

func (s *screen) event(now state, what string) {
	shards := ""
	for _, worker := range []string{"w0", "w1", "w2", "w3"} {
		count := "-"
		for _, m := range now.Members {
			if m.Worker == worker {
				count = fmt.Sprint(m.Shards.Count)
			}
		}
		shards += fmt.Sprintf("%3s", count)
	}
	s.line(fmt.Sprint(now.Step), "%-48s %-17s %s", what, now.leader, shards)
}

// verdict prints the scores and the hashes, and returns errDiffer unless the hashes are equal.
func (s *screen) verdict(disturbed, undisturbed *scoring.Result) error {
	if disturbed.Untrained == nil || disturbed.Final == nil || undisturbed.Final == nil || disturbed.ParameterHash == "" {
		return errors.New("a run has left no scores or no parameter hash")
	}
	recall := func(e *scoring.Evaluation) float64 {
		share, _ := e.Metrics.RecallAt(1)
		return 100 * share
	}
	s.clear()
	fmt.Fprintln(s.out)
	s.line("scores", "%-32s %5s   %8s   parameter hash", fmt.Sprint("on ", disturbed.Final.Metrics.Classes, " unseen classes"), "steps", "Recall@1")
	s.line("", "%-32s %5d   %8.1f", "untrained", disturbed.Untrained.Step, recall(disturbed.Untrained))
	s.line("", "%-32s %5d   %8.1f   %.16s", "the cluster", disturbed.Steps, recall(disturbed.Final), disturbed.ParameterHash)
	s.line("", "%-32s %5d   %8.1f   %.16s", "one undisturbed worker", undisturbed.Steps, recall(undisturbed.Final), undisturbed.ParameterHash)
	if disturbed.ParameterHash != undisturbed.ParameterHash {
		return errDiffer
	}
	s.line("result", "Two crashes and a join changed no bit of the model.")
	return nil
}

package command

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/message/usererror"
)

// evalOutcome is what the task that has evaluated passes to the other tasks of srun.
type evalOutcome struct {
	Output  []byte
	Facts   [][2]string // announced keys and values, for the Python package
	Failure string
	ByUser  bool // the failure is one that the user must fix
}

// announce calls cli.Announce, and records the fact so that the other tasks can announce it too.
func (o *evalOptions) announce(key, value string) {
	o.facts = append(o.facts, [2]string{key, value})
	cli.Announce(key, value)
}

// evaluateOnce evaluates only once if several tasks of srun have the same command. One task does the work, and the others repeat
// its output and its exit code.
func (o *evalOptions) evaluateOnce(cmd *cobra.Command) error {
	tasks, err := rendezvous.Detect(os.Getenv, 0)
	if err != nil || !tasks.SharesCommands() {
		return o.evaluate(cmd)
	}
	// Once returns nil to the task that has run the function, and that task's answer to the others. The tasks find each other below ".".
	answer := tasks.Once(cmd.Context(), ".", os.Args[1:], func() (answer []byte) {
		answer, err = o.evaluateForAll(cmd)
		return answer
	})
	if answer == nil {
		return err
	}
	var outcome evalOutcome
	if err := json.Unmarshal(answer, &outcome); err != nil || o.lacksPredictions() {
		return o.evaluate(cmd)
	}
	inform(cmd, fmt.Sprintf("Task %d leaves this evaluation to another task of srun.", tasks.Rank))
	return outcome.replay(cmd.OutOrStdout())
}

// lacksPredictions reports whether the file of --predictions is missing here, because another task has written it to its own disk.
func (o *evalOptions) lacksPredictions() bool {
	_, err := os.Stat(o.predictions)
	return o.predictions != "" && err != nil
}

// evaluateForAll evaluates, and returns an evalOutcome as JSON for the other tasks. The JSON is nil if this task is interrupted.
func (o *evalOptions) evaluateForAll(cmd *cobra.Command) ([]byte, error) {
	var printed bytes.Buffer
	cmd.SetOut(io.MultiWriter(cmd.OutOrStdout(), &printed))
	err := o.evaluate(cmd)
	if cmd.Context().Err() != nil {
		return nil, err
	}
	outcome := evalOutcome{Output: printed.Bytes(), Facts: o.facts}
	if err != nil {
		outcome.Failure = usererror.Sentence(err)
		outcome.ByUser = usererror.Is(err)
	}
	answer, _ := json.Marshal(outcome) // An evalOutcome can always be encoded.
	return answer, err
}

// replay repeats the announcements, the output and the error of the task that has evaluated.
func (e evalOutcome) replay(out io.Writer) error {
	for _, fact := range e.Facts {
		cli.Announce(fact[0], fact[1])
	}
	_, err := out.Write(e.Output)
	switch {
	case e.Failure == "":
		return err
	case e.ByUser:
		return cli.Usage(errors.New(e.Failure))
	}
	return errors.New(e.Failure)
}

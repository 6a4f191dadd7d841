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
	Facts   [][2]string // for the Python package
	Failure string
	ByUser  bool // the failure is one that the user must fix
}

// announce is cli.Announce for all tasks.
func (o *evalOptions) announce(key, value string) {
	o.facts = append(o.facts, [2]string{key, value})
	cli.Announce(key, value)
}

// evaluateOnce takes the output and the exit code of another task of srun, if that has the same command.
func (o *evalOptions) evaluateOnce(cmd *cobra.Command) error {
	tasks, err := rendezvous.Detect(os.Getenv, 0)
	if err != nil || !tasks.SharesCommands() {
		return o.evaluate(cmd)
	}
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

// lacksPredictions reports whether another task has written them to a disk of its own.
func (o *evalOptions) lacksPredictions() bool {
	_, err := os.Stat(o.predictions)
	return o.predictions != "" && err != nil
}

// evaluateForAll also returns the outcome as JSON, unless the task is interrupted.
func (o *evalOptions) evaluateForAll(cmd *cobra.Command) ([]byte, error) {
	var output bytes.Buffer
	cmd.SetOut(io.MultiWriter(cmd.OutOrStdout(), &output))
	err := o.evaluate(cmd)
	if cmd.Context().Err() != nil {
		return nil, err
	}
	outcome := evalOutcome{Output: output.Bytes(), Facts: o.facts}
	if err != nil {
		outcome.Failure = usererror.Sentence(err)
		outcome.ByUser = usererror.Is(err)
	}
	answer, _ := json.Marshal(outcome) // It has only text.
	return answer, err
}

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

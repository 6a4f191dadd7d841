package command

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/command/selfcheck"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine/gpudriver"
	"github.com/metrixml/metrix/internal/machine/crash"
	"github.com/metrixml/metrix/recipe"
)

// newDoctor builds metrix doctor. It has four modes: the report on this machine, --train, and the hidden --driver and --trial.
func newDoctor() *cobra.Command {
	wanted := recipe.Engine{Name: "auto", Precision: "f32"}
	var device int
	var asJSON, onlyTrial, onlyDriver, testsTraining, verbose bool
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Show this machine's hardware and libraries, and which engine a recipe would use",
		Long: `doctor examines the CPU, memory, GPUs and libraries of this machine and tries every engine. It loads
the libraries of xla as training does, and runs one convolution with them. It says which engine a recipe with these
settings would use here, and why it would not use a faster one.

With --train it tests training on that engine instead, in the precision that training defaults to, without a dataset
or a network connection. It compares losses and gradients of a CNN and a transformer with the CPU's, repeats a run, kills
and resumes one, recomputes activations, compares one GPU with all, checks copies between GPUs and train.wire byte, and
times and repeats a ResNet-50. On an NVIDIA GPU it also checks the gradient, the hash and the speed of fused attention.
With two, it tries --transport nccl and prints its bandwidth. A failure of these two is only a warning.
On NVIDIA GPUs, it then repeats the first failed check without CUDA graphs, and without virtual memory management.
It writes ` + doctorFile + `, which has no user or host names (docs/guides/gpu.md).

Exit codes: 0 if an engine can be used; 1 if the engine or precision that was asked for cannot be used here, or a check
of --train fails; 64 for wrong usage.`,
		Example: "  metrix doctor\n  metrix doctor --train\n  metrix doctor --engine cuda --precision bf16 --json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkEngineFlags(wanted); err != nil {
				return cli.Usage(err)
			}
			// The hidden flags --driver and --trial are for child processes, so that a crash or a hang in a library does not end the parent.
			// doctor --train starts the first, and runTrialInChild the second. The trial is one convolution with XLA.
			if onlyDriver {
				return printJSON(cmd.OutOrStdout(), gpudriver.Ask())
			}
			if onlyTrial {
				return devices.TryXLA(wanted.Precision, device)
			}
			if testsTraining {
				// Interruptible wraps the function so that a signal cancels cmd's context. The wrapper is called at once, without arguments.
				return cli.Interruptible(func(cmd *cobra.Command, _ []string) error { return checkTraining(cmd, wanted, asJSON) })(cmd, nil)
			}
			trialLog := io.Discard
			if asJSON { // A program, such as doctor --train, reads the output.
				trialLog = cmd.ErrOrStderr()
			}
			// Examine tries every engine, and calls the function for the trial of xla. Its error says why the wanted engine cannot be
			// used. There is a report even then.
			report, err := devices.Examine(wanted, device, func(precision string, device int) error { return tryXLA(precision, device, trialLog) })
			report.Program.Revision = cli.Revision()
			if asJSON {
				return errors.Join(printJSON(cmd.OutOrStdout(), report), err)
			}
			// diagnosis words the report. false chooses standard output, and a terminal gets a summary unless verbose is set.
			return errors.Join(newPrinter(cmd, false).fitToScreen(verbose).Show(diagnosis(report)...), err)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&wanted.Name, "engine", wanted.Name, "engine, as engine.name in a recipe: "+devices.Usage)
	flags.StringVar(&wanted.Precision, "precision", wanted.Precision, "precision, as engine.precision in a recipe: f32, tf32 or bf16")
	flags.IntVar(&device, "device", devices.RankDevice, devices.DeviceUsage)
	flags.BoolVar(&asJSON, "json", false, "print one JSON object")
	flags.BoolVar(&onlyTrial, "trial", false, "only run the convolution")
	flags.BoolVar(&onlyDriver, "driver", false, "only print what NVIDIA's driver says")
	flags.BoolVar(&testsTraining, "train", false, "test training on this machine, and write "+doctorFile)
	verboseFlag(flags, &verbose)
	flags.Lookup("trial").Hidden = true
	flags.Lookup("driver").Hidden = true
	return cmd
}

// doctorFile is the report that doctor --train writes into the working directory.
const doctorFile = "metrix-doctor.json"

// checkTraining is doctor --train. Package selfcheck runs the checks, writes a line for each to Out, and writes the report to File.
// With --json, the lines go to standard error, so that standard output has only the report.
func checkTraining(cmd *cobra.Command, wanted recipe.Engine, asJSON bool) (err error) {
	if cmd.Flags().Changed("device") {
		return cli.Usage(errors.New("--train tests all visible GPUs; choose them with CUDA_VISIBLE_DEVICES instead of --device"))
	}
	if !cmd.Flags().Changed("precision") {
		wanted.Precision = "" // The checks then take the precision that training defaults to.
	}
	options := selfcheck.Options{Version: cli.Version(), Engine: wanted, File: doctorFile, Out: cmd.OutOrStdout()}
	if options.Program, err = os.Executable(); err != nil {
		return err
	}
	if asJSON {
		options.Out = cmd.ErrOrStderr()
	}
	report, err := selfcheck.Run(cmd.Context(), options)
	if err == nil {
		fmt.Fprintf(options.Out, "\nTraining works here. The report is in %s.\n", doctorFile)
	}
	if asJSON && report != nil {
		err = errors.Join(err, printJSON(cmd.OutOrStdout(), report))
	}
	return err
}

// The trial is one convolution with XLA, which devices.TryXLA runs in the calling process. On a GPU, libraries that do not fit together
// crash that process, so runTrialInChild runs it in a child, as doctor --trial. doctor reaches that through tryXLA, and a sweep
// through tryGPU.

// tryXLA runs doctor's trial: in this process on a CPU, and otherwise in a child. If the child fails, the error says what to install.
// log gets what the child prints.
func tryXLA(precision string, device int, log io.Writer) error {
	if !devices.Accelerated() { // No XLA plugin for GPUs is installed.
		return devices.TryXLA(precision, device)
	}
	err := runTrialInChild(context.Background(), precision, device, log)
	if err == nil || errors.Is(err, errHangs) {
		return err
	}
	// VoltaAdvice is empty unless a GPU here is too old for the newest libraries.
	return fmt.Errorf(`%w; "make install-gpu" and the wheel's extra [cuda12] install a plugin with libraries that fit it%s`, err, devices.VoltaAdvice())
}

// errHangs marks a trial that has not ended in time. Other libraries would not help then, so tryXLA adds no advice.
var errHangs = errors.New("the GPU or its driver may hang, see nvidia-smi")

// tryGPU is runTrialInChild without a log.
func tryGPU(ctx context.Context, precision string, device int) error {
	return runTrialInChild(ctx, precision, device, io.Discard)
}

// runTrialInChild runs the trial in a child process, and copies its standard error to log. If the program's own file cannot be found,
// the trial runs in this process.
func runTrialInChild(ctx context.Context, precision string, device int, log io.Writer) error {
	exe, err := os.Executable()
	if err != nil {
		return devices.TryXLA(precision, device)
	}
	const patience = 5 * time.Minute
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var cause crash.Cause // finds the reason for a failure in the child's output
	child := exec.CommandContext(ctx, exe, "doctor", "--trial", "--precision", precision, "--device", strconv.Itoa(device))
	child.Stderr = io.MultiWriter(&cause, &trialLines{to: log})
	switch err := child.Run(); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("xla: one convolution did not end in %v; %w", patience, errHangs)
	default:
		// The reason from the child's output is preferred to its exit status. ErrorText drops what the child has put around its error.
		return errors.New(cli.ErrorText("metrix", strings.TrimSuffix(cmp.Or(cause.String(), err.Error()), ".")))
	}
}

// trialLines is a writer that prefixes each line of the trial, so that the trial's crash is not taken for a crash of this process.
type trialLines struct {
	to        io.Writer
	isMidLine bool // whether the last write ended within a line
}

// Write implements io.Writer. The trial goes on if its lines cannot be written.
func (t *trialLines) Write(b []byte) (int, error) {
	for part := range bytes.Lines(b) {
		if !t.isMidLine {
			fmt.Fprint(t.to, "trial: ")
		}
		fmt.Fprintf(t.to, "%s", part)
		t.isMidLine = part[len(part)-1] != '\n'
	}
	return len(b), nil
}

// checkEngineFlags refuses an engine or a precision that no recipe could name.
func checkEngineFlags(e recipe.Engine) error {
	if !devices.IsName(e.Name) {
		return fmt.Errorf("--engine is %q; it must be %s", e.Name, devices.Usage)
	}
	if !slices.Contains([]string{"f32", "tf32", "bf16"}, e.Precision) {
		return fmt.Errorf("--precision is %q; it must be f32, tf32 or bf16", e.Precision)
	}
	return nil
}

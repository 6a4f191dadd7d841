// Package selfcheck is metrix doctor --train: it tests training on this machine, with generated images and random weights.
// Whatever touches a device runs in a child process, so that a crash or a hang fails one check and still leaves a report.
package selfcheck

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpudriver"
	"github.com/metrixml/metrix/internal/storage/scratch"
	"github.com/metrixml/metrix/recipe"
)

// checkTimeout bounds the time of one check.
const checkTimeout = 5 * time.Minute

// Options say what is checked.
type Options struct {
	Program string        // path of metrix
	Version string        // version of metrix
	Engine  recipe.Engine // if it has no precision, training's default is used
	File    string        // path to which the report is written after each check
	Out     io.Writer     // receives a line for each check
}

// checker has what the checks share. A command is a child process of Program, which the method metrix runs. Checks run one after the
// other, and the first one replaces Engine by the engine and precision that it has found.
type checker struct {
	Options
	report          Report
	dir             string           // temporary folder of the runs
	referenceEngine string           // name of a second engine, on the CPU, to compare with
	hashes          map[int64]string // hashes of the final weights of runs without faults or variations, by their number of steps
	speedHash       string           // hash of the final weights of the check speed, which the check resnet50 must reproduce
	cache           string           // XDG_CACHE_HOME of the commands; empty for the user's
	env             []string         // further environment variables of the commands
	evidence        *evidence        // logs of the last command, and the faults that they show; never nil once a check has run
	peakBytes       int64            // peak resident memory of the last command's largest process
}

// errSkipped is returned by a check that has nothing to compare here.
var errSkipped = errors.New("skipped")

// check is a named test of this machine. Its result in the report is a Check.
// run returns a detail for the user, and prerequisite may be nil.
type check struct {
	name         string
	run          func(*checker, context.Context) (detail string, err error)
	prerequisite func(*checker, context.Context) (detail string, err error) // an earlier check, rerun first with each remedy
	optional     bool                                                       // training does not need it, so a failure is a warning
}

// checks returns all checks in the order in which they run. The first must pass, since the others need its engine.
func checks() []check {
	return []check{
		{name: "engine", run: (*checker).findEngine},
		{name: "gradients", run: (*checker).gradients},
		{name: "transformer", run: (*checker).transformer},
		{name: "repeat", run: (*checker).repeat},
		{name: "resume", run: (*checker).resume},
		{name: "recompute", run: (*checker).recompute},
		{name: "devices", run: (*checker).devices},
		{name: "copies", run: (*checker).copies},
		{name: "byte", run: (*checker).byteWire},
		{name: "speed", run: (*checker).speed},
		{name: "resnet50", run: (*checker).resnet50, prerequisite: (*checker).speed},
		{name: "attention", run: (*checker).attention, optional: true},
		{name: "nccl", run: (*checker).nccl, optional: true},
	}
}

// Run runs all checks. It returns an error if one has failed, and a report unless it could not begin.
func Run(ctx context.Context, o Options) (*Report, error) {
	// The empty argument selects the system's folder for temporary files.
	temp, err := scratch.NewFolder("")
	if err != nil {
		return nil, err
	}
	defer temp.Remove() //nolint:errcheck // it is in nobody's way
	c := &checker{Options: o, dir: temp.Path, hashes: map[int64]string{}}
	// Users may publish the report, so the names of the host and the user are removed from it.
	c.report = Report{Version: o.Version, Kernel: anonymise(gpudriver.Kernel(), localNames())}
	if err := c.report.write(o.File); err != nil {
		return nil, err
	}
	c.askDriver(ctx)
	return &c.report, c.runAll(ctx, checks())
}

// runAll runs the given checks, and then repeats the first failed check with the remedies. A remedy is a setting
// that works around a fault of a GPU or its driver. The report is written before each check, so that it survives a crash.
func (c *checker) runAll(ctx context.Context, all []check) error {
	var failedNames []string
	var firstFailure check
	var peerFault bool // whether the first failure was one of a transfer between GPUs
	for i, one := range all {
		if err := c.report.write(c.File); err != nil {
			return err
		}
		result := c.runCheck(ctx, one)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		fmt.Fprintf(c.Out, "%-12s %-8s %s\n", result.Name, result.Verdict, result.Detail)
		c.report.Checks = append(c.report.Checks, c.publishable(result))
		c.report.DriverError = cmp.Or(c.report.DriverError, result.DriverError)
		if result.Verdict != "failed" {
			continue
		}
		if failedNames == nil {
			firstFailure = one
			peerFault = c.evidence.peerFault
		}
		failedNames = append(failedNames, one.name)
		// The first check finds the engine, without which no other can run.
		if i == 0 {
			break
		}
	}
	c.report.Passed = len(failedNames) == 0
	if err := c.report.write(c.File); err != nil || c.report.Passed {
		return err
	}
	summary := "these checks failed: " + strings.Join(failedNames, ", ")
	if c.canRemedy() { // The remedies are for XLA on NVIDIA's GPUs only.
		setting, err := c.tryRemedies(ctx, firstFailure, peerFault)
		if err != nil {
			return err
		}
		if setting != "" {
			summary += fmt.Sprintf("; %s passes with %s: repeat all checks with that setting, and give it to all workers of a new run", firstFailure.name, setting)
		}
	}
	return fmt.Errorf("%s; if you report this, attach %s", summary, c.File)
}

// runCheck runs a check. The failure of an optional check becomes a warning. If the check fails, the result also
// names any driver error in the logs of its last command.
func (c *checker) runCheck(ctx context.Context, one check) Check {
	c.evidence = new(evidence)
	result := judge(ctx, one.name, func(ctx context.Context) (string, error) { return one.run(c, ctx) })
	if result.Verdict != "failed" {
		return result
	}
	if one.optional {
		result.Verdict = "warning"
	}
	result.DriverError = c.evidence.driverError
	if !strings.Contains(result.Detail, result.DriverError) { // Every text contains "", which stands for no error.
		result.Detail += "; the driver has reported " + result.DriverError
	}
	return result
}

// publishable returns a result for the report: without the names of the host and the user, and with the logs of a failure. It must be
// called before the next check, which replaces c.evidence.
func (c *checker) publishable(result Check) Check {
	names := localNames()
	result.Detail = anonymise(result.Detail, names)
	if result.Verdict == "failed" || result.Verdict == "warning" {
		result.Logs = c.evidence.logs(names)
	}
	return result
}

// driverTimeout bounds the wait for the driver's description.
const driverTimeout = time.Minute

// askDriver adds the driver's description to the report, which then has it even if the engine crashes.
func (c *checker) askDriver(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, driverTimeout)
	defer cancel()
	// The command prints a Survey as JSON. The nil says that no workers are to be killed while it runs.
	out, err := c.metrix(ctx, nil, "doctor", "--driver")
	var survey gpudriver.Survey
	if err != nil || json.Unmarshal(out, &survey) != nil {
		return // the check of the engine meets the same fault
	}
	c.report.Driver = survey.Version
	c.report.DriverError = survey.Error
	c.report.FreeGPUBytes = survey.FreeBytes
	for _, gpu := range survey.GPUs {
		c.report.GPUs = append(c.report.GPUs, gpu.Name)
	}
}

// judge runs a check with a timeout, and turns its error into a verdict.
func judge(ctx context.Context, name string, run func(context.Context) (string, error)) Check {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	began, verdict := time.Now(), "failed"
	detail, err := run(ctx)
	switch {
	case err == nil:
		verdict = "passed"
	case errors.Is(err, errSkipped):
		verdict = "skipped"
	case ctx.Err() != nil:
		detail = fmt.Sprintf("it did not end in %v; the device or its driver may hang", checkTimeout)
	default:
		detail = err.Error()
	}
	return Check{Name: name, Verdict: verdict, Detail: detail, Seconds: time.Since(began).Round(time.Second).Seconds()}
}

// findEngine finds the engine that training would use, and sets c.Engine and c.referenceEngine for the other checks. It fails if
// engine auto leaves a GPU unused, since the other checks would then not test the GPU.
func (c *checker) findEngine(ctx context.Context) (string, error) {
	out, err := c.metrix(ctx, nil, "doctor", "--json", "--engine", c.Engine.Name, "--precision", cmp.Or(c.Engine.Precision, "f32"))
	var found devices.Report
	if unreadable := json.Unmarshal(out, &found); unreadable != nil {
		return "", cmp.Or(err, unreadable)
	}
	// The command prints its findings even if it fails, so the hardware and the libraries go into the report first.
	c.report.describe(&found)
	if err != nil {
		return "", err
	}
	// Engine auto has chosen a CPU engine. That fails if anything shows that there is a GPU: a reason why one is unused, the driver's
	// list, or XLA's plugin for GPUs. Engines[0] is the fastest engine, and its Reason says why it cannot be used.
	if c.Engine.Name == engine.Auto && !devices.IsGPU(found.Used) {
		// UnusedGPUs says why a run of the default recipe would use no GPU, as far as that is known without opening an engine.
		unused := devices.UnusedGPUs(recipe.Default())
		reason := unused.Reason
		if unused.GPUs > 0 {
			reason = unused.String()
		}
		if reason != "" || len(c.report.GPUs) > 0 || devices.Accelerated() {
			return "", fmt.Errorf("training would not use a GPU (--engine %s checks the CPU): %s", found.Used,
				cmp.Or(reason, found.Engines[0].Reason))
		}
	}
	c.referenceEngine = found.Reference() // empty if there is no engine to compare with
	c.Engine = recipe.Engine{Name: found.Used, Precision: cmp.Or(c.Engine.Precision, found.UsualPrecision())}
	c.report.Precision = c.Engine.Precision
	return fmt.Sprintf("%s in %s on %s", found.Used, c.Engine.Precision, found.Device), nil
}

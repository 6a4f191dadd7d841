package selfcheck

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine/nccl"
	"github.com/metrixml/metrix/internal/engine/xlaflags"
)

// remedy is a value of an environment variable that avoids a known kind of fault.
type remedy struct{ name, variable, value string }

// setting returns the remedy as an assignment for a shell.
func (r remedy) setting() string {
	if r.variable != xlaflags.Env {
		return r.variable + "=" + r.value
	}
	return fmt.Sprintf("%s='%s'", r.variable, strings.ReplaceAll(r.value, "'", `'\''`))
}

// remediesFor returns the remedies that the user has not set already, in the order in which they are tried. peerFault says that the
// failure was one of a transfer between GPUs.
func (c *checker) remediesFor(peerFault bool) (all []remedy) {
	if own, err := xlaflags.Read(); err == nil { // Unreadable flags would be the reason why the checks have failed.
		for _, r := range []remedy{
			{"without CUDA graphs", xlaflags.Env, "--xla_gpu_enable_command_buffer="},
			{"without virtual memory management", xlaflags.Env, "--xla_gpu_experimental_vmm_disabled=true"},
		} {
			if !slices.Contains(strings.Fields(own), r.value) {
				r.value = xlaflags.With(own, r.value)
				all = append(all, r)
			}
		}
	}
	if len(c.report.GPUs) < 2 || nccl.P2PDisabled() {
		return all
	}
	withoutP2P := remedy{"without peer-to-peer transfers", nccl.EnvP2P, "1"}
	if peerFault { // This remedy goes first, since every other try may wait for a sum that hangs.
		return slices.Insert(all, 0, withoutP2P)
	}
	return append(all, withoutP2P)
}

// Remedy is the repetition of a failed check with a setting.
type Remedy struct {
	Setting string `json:"setting"` // assignment of the variable, for a shell
	Check   Check  `json:"check"`
}

// canRemedy reports whether the remedies, which are for XLA on NVIDIA's GPUs, can change a check.
func (c *checker) canRemedy() bool {
	return len(c.report.GPUs) > 0 && devices.Accelerated() && devices.MayTakeXLA(c.Engine.Name)
}

// tryRemedies repeats a failed check with each remedy, until it passes. It returns the setting that made it pass, or "".
func (c *checker) tryRemedies(ctx context.Context, failed check, peerFault bool) (setting string, err error) {
	for i, r := range c.remediesFor(peerFault) {
		setting = r.setting()
		// Other options amount to another engine, so the repetition reuses no run of the first try.
		again := &checker{Options: c.Options, referenceEngine: c.referenceEngine, hashes: map[int64]string{}, env: []string{r.variable + "=" + r.value}}
		again.dir = filepath.Join(c.dir, fmt.Sprint("remedy-", i))
		if err := os.Mkdir(again.dir, 0o700); err != nil {
			return "", err
		}
		result := again.repeatAlone(ctx, failed)
		if ctx.Err() != nil {
			return "", ctx.Err()
		}
		fmt.Fprintf(c.Out, "%-12s %-8s %s: %s\n", result.Name, result.Verdict, r.name, result.Detail)
		c.report.Remedies = append(c.report.Remedies, Remedy{anonymise(setting, localNames()), again.publishable(result)})
		if err := c.report.write(c.File); err != nil {
			return "", err
		}
		if result.Verdict == "passed" {
			return setting, nil
		}
	}
	return "", nil
}

// repeatAlone runs a single check. If that compares with the run of an earlier check, the earlier check runs first.
func (c *checker) repeatAlone(ctx context.Context, one check) Check {
	if one.prerequisite != nil {
		if before := c.runCheck(ctx, check{name: one.name, run: one.prerequisite}); before.Verdict == "failed" {
			return before
		}
	}
	return c.runCheck(ctx, one)
}

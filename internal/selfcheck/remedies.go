package selfcheck

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/engines"
)

// envFlags names the variable from which XLA takes options.
const envFlags = "XLA_FLAGS"

// remedy is an option of XLA that avoids a known kind of fault.
type remedy struct{ name, flag string }

// remedies are tried in this order.
var remedies = [...]remedy{
	{"without CUDA graphs", "--xla_gpu_enable_command_buffer="},
	{"without virtual memory management", "--xla_gpu_experimental_vmm_disabled=true"},
}

// Remedy is the repetition of a failed check with a setting.
type Remedy struct {
	Setting string `json:"setting"` // as a shell takes it
	Check   Check  `json:"check"`
}

// canRemedy reports whether the remedies, which are for XLA on NVIDIA's GPUs, can change a check.
func (c *checker) canRemedy() bool {
	return len(c.report.GPUs) > 0 && engines.Accelerated() && (c.Engine.Name == "xla" || c.Engine.Name == "auto")
}

// tryRemedies repeats a check with each remedy that the user has not set, until it passes. It returns the setting with which it has, or "".
func (c *checker) tryRemedies(ctx context.Context, failed check) (setting string, err error) {
	own := os.Getenv(envFlags)
	for i, r := range remedies {
		if slices.Contains(strings.Fields(own), r.flag) {
			continue
		}
		flags := strings.TrimSpace(own + " " + r.flag)
		setting = fmt.Sprintf("%s='%s'", envFlags, strings.ReplaceAll(flags, "'", `'\''`))
		// Runs with other options are of another engine, so the repetition shares none with the first try.
		again := &checker{Options: c.Options, reference: c.reference, hashes: map[int64]string{}, env: []string{envFlags + "=" + flags}}
		again.dir = filepath.Join(c.dir, fmt.Sprint("remedy-", i))
		if err := os.Mkdir(again.dir, 0o700); err != nil {
			return "", err
		}
		result := again.repeatAlone(ctx, failed)
		if ctx.Err() != nil {
			return "", ctx.Err()
		}
		fmt.Fprintf(c.Out, "%-12s %-8s %s: %s\n", result.Name, result.Verdict, r.name, result.Detail)
		c.report.Remedies = append(c.report.Remedies, Remedy{anonymous(setting, localNames()), again.publishable(result)})
		if err := c.report.write(c.File); err != nil {
			return "", err
		}
		if result.Verdict == "passed" {
			return setting, nil
		}
	}
	return "", nil
}

// repeatAlone runs a check, after the one whose run it compares with.
func (c *checker) repeatAlone(ctx context.Context, one check) Check {
	if one.after != nil {
		if before := c.run(ctx, check{name: one.name, run: one.after}); before.Verdict == "failed" {
			return before
		}
	}
	return c.run(ctx, one)
}

package xla

import (
	"bytes"
	"debug/elf"
	"os"
	"strings"

	"github.com/metrixml/metrix/internal/engine/gpudriver"
	"github.com/metrixml/metrix/internal/engine/xlaflags"
	"github.com/metrixml/metrix/internal/message/usererror"
)

const (
	// vmmOption makes XLA allocate without CUDA's virtual memory management.
	vmmOption = "xla_gpu_experimental_vmm_disabled"
	// withoutVMM is the flag that chooseAllocator adds to the user's XLA flags. It changes no result.
	withoutVMM = "--" + vmmOption + "=true"
)

// chooseAllocator turns off virtual memory management where it does not work, unless the user's flags mention that option. It must be
// called before the plugin is loaded. restore puts the user's value of XLA_FLAGS back, and may be called more than once.
func (p *Plugin) chooseAllocator() (restore func(), err error) {
	if !p.isGPU() || !gpudriver.VMMFails() {
		return func() {}, nil
	}
	flags, err := xlaflags.Read()
	if err != nil {
		return nil, usererror.Mark(err)
	}
	if strings.Contains(flags, vmmOption) || !p.hasOption(vmmOption) {
		return func() {}, nil
	}
	userValue := os.Getenv(xlaflags.Env)
	restore = func() { _ = os.Setenv(xlaflags.Env, userValue) } // a value that the variable has had before cannot be refused
	return restore, os.Setenv(xlaflags.Env, xlaflags.With(flags, withoutVMM))
}

// hasOption reports whether the name of an option is among the plugin's constants. XLA ends the process if it gets an unknown option.
func (p *Plugin) hasOption(name string) bool {
	file, err := elf.Open(p.Path)
	if err != nil {
		return false
	}
	defer file.Close() //nolint:errcheck // nothing was written
	section := file.Section(".rodata")
	if section == nil {
		return false
	}
	constants, err := section.Data()
	return err == nil && bytes.Contains(constants, []byte(name))
}

// userFlags returns the flags in XLA_FLAGS or in its file, without a trailing withoutVMM, which the user may have set in place of
// chooseAllocator.
func userFlags() (string, error) {
	flags, err := xlaflags.Read()
	return strings.TrimSpace(strings.TrimSuffix(flags, withoutVMM)), err
}

// earlierFlags returns what releases up to 0.7.0 took for userFlags in a description. For a file, that is its name.
func earlierFlags() string { return strings.TrimSuffix(os.Getenv(xlaflags.Env), " "+withoutVMM) }

package xla

import (
	"bytes"
	"debug/elf"
	"os"
	"strings"

	"github.com/metrixml/metrix/internal/gpudriver"
)

// envFlags names the variable from which all of XLA takes options.
const envFlags = "XLA_FLAGS"

const (
	// vmmOption makes XLA allocate without CUDA's virtual memory management.
	vmmOption = "xla_gpu_experimental_vmm_disabled"
	// withoutVMM is what chooseAllocator appends to envFlags. It changes no result.
	withoutVMM = " --" + vmmOption + "=true"
)

// chooseAllocator turns off virtual memory management where it does not work. It comes before the plugin is loaded.
// What the user has said about the option stays.
func (p *Plugin) chooseAllocator() error {
	flags := os.Getenv(envFlags)
	if !p.gpu() || strings.Contains(flags, vmmOption) || !gpudriver.VMMFails() || !p.hasOption(vmmOption) {
		return nil
	}
	return os.Setenv(envFlags, flags+withoutVMM)
}

// hasOption reports whether the plugin has the name of an option among its constants. XLA ends the process for an unknown one.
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

// userFlags is envFlags without what chooseAllocator has added, in this process or in its parent.
func userFlags() string { return strings.TrimSuffix(os.Getenv(envFlags), withoutVMM) }

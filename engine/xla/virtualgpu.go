package xla

import (
	"bytes"
	"debug/elf"
	"os"
	"strings"

	"github.com/ebitengine/purego"
)

// envFlags names the variable from which all of XLA takes options.
const envFlags = "XLA_FLAGS"

const (
	// vmmOption makes XLA allocate without CUDA's virtual memory management.
	vmmOption = "xla_gpu_experimental_vmm_disabled"
	// withoutVMM is what allowVirtualGPUs appends to envFlags. It changes no result.
	withoutVMM = " --" + vmmOption + "=true"
)

// allowVirtualGPUs turns off virtual memory management if a GPU lacks it, because the plugin would refuse that GPU.
// It comes before the plugin is loaded. What the user has said about the option stays.
func (p *Plugin) allowVirtualGPUs() error {
	flags := os.Getenv(envFlags)
	if !p.gpu() || strings.Contains(flags, vmmOption) || !lacksVMM() || !p.hasOption(vmmOption) {
		return nil
	}
	return os.Setenv(envFlags, flags+withoutVMM)
}

// lacksVMM reports whether NVIDIA's driver has a GPU without virtual memory management. It is false without a driver.
func lacksVMM() bool {
	driver, err := purego.Dlopen("libcuda.so.1", purego.RTLD_NOW|purego.RTLD_GLOBAL)
	if err != nil {
		return false
	}
	var (
		start     func(flags uint32) int32
		count     func(n *int32) int32
		get       func(device *int32, ordinal int32) int32
		attribute func(value *int32, attribute, device int32) int32
	)
	for name, function := range map[string]any{"cuInit": &start, "cuDeviceGetCount": &count, "cuDeviceGet": &get, "cuDeviceGetAttribute": &attribute} {
		address, err := purego.Dlsym(driver, name)
		if err != nil {
			return false
		}
		purego.RegisterFunc(function, address)
	}
	var gpus int32
	if start(0) != 0 || count(&gpus) != 0 {
		return false
	}
	const hasVMM = 102 // of CUdevice_attribute
	for i := range gpus {
		var device, has int32
		if get(&device, i) == 0 && attribute(&has, hasVMM, device) == 0 && has == 0 {
			return true
		}
	}
	return false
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

// userFlags is envFlags without what allowVirtualGPUs has added, in this process or in its parent.
func userFlags() string { return strings.TrimSuffix(os.Getenv(envFlags), withoutVMM) }

package gpudriver

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"strings"

	"golang.org/x/sys/unix"
)

// Survey is what the driver says of itself and of its GPUs.
type Survey struct {
	Version   string  `json:"version,omitempty"` // the driver's version, such as 570.86.15
	Error     string  `json:"error,omitempty"`   // name of the first error, such as CUDA_ERROR_NO_DEVICE
	GPUs      []GPU   `json:"gpus"`
	FreeBytes []int64 `json:"free_bytes"` // free memory of each GPU; 0 if the GPU does not answer
}

// Ask returns a Survey. It creates a context on every GPU, so a broken GPU can make it hang.
func Ask() Survey {
	s := Survey{GPUs: GPUs(), Version: version()}
	_, failure := initDriver()
	for i := range s.GPUs {
		m, code := memory(i)
		s.FreeBytes = append(s.FreeBytes, m.Free)
		failure = cmp.Or(failure, code)
	}
	if failure != 0 {
		s.Error = errorName(failure)
	}
	return s
}

// errorName returns the driver's name for an error code, followed by the code.
func errorName(code int32) string {
	var ask func(code int32, name **byte) int32
	var name *byte
	if !bind(driverName, map[string]any{"cuGetErrorName": &ask}) || ask(code, &name) != 0 || name == nil {
		return fmt.Sprint("code ", code)
	}
	return fmt.Sprintf("%s (code %d)", unix.BytePtrToString(name), code)
}

// versions match the driver's version in the first line of the kernel module's description, and in the name of the library's file.
var versions = regexp.MustCompile(`(?:NVRM version:.*? |/libcuda\.so\.)(\d{3,}(?:\.\d+)+)`)

// version returns the driver's version, or "". It first asks NVIDIA's management library, which also answers under WSL 2.
// A container may lack that library, so files in /proc are the fallback.
func version() string {
	var initialize, shutdown func() int32
	var ask func(text *byte, length uint32) int32
	if bind("libnvidia-ml.so.1", map[string]any{"nvmlInit_v2": &initialize, "nvmlSystemGetDriverVersion": &ask}) && initialize() == 0 {
		if bind("libnvidia-ml.so.1", map[string]any{"nvmlShutdown": &shutdown}) {
			defer shutdown()
		}
		var text [96]byte
		if ask(&text[0], uint32(len(text)-1)) == 0 && text[0] != 0 {
			return fromCString(text[:])
		}
	}
	for _, file := range []string{"/proc/driver/nvidia/version", "/proc/self/maps"} {
		text, _ := os.ReadFile(file) // if this file cannot be read, the next may have the version
		if m := versions.FindSubmatch(text); m != nil {
			return string(m[1])
		}
	}
	return ""
}

// Kernel returns the release of the Linux kernel, or "" on other systems.
func Kernel() string {
	text, _ := os.ReadFile("/proc/sys/kernel/osrelease") // only Linux has it
	return strings.TrimSpace(string(text))
}

// underWSL reports whether this is the Windows Subsystem for Linux. It looks for several signs, because a container there shares only
// the kernel, and a kernel that the user has built may have any name.
func underWSL() bool {
	_, missing := os.Stat("/dev/dxg")
	return missing == nil || strings.Contains(strings.ToLower(Kernel()), "microsoft") || os.Getenv("WSL_INTEROP") != ""
}

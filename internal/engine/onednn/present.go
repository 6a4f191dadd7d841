package onednn

import (
	"os"
	"slices"
	"sync"

	"github.com/ebitengine/purego"

	"github.com/metrixml/metrix/internal/machine/installed"
)

var present = sync.OnceValue(func() bool {
	if path := os.Getenv(envShim); path != "" {
		return loads(path)
	}
	cached, err := cachePath()
	return err == nil && (slices.ContainsFunc(candidates(cached), loads) || compile(cached) == nil && loads(cached))
})

// Present reports whether Find has a shim to load. Unlike Find it does not start oneDNN, so the instruction set can still be limited.
func Present() bool { return present() }

// loads reports whether a file is a shim with this program's interface, whose libraries are installed.
func loads(path string) bool {
	var handle uintptr
	var err error
	installed.WithoutThreads(func() { handle, err = purego.Dlopen(path, purego.RTLD_NOW|purego.RTLD_LOCAL) })
	if err != nil {
		return false
	}
	address, err := purego.Dlsym(handle, "mx_abi")
	if err != nil {
		return false
	}
	number, _, _ := purego.SyscallN(address)
	return number == abi
}

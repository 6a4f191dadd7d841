//go:build (linux || darwin || freebsd || netbsd) && (amd64 || arm64)

package gorgonia

import (
	"strings"

	"github.com/ebitengine/purego"

	"github.com/metrixml/metrix/internal/machine/installed"
)

// libraries are the names under which OpenBLAS is installed, in order of preference. The last two
// are the system's choice of BLAS, used only where that is OpenBLAS: the reference BLAS is slower
// than gonum.
var libraries = [...]string{
	"libopenblas.so.0", "libopenblas.so", "libopenblas.0.dylib", "libopenblas.dylib",
	"/opt/homebrew/opt/openblas/lib/libopenblas.dylib", "libcblas.so.3", "libblas.so.3",
}

// load opens the first usable library, or returns nil.
func load() (n *native) {
	installed.WithoutThreads(func() { n = loadFirst() })
	return n
}

func loadFirst() *native {
	for _, path := range libraries {
		handle, err := purego.Dlopen(path, purego.RTLD_NOW|purego.RTLD_LOCAL)
		if err != nil {
			continue
		}
		if n := bind(handle); n != nil {
			return n
		}
		// Left open: a library with threads of its own cannot be unloaded safely.
	}
	return nil
}

// bind looks the functions up; it returns nil if one is missing.
func bind(handle uintptr) *native {
	n := &native{}
	var setThreads func(int32)
	var config, core func() string
	for name, fn := range map[string]any{
		"openblas_set_num_threads": &setThreads,
		"openblas_get_config":      &config,
		"openblas_get_corename":    &core,
		"cblas_sgemm":              &n.sgemm,
	} {
		symbol, err := purego.Dlsym(handle, name)
		if err != nil {
			return nil
		}
		purego.RegisterFunc(fn, symbol)
	}
	setThreads(1)
	words := strings.Fields(config()) // OpenBLAS 0.3.21 NO_LAPACKE ...
	n.name = strings.Join(append(words[:min(2, len(words))], "for", core()), " ")
	return n
}

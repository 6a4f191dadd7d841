package xla

import (
	"debug/elf"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/ebitengine/purego"

	"github.com/metrixml/metrix/internal/engine/gpudriver"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/message/usererror"
)

// NVIDIA's libraries load each other by name, and the loader looks in LD_LIBRARY_PATH before it looks beside them. But the loader prefers
// a library that is already loaded to any other of that name. So every library that may be asked for is loaded here by its path, after
// the libraries that it needs.

// nvidiaLibrary matches the files of the libraries that the plugin loads, directly or indirectly. Its first group is the name by which
// a library is loaded, such as libcublas.so.12 for the file libcublas.so.12.9.1.4.
var nvidiaLibrary = regexp.MustCompile(`^(lib(?:cudart|nvrtc|nvrtc-builtins|nvJitLink|cublas|cublasLt|cusparse|cusolver|cufft|cupti|nccl|cudnn\w*)\.so\.\d+)[.\d]*$`)

// bundledLibraries returns the paths of NVIDIA's libraries in the Python packages beside the plugin, by their file names. p.root is
// the folder of those packages. If several packages have a name, the first counts.
func (p *Plugin) bundledLibraries() map[string]string {
	paths := map[string]string{}
	found, _ := filepath.Glob(filepath.Join(p.root, "nvidia", "*", "lib", "lib*.so.*"))
	for _, path := range found {
		if name := filepath.Base(path); nvidiaLibrary.MatchString(name) && paths[name] == "" {
			paths[name] = path
		}
	}
	return paths
}

// Preload loads NVIDIA's libraries from the Python packages beside the plugin. It must be called before anything else in the process
// asks for them, because the first library that is loaded under a name serves all later requests.
func (p *Plugin) Preload() {
	for _, path := range loadingOrder(p.bundledLibraries(), neededBy) {
		// Dlopen is dlopen(3) without cgo. The libraries stay loaded until the process ends.
		_, _ = purego.Dlopen(path, purego.RTLD_NOW|purego.RTLD_GLOBAL) // the plugin reports any library that it lacks
	}
}

// loadingOrder takes the paths of libraries by name, and orders them so that each library follows the libraries that it needs.
// needs returns their names. Names that paths lacks are left to the loader.
func loadingOrder(paths map[string]string, needs func(path string) []string) (order []string) {
	pending := maps.Clone(paths)
	// add appends a library after those that it needs. It takes the library out of pending first, so that a cycle ends.
	var add func(name string)
	add = func(name string) {
		path, isPending := pending[name]
		if !isPending {
			return
		}
		delete(pending, name)
		for _, needed := range needs(path) {
			add(needed)
		}
		order = append(order, path)
	}
	for _, name := range slices.Sorted(maps.Keys(paths)) {
		add(name)
	}
	return order
}

// neededBy returns the names of the libraries that a library is linked with, or nil if its file cannot be read.
func neededBy(path string) []string {
	file, err := elf.Open(path)
	if err != nil {
		return nil
	}
	defer file.Close() //nolint:errcheck // nothing was written
	names, _ := file.ImportedLibraries()
	return names
}

// checkUnmixed returns an error if, despite Preload, another library takes the place of one of the libraries beside the plugin.
func (p *Plugin) checkUnmixed() error {
	bundled := p.bundledLibraries()
	if err := checkLoadable(bundled); err != nil {
		return err
	}
	return checkMapped(bundled)
}

// checkLoadable returns an error if a bundled library cannot be loaded, and the loader finds another of its name.
func checkLoadable(bundled map[string]string) error {
	for name, path := range bundled {
		_, err := purego.Dlopen(path, purego.RTLD_NOW|purego.RTLD_GLOBAL)
		if err == nil {
			continue
		}
		// A bare name makes the loader search, as it will for the plugin. If that fails too, the plugin reports the missing library.
		if _, byNameErr := purego.Dlopen(name, purego.RTLD_NOW|purego.RTLD_LOCAL); byNameErr == nil {
			return usererror.Mark(errprefix.XLA.Errorf("the system's %s would take the place of the one beside the plugin, which cannot be loaded; install the GPU packages again: %w", name, err))
		}
	}
	return nil
}

// checkMapped returns an error if the process has loaded another file with the name of a bundled library.
func checkMapped(bundled map[string]string) error {
	mappings, _ := os.ReadFile("/proc/self/maps") // systems without this file have no such libraries
	for line := range strings.Lines(string(mappings)) {
		// A line ends with the path of the mapped file, if there is one. mappedPath is that path without its first slash.
		_, mappedPath, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " /")
		match := nvidiaLibrary.FindStringSubmatch(filepath.Base(mappedPath)) // match[1] is the name by which the library is loaded.
		if match != nil && bundled[match[1]] != "" && !sameFile("/"+mappedPath, bundled[match[1]]) {
			return usererror.Mark(errprefix.XLA.Errorf("this process has loaded /%s, which would mix with the libraries beside the plugin; remove it from LD_PRELOAD", mappedPath))
		}
	}
	return nil
}

// checkCuBLAS refuses GPUs whose results the plugin's cuBLAS can corrupt. It must be called after Preload. A system may have the cuBLAS
// of both CUDA 12 and 13, so the one for the plugin's version is tried first. ordinals are the GPUs, as CUDA numbers them.
func (p *Plugin) checkCuBLAS(ordinals []int) error {
	if !p.isGPU() {
		return nil
	}
	names := []string{"libcublas.so.12", "libcublas.so.13"}
	if strings.HasSuffix(filepath.Dir(p.Path), "cuda13") {
		slices.Reverse(names)
	}
	// CuBLASVersion loads the first of the names that exists, so CheckCuBLAS asks for it only if a GPU may be affected. Mark makes an
	// error one that the user must fix, and leaves nil as it is.
	return usererror.Mark(gpudriver.CheckCuBLAS(ordinals, func() string { return gpudriver.CuBLASVersion(names...) }))
}

// sameFile reports whether two paths lead to one file. It also reports true if either cannot be examined.
func sameFile(a, b string) bool {
	first, errA := os.Stat(a)
	second, errB := os.Stat(b)
	return errA != nil || errB != nil || os.SameFile(first, second)
}

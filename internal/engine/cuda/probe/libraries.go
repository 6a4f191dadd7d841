package probe

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/ebitengine/purego"
)

// EnvLibraries names the environment variable that lists folders, separated as in PATH, which are searched for the libraries
// before the system's own folders. An example is the folders of Python's nvidia packages.
const EnvLibraries = "METRIX_CUDA_LIBS"

// Library is one shared library.
type Library struct {
	// Path is the name under which the library was found: a file in a folder of METRIX_CUDA_LIBS, or the name that the loader
	// searched for. It is empty if the library was not found.
	Path string `json:"path,omitempty"`
	// Version is the version that the library reports, such as "9.10.2".
	Version string `json:"version,omitempty"`
	// Problem says in a sentence what is missing and how to get it. It is empty if nothing is missing.
	Problem string `json:"problem,omitempty"`

	handle uintptr // the loader's handle; 0 if the library was not found
}

// onlyLoaded is Linux's RTLD_NOLOAD, with which Dlopen succeeds only for a library that the process has already loaded.
const onlyLoaded = 4

// open returns a library that has one of the names, which are the versions of one library in order of preference. It takes one that
// the process has already loaded, unless METRIX_CUDA_LIBS is set. Otherwise it loads the first that it can, which then stays loaded.
// The error is that of the first file that exists and cannot be loaded, or else that of the loader's search for the first name.
func open(names ...string) (Library, error) {
	runtime.LockOSThread() // the loader keeps its message for the thread that it failed on
	defer runtime.UnlockOSThread()
	// A loaded library comes first, since it is the one in use. An engine may have loaded cuBLAS 13, say, although the system has 12.
	for _, name := range names {
		handle, err := purego.Dlopen(name, purego.RTLD_NOW|purego.RTLD_GLOBAL|onlyLoaded)
		if err == nil && os.Getenv(EnvLibraries) == "" {
			return Library{Path: name, handle: handle}, nil
		}
	}
	// brokenErr is the first error of a file that exists, and absentErr the first of the loader's own search for a bare name.
	var brokenErr, absentErr error
	for _, name := range names {
		for _, path := range searchPaths(name) {
			handle, err := purego.Dlopen(path, purego.RTLD_NOW|purego.RTLD_GLOBAL)
			if err == nil {
				return Library{Path: path, handle: handle}, nil
			}
			if _, statErr := os.Stat(path); statErr == nil {
				brokenErr = cmp.Or(brokenErr, err)
			} else if path == name {
				absentErr = cmp.Or(absentErr, err)
			}
		}
	}
	return Library{}, cmp.Or(brokenErr, absentErr)
}

// driverName is the driver's library. It belongs to the kernel module, and so is never taken from METRIX_CUDA_LIBS. Only the
// loader's own search finds it, as in internal/engine/cuda/driver.
const driverName = "libcuda.so.1"

// searchPaths returns the paths at which a library is tried: in the folders of METRIX_CUDA_LIBS, and then its bare name for the loader.
func searchPaths(name string) []string {
	if name == driverName {
		return []string{name}
	}
	var paths []string
	for _, folder := range filepath.SplitList(os.Getenv(EnvLibraries)) {
		if folder != "" {
			paths = append(paths, filepath.Join(folder, name))
		}
	}
	return append(paths, name)
}

// Function returns the address of a function of the library, or 0.
func (l Library) Function(name string) uintptr {
	if l.handle == 0 {
		return 0
	}
	address, err := purego.Dlsym(l.handle, name)
	if err != nil {
		return 0
	}
	return address
}

// bind makes Go function variables call the library. targets has a pointer to each variable, by the name of its C function. The error
// names a missing function.
func (l Library) bind(targets map[string]any) error {
	for name, target := range targets {
		address := l.Function(name)
		if address == 0 {
			return fmt.Errorf("%s lacks %s", l.Path, name)
		}
		purego.RegisterFunc(target, address)
	}
	return nil
}

// cudnn finds cuDNN and asks for its version, which stays empty if the library does not tell it.
func cudnn() Library {
	l, err := open("libcudnn.so.9", "libcudnn.so.8")
	if err != nil {
		l.Problem = problemText("cuDNN 9 for CUDA 12 or 13", "nvidia-cudnn-cu12", err)
		return l
	}
	var version func() uint64
	if l.bind(map[string]any{"cudnnGetVersion": &version}) == nil {
		l.Version = cudnnVersion(version())
	}
	return l
}

// cudnnVersion reads 90102 as 9.1.2 and, from before version 9, 8902 as 8.9.2.
func cudnnVersion(v uint64) string {
	if v < 10000 {
		return fmt.Sprintf("%d.%d.%d", v/1000, v/100%10, v%100)
	}
	return fmt.Sprintf("%d.%d.%d", v/10000, v/100%100, v%100)
}

// cublas finds cuBLAS and asks for its version, which stays empty if the library does not tell it.
func cublas() Library {
	l, err := open("libcublas.so.12", "libcublas.so.13")
	if err != nil {
		l.Problem = problemText("cuBLAS 12 or 13", "nvidia-cublas-cu12", err)
		return l
	}
	var getProperty func(kind int32, value *int32) int32
	if l.bind(map[string]any{"cublasGetProperty": &getProperty}) != nil {
		return l
	}
	// The properties 0, 1 and 2 are the major version, the minor version and the patch level.
	var parts [3]int32
	for i := range parts {
		if getProperty(int32(i), &parts[i]) != 0 { // The status 0 is success.
			return l
		}
	}
	l.Version = fmt.Sprintf("%d.%d.%d", parts[0], parts[1], parts[2])
	return l
}

// problemText formats the Problem of a library that cannot be loaded. wheel is the Python package that contains the library.
func problemText(what, wheel string, err error) string {
	reason := strings.ReplaceAll(err.Error(), "\n", "; ")
	return fmt.Sprintf("%s: %s: install it, or name the folder of pip's %s in %s", what, reason, wheel, EnvLibraries)
}

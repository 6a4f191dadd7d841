//go:build (linux || darwin || freebsd || netbsd) && (amd64 || arm64)

package codec

import (
	"slices"

	"github.com/ebitengine/purego"

	"github.com/metrixml/metrix/internal/machine/installed"
)

// turboLibraries are the names under which libturbojpeg is installed, in order of preference.
var turboLibraries = [...]string{
	"libturbojpeg.so.0", "libturbojpeg.so", "libturbojpeg.0.dylib", "libturbojpeg.dylib",
	"/opt/homebrew/opt/jpeg-turbo/lib/libturbojpeg.dylib", "/usr/local/opt/jpeg-turbo/lib/libturbojpeg.dylib",
}

// LoadTurbo opens the first usable library, or returns nil. The system counts repeated openings of
// one library and loads it once; it stays loaded until the process ends.
func LoadTurbo() *Turbo {
	bundled := turboLibraries[0] // A release of metrix ships its own copy.
	paths := slices.Concat(installed.BesideProgram(bundled), turboLibraries[:], installed.BesideMetrix(bundled))
	for _, path := range paths {
		handle, err := purego.Dlopen(path, purego.RTLD_NOW|purego.RTLD_LOCAL)
		if err != nil {
			continue
		}
		t := &Turbo{Path: path}
		if bindTurbo(handle, map[string]any{
			"tjInitDecompress":    &t.init,
			"tjGetErrorCode":      &t.errorCode,
			"tjDestroy":           &t.destroy,
			"tjDecompressHeader3": &t.header,
			"tjDecompress2":       &t.decompress,
		}) {
			return t
		}
	}
	return nil
}

// bindTurbo binds the functions to their symbols in the library, and reports whether it found all of them.
func bindTurbo(handle uintptr, functions map[string]any) bool {
	for name, fn := range functions {
		symbol, err := purego.Dlsym(handle, name)
		if err != nil {
			return false
		}
		purego.RegisterFunc(fn, symbol)
	}
	return true
}

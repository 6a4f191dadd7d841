package gpudriver

import (
	"errors"
	"fmt"
)

// ErrCorrupts says that a GPU and a version of cuBLAS are known to corrupt results together. If an engine is refused with this
// error, no other engine may be used as a fallback.
var ErrCorrupts = errors.New("results can be silently corrupted")

// CheckCuBLAS returns an error if one of the GPUs must not compute with the version of cuBLAS, such as "12.9.1". It calls version
// only for a GPU that may be affected, since that call loads the library.
func CheckCuBLAS(gpus []int, version func() string) error {
	for _, gpu := range gpus {
		major, known := attributeOf(gpu, capabilityMajor)
		if !known || !hasTensorMemory(major) {
			continue
		}
		if loaded := version(); freesTwice(loaded) {
			return fmt.Errorf("%w: cuBLAS %s has a known fault on GPU %d (%s). Install CUDA 13, which needs driver 580: run \"make install-gpu CUDA=13\" "+
				"in metrix's source folder, install its wheel with the extra [cuda13], or build the image with \"make images IMAGES=worker-gpu CUDA=13\"",
				ErrCorrupts, loaded, gpu, GPUs()[gpu].Name)
		}
	}
	return nil
}

// hasTensorMemory reports whether a major compute capability belongs to a Blackwell GPU with tensor memory. RTX GPUs have none.
func hasTensorMemory(major int32) bool { return major == 10 || major == 11 }

// freesTwice reports whether a version of cuBLAS frees tensor memory twice, as 12.8 to 13.1 do.
func freesTwice(version string) bool {
	var major, minor int
	_, _ = fmt.Sscanf(version, "%d.%d", &major, &minor) // a version that cannot be parsed counts as unaffected
	number := 100*major + minor
	return 1208 <= number && number < 1302
}

// CuBLASVersion loads the first of the named libraries that exists, and returns its version. It returns "" if none exists.
func CuBLASVersion(names ...string) string {
	for _, name := range names {
		var property func(kind int32, value *int32) int32
		if !bind(name, map[string]any{"cublasGetProperty": &property}) {
			continue
		}
		var parts [3]int32
		for i := range parts {
			property(int32(i), &parts[i]) // the call fails only for an unknown kind of property
		}
		return fmt.Sprintf("%d.%d.%d", parts[0], parts[1], parts[2])
	}
	return ""
}

package onednn

import (
	"fmt"
	"runtime"
)

// ISA returns the instruction set with which oneDNN computes in this process, or "" without oneDNN. It starts the library.
func ISA() string {
	lib, err := findOnce()
	if err != nil {
		return ""
	}
	return lib.isa
}

// isaName returns oneDNN's name for an instruction set, as in ONEDNN_MAX_CPU_ISA but in lower case. Architectures other than
// x86-64 use the same numbers for their own instruction sets.
func isaName(level int32) string {
	if runtime.GOARCH != "amd64" {
		return fmt.Sprintf("%s instructions %#x", runtime.GOARCH, level)
	}
	names := map[int32]string{
		0x1: "sse41", 0x3: "avx", 0x7: "avx2", 0x27: "avx512_core", 0x67: "avx512_core_vnni", 0xe7: "avx512_core_bf16", 0x3e7: "avx512_core_amx",
		0xfef: "avx512_core_amx", // since oneDNN 3
	}
	if name := names[level]; name != "" {
		return name
	}
	return fmt.Sprintf("instructions %#x", level)
}

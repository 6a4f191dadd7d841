package devices

import (
	"io/fs"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

// Machine is what a computer is, as far as training cares.
type Machine struct {
	Processor string `json:"processor"`
	// Vectors are the instruction sets that the CPU engines ask for.
	Vectors []string `json:"vectors"`
	Cores   int      `json:"cores"`
	// Usable is how many of them this process uses: fewer in a container with a limit.
	Usable int `json:"usable_cores"`
	// MemoryBytes is the machine's, LimitBytes what the container or the job may use (0: all), FreeBytes what is
	// left to new programs.
	MemoryBytes uint64 `json:"memory_bytes"`
	LimitBytes  uint64 `json:"limit_bytes,omitempty"`
	FreeBytes   uint64 `json:"free_bytes"`
}

// wantedVectors are the instruction sets worth naming, by the kernel's names.
var wantedVectors = [...]string{"avx2", "avx512f", "avx512_bf16", "amx_bf16", "asimd", "bf16"}

// ReadMachine reads Linux's files below root, "/" in earnest. What is not there stays zero.
func ReadMachine(root fs.FS) Machine {
	m := Machine{Vectors: []string{}, Cores: runtime.NumCPU(), Usable: runtime.GOMAXPROCS(0)}
	processor, memory := colonLines(root, "proc/cpuinfo"), colonLines(root, "proc/meminfo")
	m.Processor = processor["model name"]
	has := strings.Fields(processor["flags"] + " " + processor["Features"])
	for _, v := range wantedVectors {
		if slices.Contains(has, v) {
			m.Vectors = append(m.Vectors, v)
		}
	}
	m.MemoryBytes, m.FreeBytes = number(memory["MemTotal"])<<10, number(memory["MemAvailable"])<<10
	if limit := memoryLimit(root); limit < m.MemoryBytes {
		m.LimitBytes = limit
	}
	return m
}

// colonLines reads "key : value" lines, of each key the last.
func colonLines(root fs.FS, name string) map[string]string {
	lines := map[string]string{}
	text, _ := fs.ReadFile(root, name)
	for line := range strings.Lines(string(text)) {
		key, value, _ := strings.Cut(line, ":")
		lines[strings.TrimSpace(key)] = strings.TrimSpace(value)
	}
	return lines
}

// number reads what text begins with, 0 if that is no number.
func number(text string) uint64 {
	word, _, _ := strings.Cut(strings.TrimSpace(text), " ")
	n, _ := strconv.ParseUint(word, 10, 64)
	return n
}

package devices

import (
	"io/fs"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/numeric/processors"
)

// Machine describes the processor and the memory of a computer.
type Machine struct {
	Processor string `json:"processor"`
	// Vectors lists the processor's vector instruction sets that matter to the CPU engines.
	Vectors []string `json:"vectors"`
	Cores   int      `json:"cores"`
	// Usable is the number of cores that this process uses, which is below Cores in a container with a CPU limit.
	Usable int `json:"usable_cores"`
	// MemoryBytes is the machine's memory. LimitBytes is the limit of the container or the job, or 0 if there is none.
	// FreeBytes is the memory that is available to new programs.
	MemoryBytes uint64 `json:"memory_bytes"`
	LimitBytes  uint64 `json:"limit_bytes,omitempty"`
	FreeBytes   uint64 `json:"free_bytes"`
}

// wantedVectors lists the instruction sets that Machine.Vectors reports, as /proc/cpuinfo names them.
var wantedVectors = [...]string{"avx2", "avx512f", "avx512_bf16", "amx_bf16", "asimd", "bf16"}

// ReadMachine reads Linux's files below root, which is "/" except in tests. A field whose file is missing stays zero.
func ReadMachine(root fs.FS) Machine {
	m := Machine{Vectors: []string{}, Cores: runtime.NumCPU(), Usable: processors.Cores()}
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

// colonLines reads a file of "key : value" lines. If a key repeats, its last value counts.
func colonLines(root fs.FS, name string) map[string]string {
	lines := map[string]string{}
	text, _ := fs.ReadFile(root, name)
	for line := range strings.Lines(string(text)) {
		key, value, _ := strings.Cut(line, ":")
		lines[strings.TrimSpace(key)] = strings.TrimSpace(value)
	}
	return lines
}

// number parses the first word of text, and returns 0 if that is not a number.
func number(text string) uint64 {
	word, _, _ := strings.Cut(strings.TrimSpace(text), " ")
	n, _ := strconv.ParseUint(word, 10, 64)
	return n
}

package crash

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	oldCuDNN = "E0102 10:11:12.000001    4242 cuda_dnn.cc:454] Loaded runtime CuDNN library: 9.1.0 but source was compiled with: 9.10.2.\n"
	dump     = "PC=0x7f00 m=3 sigcode=1 addr=0x0\n\ngoroutine 1 [syscall]:\nrax    0x0\ngs     0x0\n"
	fault    = "SIGSEGV: segmentation violation\n"
)

func causeOf(pieces ...string) string {
	var c Cause
	for _, piece := range pieces {
		_, _ = c.Write([]byte(piece))
	}
	return c.String()
}

func TestCause(t *testing.T) {
	for output, want := range map[string]string{
		"starting\nworker: the disk is full\n\n":                                   "worker: the disk is full",
		"starting\nno newline":                                                     "no newline",
		"panic: index out of range\n" + dump:                                       "panic: index out of range",
		oldCuDNN + fault + dump:                                                    "SIGSEGV: segmentation violation, after: Loaded runtime CuDNN library: 9.1.0 but source was compiled with: 9.10.2.",
		oldCuDNN + strings.Repeat("step\n", 50) + fault + dump:                     "SIGSEGV: segmentation violation",
		"F0102 10:11:12.1 7 a.cc:1] Check failed: stream\nSIGABRT: abort\n" + dump: "Check failed: stream",
	} {
		require.Equal(t, want, causeOf(output))
	}
}

// The cause does not depend on how the output is cut into writes, and is bounded.
func FuzzCause(f *testing.F) {
	f.Add(oldCuDNN+fault+dump, uint(30))
	f.Add(strings.Repeat("x", 3*longestLine)+"\n", uint(longestLine+1))
	f.Fuzz(func(t *testing.T, output string, at uint) {
		at %= uint(len(output)) + 1
		require.Equal(t, causeOf(output), causeOf(output[:at], output[at:]))
		require.Less(t, len(causeOf(output)), 3*longestLine)
	})
}

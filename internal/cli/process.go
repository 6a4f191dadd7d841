package cli

import (
	"io"
	"os"
)

// GCPercent is the default of GOGC: the garbage, in percent of the live heap, that starts a collection. It can be low because
// the live heap is mostly large arrays of numbers, which cost the collector nothing. The garbage is frames of a MiB each.
const GCPercent = 25

// SupervisedEnv tells a child process to watch its standard input: when that is closed, the parent is gone and the child
// must exit too. This works on every system and needs no polling.
const SupervisedEnv = "METRIX_SUPERVISED"

// Supervised reports whether metrix train has started this process.
func Supervised() bool { return os.Getenv(SupervisedEnv) != "" }

// InPod is the value of SupervisedEnv if the parent is the process of a pod with its own coordinator.
const InPod = "pod"

// Leashed returns a channel that is closed when the parent process is gone. In a process that is not Supervised, it is
// never closed.
func Leashed() <-chan struct{} {
	gone := make(chan struct{})
	if !Supervised() {
		return gone
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		close(gone)
	}()
	return gone
}

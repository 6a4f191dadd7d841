package cli

import (
	"io"
	"os"
)

// GCPercent is how much garbage, in percent of what is in use, is collected at once. What is in use is
// large blocks of numbers, which cost the collector nothing, and garbage is frames of a MiB.
const GCPercent = 25

// SupervisedEnv tells a child that its standard input is a leash: when it ends, the parent is gone
// and the child must go too. It works on every system and needs no polling.
const SupervisedEnv = "METRIX_SUPERVISED"

// Supervised reports whether metrix train has started this process.
func Supervised() bool { return os.Getenv(SupervisedEnv) != "" }

// InPod is the value of SupervisedEnv if the parent is the process of a pod with its own coordinator.
const InPod = "pod"

// Leashed returns a channel that closes when the parent process is gone. In a process that was not
// started by another it never closes.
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

package cli

import (
	"encoding/json"
	"io"
	"os"
	"syscall"
	"time"
)

// drivenEnv tells a command that the Python package has started it, with a socket as its standard input. The program and the
// package are released together, so this variable is not a public interface.
const drivenEnv = "METRIX_DRIVEN"

// Driven reports whether the Python package is the parent of this process. Workers inherit drivenEnv, but are not driven.
func Driven() bool { return os.Getenv(drivenEnv) != "" && !Supervised() }

// Announce sends a key and its value to the Python package, as a line of JSON, and reports whether that parent is there.
func Announce(key, value string) bool {
	return Driven() && json.NewEncoder(os.Stdin).Encode(map[string]string{key: value}) == nil
}

// orphanTime is how long a command may take to stop once its parent is gone. It equals a pod's grace period.
const orphanTime = 30 * time.Second

// followParent stops this process when standard input is closed, which happens however the Python interpreter ends.
// Its goroutine lives as long as the process.
func followParent() {
	outlive(syscall.SIGPIPE) // a message that nobody reads must not prevent the checkpoint
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		_ = syscall.Kill(os.Getpid(), syscall.SIGTERM)
		time.Sleep(orphanTime)
		_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
	}()
}

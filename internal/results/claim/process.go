package claim

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
)

// process identifies a process, so that others on its machine need not wait for its claim to expire.
type process struct {
	PID       int    `json:"pid"`
	Namespace string `json:"namespace,omitempty"` // boot id and PID namespace; empty without /proc
	Started   string `json:"started,omitempty"`   // start time, which distinguishes the process from a later one with its PID
}

func thisProcess() process {
	p := process{PID: os.Getpid(), Namespace: namespace()}
	_, p.Started = stat(p.PID)
	return p
}

// namespace identifies the range in which process ids are unique: this boot of the machine, and the PID namespace.
func namespace() string {
	boot, bootErr := os.ReadFile("/proc/sys/kernel/random/boot_id")
	pids, pidsErr := os.Readlink("/proc/self/ns/pid")
	if bootErr != nil || pidsErr != nil {
		return ""
	}
	return strings.TrimSpace(string(boot)) + " " + pids
}

// stat returns the state and the start time of a process, as in proc_pid_stat(5), or empty texts.
func stat(pid int) (state, started string) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	// The fields follow the command's name, which is in parentheses and may itself have spaces and parentheses.
	const stateField, startTimeField = 0, 19
	fields := strings.Fields(string(text)[strings.LastIndexByte(string(text), ')')+1:])
	if len(fields) <= startTimeField {
		return "", ""
	}
	return fields[stateField], fields[startTimeField]
}

// runs reports whether the process exists, even if it is suspended. The answer is certain only for a process on this machine.
func (p process) runs() (runs, certain bool) {
	if p.PID <= 0 || p.Started == "" || p.Namespace == "" || p.Namespace != namespace() {
		return false, false
	}
	if state, started := stat(p.PID); started != "" {
		const zombie = "Z"
		return started == p.Started && state != zombie, true
	}
	// /proc may hide the processes of other users, so signal 0 probes the PID. That can prove only that the process is gone: a process
	// that has the PID may be a later one.
	other, err := os.FindProcess(p.PID)
	if err != nil {
		return false, false
	}
	defer other.Release() //nolint:errcheck // it only closes a handle
	isGone := errors.Is(other.Signal(syscall.Signal(0)), os.ErrProcessDone)
	return false, isGone
}

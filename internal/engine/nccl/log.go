package nccl

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
)

// NCCL has no function that names the network which it has chosen, or that returns more than its last warning. Only its log has these,
// so this file keeps that log and searches it.

// These environment variables set the level of NCCL's log, the subsystems that it covers, and its file.
const (
	envLevel  = "NCCL_DEBUG"
	envTopics = "NCCL_DEBUG_SUBSYS"
	envFile   = "NCCL_DEBUG_FILE"
)

// Sockets is the result of Network if NCCL uses TCP sockets, which take the gradients through the hosts' memory.
const Sockets = "Socket"

// KeepLog sends NCCL's log of its connections to an unlinked temporary file, unless the user has asked for that log. NCCL reads the
// log's environment variables only once, so KeepLog must be called before any engine is opened.
func KeepLog() error {
	level := strings.ToUpper(os.Getenv(envLevel))
	// The levels VERSION and WARN do not count as a request for the log of connections, and are raised to INFO below.
	isQuiet := slices.Contains([]string{"", "VERSION", "WARN"}, level)
	if os.Getenv(envFile) != "" || !isQuiet {
		return nil
	}
	// NCCL_DEBUG_FILE names the unlinked file as /proc/ID/fd/N, with this process's ID. With /proc/self,
	// a child process would open one of its own descriptors.
	processID, err := os.Readlink("/proc/self")
	if err != nil {
		return err
	}
	file, err := os.CreateTemp("", "metrix-nccl")
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // nothing was written
	if err := os.Remove(file.Name()); err != nil {
		return err
	}
	// An os.File is closed when it is garbage-collected. The duplicate stays open for the life of the process, and keeps the file alive.
	descriptor, err := syscall.Dup(int(file.Fd()))
	if err != nil {
		return err
	}
	syscall.CloseOnExec(descriptor)
	// The subsystems INIT and NET log the chosen network and the use of GPUDirect RDMA.
	for name, value := range map[string]string{envLevel: "INFO", envTopics: "INIT,NET", envFile: fmt.Sprintf("/proc/%s/fd/%d", processID, descriptor)} {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	return nil
}

// Network returns NCCL's name for the network of its latest communicator, such as "IB". It returns "" if the log is not in a file.
func Network() string {
	log, _ := readLog(0)
	return lastNetwork(log)
}

// readLog returns NCCL's log from an offset on, but at most its last 16 MiB, and the offset of its end. If the log is not in a
// file, it is empty.
func readLog(from int64) (log []byte, end int64) {
	const longestTail = 16 << 20
	host, _ := os.Hostname() // without the host name, only a path with %h is not found
	host, _, _ = strings.Cut(host, ".")
	// NCCL expands %h to the short host name, and %p to the process ID.
	path := strings.NewReplacer("%%", "%", "%h", host, "%p", strconv.Itoa(os.Getpid())).Replace(os.Getenv(envFile))
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a named pipe would wait for a writer
	if err != nil {
		return nil, from
	}
	defer file.Close() //nolint:errcheck // nothing was written
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil, from
	}
	from = max(from, info.Size()-longestTail)
	log, _ = io.ReadAll(io.NewSectionReader(file, from, longestTail)) // even a partial read may have the lines that are wanted
	return log, from + int64(len(log))
}

// networkMarker precedes the name of the network. The log of each communicator begins with such a line,
// which ends like " NCCL INFO Using network IB".
const networkMarker = " NCCL INFO Using network "

// lastNetwork finds the last network that a log names.
func lastNetwork(log []byte) string {
	at := bytes.LastIndex(log, []byte(networkMarker))
	if at < 0 {
		return ""
	}
	name, _, _ := bytes.Cut(log[at+len(networkMarker):], []byte("\n"))
	return string(bytes.TrimSpace(name))
}

// LacksGPUDirect reports whether the log says that the latest communicator does not use GPUDirect RDMA, by which
// network adapters read and write the GPUs' memory directly. Without a log, it reports false.
func LacksGPUDirect() bool {
	log, _ := readLog(0)
	return lacksGPUDirect(log)
}

// lacksGPUDirect returns NCCL's own verdict on its rings: "GDR 0" in the line "Connected all rings" says that GPUDirect RDMA is off.
// If NCCL has connected no rings, it is off if no adapter (HCA) supports it.
// The lines about single pairs of a GPU and an adapter are ignored, since every node has pairs that are too far apart for it.
func lacksGPUDirect(log []byte) bool {
	// Only the log of the latest communicator counts.
	log = log[max(0, bytes.LastIndex(log, []byte(networkMarker))):]
	if _, verdict, found := bytes.Cut(log, []byte(" NCCL INFO Connected all rings, ")); found {
		verdict, _, _ = bytes.Cut(verdict, []byte("\n"))
		return bytes.Contains(verdict, []byte("GDR 0"))
	}
	return bytes.Contains(log, []byte("GPU Direct RDMA Disabled for HCA")) && !bytes.Contains(log, []byte("GPU Direct RDMA Enabled for HCA"))
}

// Warnings copies NCCL's warnings to the log of a worker. The zero value starts at the first warning.
type Warnings struct {
	mu        sync.Mutex
	bytesRead int64 // bytes of NCCL's log that have been read
}

// CopyTo logs the warnings since its last call. Any goroutine may call it.
func (w *Warnings) CopyTo(logger *slog.Logger) {
	const maxWarnings = 50 // the first warnings name the cause
	w.mu.Lock()
	defer w.mu.Unlock()
	var log []byte
	log, w.bytesRead = readLog(w.bytesRead)
	warnings := warningsIn(log)
	for _, line := range warnings[:min(maxWarnings, len(warnings))] {
		logger.Warn(line)
	}
	if len(warnings) > maxWarnings {
		logger.Warn("NCCL has further warnings; NCCL_DEBUG=INFO shows all", "count", len(warnings)-maxWarnings)
	}
}

// warningsIn returns the lines of a log that have the level WARN.
func warningsIn(log []byte) (all []string) {
	for line := range bytes.Lines(log) {
		if bytes.Contains(line, []byte("NCCL WARN ")) {
			all = append(all, string(bytes.TrimSpace(line)))
		}
	}
	return all
}

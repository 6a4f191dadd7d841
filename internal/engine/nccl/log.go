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

// NCCL has no function that names the network which it has chosen, or gives more than its last warning. Only its log does.

const (
	envLevel  = "NCCL_DEBUG"
	envTopics = "NCCL_DEBUG_SUBSYS"
	envFile   = "NCCL_DEBUG_FILE"
)

// Sockets is what NCCL calls the network that takes gradients through the hosts.
const Sockets = "Socket"

// KeepLog sends NCCL's log of its connections to a file without a name, unless the user has asked for that log. NCCL reads the
// variables for it once, so this comes before any engine is opened.
func KeepLog() error {
	level := strings.ToUpper(os.Getenv(envLevel))
	if os.Getenv(envFile) != "" || !slices.Contains([]string{"", "VERSION", "WARN"}, level) {
		return nil
	}
	process, err := os.Readlink("/proc/self") // a child that inherits the variable must not take a descriptor of its own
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
	kept, err := syscall.Dup(int(file.Fd())) // for the life of the process
	if err != nil {
		return err
	}
	syscall.CloseOnExec(kept)
	for name, value := range map[string]string{envLevel: "INFO", envTopics: "INIT,NET", envFile: fmt.Sprintf("/proc/%s/fd/%d", process, kept)} {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	return nil
}

// Network returns NCCL's name for the network of its latest communicator, such as "IB". It is empty if the log is in no file.
func Network() string {
	log, _ := readLog(0)
	return lastNetwork(log)
}

// readLog returns NCCL's log from an offset on, or the tail of that, and the offset of its end. A log that is in no file is empty.
func readLog(from int64) (log []byte, end int64) {
	const longestTail = 16 << 20
	host, _ := os.Hostname() // without it, only a name with %h is not found
	host, _, _ = strings.Cut(host, ".")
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
	log, _ = io.ReadAll(io.NewSectionReader(file, from, longestTail)) // a part may have the lines
	return log, from + int64(len(log))
}

// networkWords begin the log of a communicator.
const networkWords = " NCCL INFO Using network "

// lastNetwork finds the last network that a log names.
func lastNetwork(log []byte) string {
	at := bytes.LastIndex(log, []byte(networkWords))
	if at < 0 {
		return ""
	}
	name, _, _ := bytes.Cut(log[at+len(networkWords):], []byte("\n"))
	return string(bytes.TrimSpace(name))
}

// LacksGPUDirect reports whether the log says that the latest communicator does not use GPUDirect RDMA.
func LacksGPUDirect() bool {
	log, _ := readLog(0)
	return lacksGPUDirect(log)
}

// lacksGPUDirect takes NCCL's verdict on its rings. If it has connected none, GPUDirect RDMA is off if no adapter supports it. The
// lines about single pairs say nothing, since every node has GPUs and adapters that are far apart.
func lacksGPUDirect(log []byte) bool {
	log = log[max(0, bytes.LastIndex(log, []byte(networkWords))):]
	if _, verdict, found := bytes.Cut(log, []byte(" NCCL INFO Connected all rings, ")); found {
		verdict, _, _ = bytes.Cut(verdict, []byte("\n"))
		return bytes.Contains(verdict, []byte("GDR 0"))
	}
	return bytes.Contains(log, []byte("GPU Direct RDMA Disabled for HCA")) && !bytes.Contains(log, []byte("GPU Direct RDMA Enabled for HCA"))
}

// Warnings copies NCCL's warnings to the log of a worker. The zero value begins with the first one.
type Warnings struct {
	mu     sync.Mutex
	copied int64 // bytes of NCCL's log
}

// CopyTo logs the warnings since its last call. Any goroutine may call it.
func (w *Warnings) CopyTo(to *slog.Logger) {
	const most = 50 // of which the first ones name the cause
	w.mu.Lock()
	defer w.mu.Unlock()
	var log []byte
	log, w.copied = readLog(w.copied)
	all := warningsIn(log)
	for _, line := range all[:min(most, len(all))] {
		to.Warn(line)
	}
	if len(all) > most {
		to.Warn("NCCL has further warnings; NCCL_DEBUG=INFO shows all", "count", len(all)-most)
	}
}

func warningsIn(log []byte) (all []string) {
	for line := range bytes.Lines(log) {
		if bytes.Contains(line, []byte("NCCL WARN ")) {
			all = append(all, string(bytes.TrimSpace(line)))
		}
	}
	return all
}

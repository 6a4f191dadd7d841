package disktest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// AfterEachWrite runs a Go program, which must succeed. It lets one system call that can change a file happen at a time, and calls look
// after each. The program's output must go to a file. The test is skipped where processes cannot be traced.
func AfterEachWrite(t testing.TB, cmd *exec.Cmd, look func()) {
	runtime.LockOSThread() // only the thread that started a process may trace it
	defer runtime.UnlockOSThread()
	cmd.SysProcAttr = &syscall.SysProcAttr{Ptrace: true, Setpgid: true}
	err := cmd.Start()
	if errors.Is(err, unix.EPERM) || errors.Is(err, unix.ENOSYS) {
		t.Skip("needs ptrace:", err)
	}
	require.NoError(t, err)
	defer cmd.Process.Kill() //nolint:errcheck // it has ended, unless the test has failed
	pid := cmd.Process.Pid
	_, err = unix.Wait4(pid, nil, 0, nil) // A traced program stops before its first instruction.
	require.NoError(t, err)
	// The options mark stops at system calls (atSystemCall), trace new threads too, and kill the program if the test dies.
	require.NoError(t, unix.PtraceSetOptions(pid, unix.PTRACE_O_TRACESYSGOOD|unix.PTRACE_O_TRACECLONE|unix.PTRACE_O_EXITKILL))
	proceed(pid, 0)

	// Each thread stops at the beginning and at the end of every system call, and stays stopped until proceed is called. writers is the
	// queue of the threads that have begun a write: the first is inside its system call, and the others wait before theirs.
	var writers []int
	for {
		var status unix.WaitStatus
		thread, err := unix.Wait4(-pid, &status, unix.WALL, nil) // any thread of the program's process group
		if errors.Is(err, unix.EINTR) {
			continue
		}
		require.NoError(t, err)
		if hasEnded := !status.Stopped(); hasEnded {
			if thread != pid {
				continue
			}
			require.Zero(t, status.ExitStatus(), "exit code") // The program ends with its main thread.
			return
		}
		// The first two cases take the stops that are not at a system call.
		switch signal := status.StopSignal(); {
		case signal == unix.SIGTRAP, signal == unix.SIGSTOP: // a new thread
			proceed(thread, 0)
		case signal != atSystemCall: // The thread has got a signal, which is passed on.
			proceed(thread, signal)
		case len(writers) > 0 && writers[0] == thread: // The current write has returned, so the next one may start.
			look()
			proceed(thread, 0)
			writers = writers[1:]
			if len(writers) > 0 {
				proceed(writers[0], 0)
			}
		case beginsWrite(thread): // The thread waits for its turn.
			writers = append(writers, thread)
			if len(writers) == 1 {
				proceed(thread, 0)
			}
		default:
			proceed(thread, 0)
		}
	}
}

// atSystemCall is the signal of a thread that has stopped before or after a system call.
const atSystemCall = unix.SIGTRAP | 0x80

// proceed lets a thread run until the next beginning or end of a system call.
func proceed(thread int, signal unix.Signal) {
	_ = unix.PtraceSyscall(thread, int(signal)) // The thread may have ended with its process.
}

// beginsWrite reports whether a thread has stopped before one of the system calls by which Go changes files.
func beginsWrite(thread int) bool {
	var info struct { // ptrace_syscall_info
		op        uint8
		_         [2]uint64
		number    uint64
		arguments [6]uint64
	}
	_, _, errno := unix.Syscall6(unix.SYS_PTRACE, unix.PTRACE_GET_SYSCALL_INFO, uintptr(thread), unsafe.Sizeof(info), uintptr(unsafe.Pointer(&info)), 0, 0)
	if errno != 0 || info.op != unix.PTRACE_SYSCALL_INFO_ENTRY {
		return false
	}
	switch info.number {
	case unix.SYS_OPENAT:
		return info.arguments[2]&(unix.O_CREAT|unix.O_TRUNC) != 0
	case unix.SYS_WRITE: // Most writes go to sockets, whose links read like "socket:[123]". A file's link is an absolute path.
		target, err := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", thread, info.arguments[0]))
		return err != nil || filepath.IsAbs(target)
	case unix.SYS_PWRITE64, unix.SYS_COPY_FILE_RANGE, unix.SYS_FTRUNCATE, unix.SYS_MKDIRAT, unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2, unix.SYS_UNLINKAT:
		return true
	}
	return false
}

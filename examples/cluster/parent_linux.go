package main

import "syscall"

// boundToParent makes the kernel end a child even if the demo itself is killed. Ctrl-C reaches only the demo.
func boundToParent() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

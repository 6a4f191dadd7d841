//go:build !linux

package main

import "syscall"

// boundToParent leaves a child in the demo's process group, so that the terminal's signals reach it.
func boundToParent() *syscall.SysProcAttr { return nil }

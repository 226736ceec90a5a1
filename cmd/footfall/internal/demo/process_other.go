//go:build !linux

package demo

import "syscall"

// processAttributes gives the node its own process group.
func processAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

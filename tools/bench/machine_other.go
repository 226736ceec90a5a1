//go:build !linux

package main

import (
	"os/exec"
	"runtime"
)

// startOn starts a command on all cores, since other systems cannot bind a process to some of them.
func startOn(cmd *exec.Cmd, _ []int) error { return cmd.Start() }

// cores returns all cores.
func cores() (all []int, err error) {
	for c := range runtime.NumCPU() {
		all = append(all, c)
	}
	return all, nil
}

func memory() string { return "" }

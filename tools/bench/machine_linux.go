package main

import (
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"syscall"
	"unsafe"
)

// startOn starts a command on some cores only. A process inherits them from the thread that starts
// it.
func startOn(cmd *exec.Cmd, cores []int) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var before, mask cpuMask
	if err := before.call(syscall.SYS_SCHED_GETAFFINITY); err != nil {
		return err
	}
	for _, c := range cores {
		mask[c/64] |= 1 << (c % 64)
	}
	if err := mask.call(syscall.SYS_SCHED_SETAFFINITY); err != nil {
		return err
	}
	return errors.Join(cmd.Start(), before.call(syscall.SYS_SCHED_SETAFFINITY))
}

// cpuMask is a set of cores, up to 1,024.
type cpuMask [16]uint64

// call reads or sets the mask of the calling thread.
func (m *cpuMask) call(number uintptr) error {
	if _, _, errno := syscall.RawSyscall(number, 0, unsafe.Sizeof(*m), uintptr(unsafe.Pointer(m))); errno != 0 {
		return fmt.Errorf("reading or setting the cores of a thread: %w", errno)
	}
	return nil
}

// cores returns the cores that this process may use.
func cores() (all []int, err error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var m cpuMask
	err = m.call(syscall.SYS_SCHED_GETAFFINITY)
	for c := range len(m) * 64 {
		if m[c/64]&(1<<(c%64)) != 0 {
			all = append(all, c)
		}
	}
	return all, err
}

// memory returns the size of the machine's memory, empty if it is unknown.
func memory() string {
	var info syscall.Sysinfo_t
	if syscall.Sysinfo(&info) != nil {
		return ""
	}
	return fmt.Sprintf("%d GiB", (uint64(info.Totalram)*uint64(info.Unit)+1<<29)>>30)
}

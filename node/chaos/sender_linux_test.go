package chaos

import (
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
)

// findSenders returns which processes have made the TCP connections on this machine.
func findSenders(pids map[int]string) map[addresses]string {
	sockets := map[string]string{}
	for pid, name := range pids {
		dir := filepath.Join("/proc", fmt.Sprint(pid), "fd")
		files, err := os.ReadDir(dir)
		if err != nil {
			continue // the process has ended
		}
		for _, f := range files {
			if at, err := os.Readlink(filepath.Join(dir, f.Name())); err == nil {
				sockets[at] = name
			}
		}
	}
	table, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		return nil
	}
	found := map[addresses]string{}
	for line := range strings.Lines(string(table)) {
		if f := strings.Fields(line); len(f) > 9 {
			if name := sockets["socket:["+f[9]+"]"]; name != "" {
				found[addresses{f[1], f[2]}] = name
			}
		}
	}
	return found
}

// addressesOf returns the addresses of a connection as the kernel writes them for the process at
// its other end.
func addressesOf(c *net.TCPConn) addresses {
	hex := func(addr net.Addr) string {
		a := addr.(*net.TCPAddr)
		return fmt.Sprintf("%08X:%04X", binary.NativeEndian.Uint32(a.IP.To4()), a.Port)
	}
	return addresses{hex(c.RemoteAddr()), hex(c.LocalAddr())}
}

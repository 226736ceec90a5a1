package local

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
)

// Servers listen below the range that Linux takes for outgoing connections, so that no connection
// occupies the port of a server that is down for a moment.
const (
	firstPort = 20_000
	endPort   = 32_768
)

// Ports are ports of 127.0.0.1 that were free, for TCP and UDP, when they were reserved. No other
// reservation of this machine gets them until Release or the end of this process. Servers may start
// on them repeatedly meanwhile.
type Ports struct {
	numbers []int
	locks   []io.Closer
	next    int
}

// ReservePorts reserves n free ports.
func ReservePorts(n int) (*Ports, error) {
	p := &Ports{}
	const tries = 1000
	var last error
	for range tries {
		if len(p.numbers) == n {
			return p, nil
		}
		if err := p.reserve(firstPort + rand.IntN(endPort-firstPort)); err != nil {
			last = err // another process has it, most likely
		}
	}
	p.Release()
	return nil, fmt.Errorf("found no %d free ports between %d and %d: %w", n, firstPort, endPort, last)
}

// Next returns a reserved port, a different one each time. It panics if all were returned.
func (p *Ports) Next() int {
	p.next++
	return p.numbers[p.next-1]
}

// Release ends the reservation.
func (p *Ports) Release() {
	for _, m := range p.locks {
		_ = m.Close() // there is nothing to do about it
	}
	p.locks = nil
}

// reserve reserves one port if it is free.
func (p *Ports) reserve(port int) error {
	lock, err := lockPort(port)
	if err != nil {
		return err
	}
	if err := free(port); err != nil {
		return errors.Join(err, lock.Close())
	}
	p.numbers, p.locks = append(p.numbers, port), append(p.locks, lock)
	return nil
}

// free returns an error if a server listens on a port.
func free(port int) error {
	tcp, err := net.Listen("tcp4", Address(port))
	if err != nil {
		return err
	}
	udp, err := net.ListenPacket("udp4", Address(port))
	if err != nil {
		return errors.Join(err, tcp.Close())
	}
	return errors.Join(tcp.Close(), udp.Close())
}

// Address is the address of a port that only this machine reaches.
func Address(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

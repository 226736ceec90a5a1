package actors

import "time"

// dispatcher runs the mailboxes of shards on a pool of goroutines. A new goroutine would first have
// to grow its stack, which takes longer than folding a few events.
type dispatcher struct {
	next chan func()
	done <-chan struct{} // ends the idle goroutines
}

// Schedule implements actor.Dispatcher.
func (d *dispatcher) Schedule(run func()) {
	select {
	case d.next <- run:
	default:
		go d.work(run)
	}
}

func (d *dispatcher) work(run func()) {
	for {
		run()
		select {
		case run = <-d.next:
		case <-d.done:
			return
		}
	}
}

// Throughput implements [actor.Dispatcher]: the number of short messages after which a shard yields.
// Yielding wakes a thread, which costs more than most messages.
func (d *dispatcher) Throughput() int { return 8 }

// yieldAfter is the duration of a message after which a shard yields.
const yieldAfter = 200 * time.Microsecond

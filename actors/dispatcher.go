package actors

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

// Throughput implements [actor.Dispatcher]. With 0, a busy shard yields after every message.
// Otherwise it would hold its processor for 10 ms at a time and delay API calls.
func (d *dispatcher) Throughput() int { return 0 }

// Package dispatch runs the mailboxes of actors on a pool of goroutines.
package dispatch

// Pool is a dispatcher of protoactor that reuses its goroutines. A new goroutine would first have
// to grow its stack, which takes longer than folding a few events.
type Pool struct {
	next chan func()
	done <-chan struct{}
}

// NewPool returns a pool whose idle goroutines end once done is closed.
func NewPool(done <-chan struct{}) *Pool { return &Pool{next: make(chan func()), done: done} }

// Schedule implements actor.Dispatcher.
func (p *Pool) Schedule(run func()) {
	select {
	case p.next <- run:
	default:
		go p.work(run)
	}
}

func (p *Pool) work(run func()) {
	for {
		run()
		select {
		case run = <-p.next:
		case <-p.done:
			return
		}
	}
}

// Throughput implements actor.Dispatcher: the number of messages after which an actor yields.
// Yielding wakes a thread, which costs more than most messages.
func (p *Pool) Throughput() int { return 8 }

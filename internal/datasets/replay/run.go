package replay

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"footfall/behavior"
	"footfall/client"
	"footfall/messages/footfallv1"
)

// History is the events to replay.
type History struct {
	// Location is the time zone of the events. The time zone of the cluster overrides it.
	Location *time.Location
	// Events are sorted by day and end after an error. Each has a producer and an increasing
	// sequence, the same in every pass, so that shards recognize repeated events.
	Events iter.Seq2[*footfallv1.Event, error]
}

// Node is the part of the gRPC API that Run needs.
type Node interface {
	client.Ingest
	footfallv1.AdminServiceClient
}

// Options configure [Run]. The zero value replays everything as fast as possible and does not
// change the clock mode.
type Options struct {
	// Speed is the factor compared to real time; 0 means as fast as possible.
	Speed float64
	// Until is the last day to replay, as days since 1970-01-01; 0 means the last one of the
	// history.
	Until int32
	// ClockAfter is the clock mode to set after the replay; unspecified does not change it.
	ClockAfter footfallv1.ClockMode
	// RetryTimeout is how long the node may be unavailable; 0 means client.DefaultRetryTimeout.
	RetryTimeout time.Duration

	// Progress receives the progress every few hundred events, in the goroutine of Run.
	Progress func(Progress)
	// DayEnded is called after all events of a day are acknowledged and the day has ended on the
	// node.
	DayEnded func(ctx context.Context, day int32) error
}

// Progress is the state of a running replay.
type Progress struct {
	// Rows counts the events so far, and Day is the day of the last one.
	Rows uint64
	Day  int32
	client.Counts
}

// Report is the result of a replay. Run returns it with an error, too.
type Report struct {
	client.Counts
	// First and Last are the first and last day replayed, days since 1970-01-01.
	First, Last int32
	// DaysEnded counts the days that this replay has ended on the node.
	DaysEnded int
	// Clock is the clock mode at the start. With a wall clock the node ends days itself.
	Clock   footfallv1.ClockMode
	Elapsed time.Duration
	// Reasons counts the rejected events by field and reason; beyond maxReasons they count as
	// "other". FirstRejected is the rejected event with the lowest row.
	Reasons       map[string]uint64
	FirstRejected *client.Rejection
}

// maxReasons bounds Report.Reasons.
const maxReasons = 20

// progressEvery is the number of events between two calls of Progress.
const progressEvery = 256

// Run replays a history into a node.
func Run(ctx context.Context, node Node, h History, o Options) (*Report, error) {
	r := &run{node: node, history: h, o: o, report: &Report{Reasons: make(map[string]uint64)}}
	if r.o.RetryTimeout <= 0 {
		r.o.RetryTimeout = client.DefaultRetryTimeout
	}
	began := time.Now()
	err := r.all(ctx)
	r.report.Elapsed = time.Since(began)
	if r.publisher != nil {
		r.publisher.Close()
		r.report.Counts = r.publisher.Counts()
	}
	return r.report, err
}

type run struct {
	node      Node
	history   History
	o         Options
	report    *Report
	publisher *client.Publisher
	cal       *behavior.Calendar
	driven    bool
	// lastEnded is the last day that has ended on the node; anyEnded is false if none has.
	lastEnded int32
	anyEnded  bool
}

func (r *run) all(ctx context.Context) error {
	shards, err := r.begin(ctx)
	if err != nil {
		return err
	}
	r.publisher = client.NewPublisher(ctx, r.node, client.PublisherOptions{Shards: shards, RetryTimeout: r.o.RetryTimeout, OnRejected: r.rejected})

	// day is the current day, last the last day to end after all events.
	var day, last int32
	var pace pacer
	for ev, err := range r.history.Events {
		if err != nil {
			return err
		}
		at := ev.GetTime().AsTime()
		d := r.cal.Day(at.UnixMilli())
		if r.o.Until != 0 && d > r.o.Until {
			last = r.o.Until
			break
		}
		switch {
		case r.publisher.Rows() == 0:
			r.report.First, r.report.Last, day = d, d, d
			pace = newPacer(r.o.Speed, at)
			if err := r.catchUp(ctx, d-1); err != nil {
				return err
			}
		case d < day:
			return fmt.Errorf("event %d (%s) is of %s, but that day has ended; sort the events by time",
				r.publisher.Rows()+1, ev.GetEventId(), behavior.FormatDate(d))
		}
		for ; day < d; day++ {
			if err := r.endDay(ctx, day); err != nil {
				return err
			}
		}
		if err := pace.wait(ctx, at, r.publisher.Send); err != nil {
			return err
		}
		if err := r.publisher.Add(ev); err != nil {
			return err
		}
		last, r.report.Last = d, d
		if r.publisher.Rows()%progressEvery == 0 {
			r.progress(d)
		}
	}
	if r.publisher.Rows() == 0 {
		return errors.New("the history contains no events to replay")
	}
	for ; day <= last; day++ {
		if err := r.endDay(ctx, day); err != nil {
			return err
		}
	}
	return r.setClock(ctx)
}

// begin waits for the node and reads its clock, time zone and number of shards.
func (r *run) begin(ctx context.Context) (shards int, err error) {
	var cluster *footfallv1.Cluster
	err = client.Retry(ctx, r.o.RetryTimeout, func(ctx context.Context) (err error) {
		cluster, err = r.node.GetCluster(ctx, &footfallv1.GetClusterRequest{})
		return err
	})
	if err != nil {
		return 0, err
	}
	r.report.Clock = cluster.GetClock()
	r.driven = cluster.GetClock() == footfallv1.ClockMode_CLOCK_MODE_DRIVEN
	if cluster.GetLastTick() != "" {
		if r.lastEnded, err = behavior.ParseDate(cluster.GetLastTick()); err != nil {
			return 0, fmt.Errorf("invalid response: the last ended day %q is not a date; use footfall and footfall-node of the same version", cluster.GetLastTick())
		}
		r.anyEnded = true
	}
	// The replay must use the cluster's time zone, because the cluster ends the days.
	loc := r.history.Location
	if name := cluster.GetTimezone(); name != "" && name != loc.String() {
		if loc, err = time.LoadLocation(name); err != nil {
			return 0, fmt.Errorf("this machine does not know the time zone %q of the cluster: %w", name, err)
		}
	}
	r.cal = behavior.NewCalendar(loc)
	return int(cluster.GetShards()), nil
}

// catchUp ends all days before the history at once, if the node has already ended an earlier one.
// Otherwise the node would reject the events as too far in the future.
func (r *run) catchUp(ctx context.Context, day int32) error {
	if !r.driven || !r.anyEnded || r.lastEnded >= day {
		return nil
	}
	return r.endDayOnNode(ctx, day)
}

func (r *run) endDay(ctx context.Context, day int32) error {
	if err := r.publisher.Flush(); err != nil {
		return err
	}
	if r.driven && (!r.anyEnded || r.lastEnded < day) {
		if err := r.endDayOnNode(ctx, day); err != nil {
			return err
		}
		r.report.DaysEnded++
	}
	r.progress(day)
	if r.o.DayEnded == nil {
		return nil
	}
	return r.o.DayEnded(ctx, day)
}

func (r *run) endDayOnNode(ctx context.Context, day int32) error {
	date := behavior.FormatDate(day)
	err := client.Retry(ctx, r.o.RetryTimeout, func(ctx context.Context) error {
		_, err := r.node.Tick(ctx, &footfallv1.TickRequest{Date: date})
		return err
	})
	if err != nil {
		return fmt.Errorf("end %s: %w", date, err)
	}
	r.lastEnded, r.anyEnded = day, true
	return nil
}

func (r *run) setClock(ctx context.Context) error {
	if r.o.ClockAfter == footfallv1.ClockMode_CLOCK_MODE_UNSPECIFIED {
		return nil
	}
	return client.Retry(ctx, r.o.RetryTimeout, func(ctx context.Context) error {
		_, err := r.node.SetClock(ctx, &footfallv1.SetClockRequest{Mode: r.o.ClockAfter})
		return err
	})
}

func (r *run) progress(day int32) {
	if r.o.Progress != nil {
		r.o.Progress(Progress{Rows: r.publisher.Rows(), Day: day, Counts: r.publisher.Counts()})
	}
}

func (r *run) rejected(x client.Rejection) {
	if r.report.FirstRejected == nil || x.Row < r.report.FirstRejected.Row {
		r.report.FirstRejected = &x
	}
	key := x.Field + ": " + x.Reason
	if _, known := r.report.Reasons[key]; !known && len(r.report.Reasons) >= maxReasons {
		key = "other"
	}
	r.report.Reasons[key]++
}

// pacer delays events to replay them at a given speed.
type pacer struct {
	speed float64
	began time.Time
	first time.Time
}

func newPacer(speed float64, first time.Time) pacer { return pacer{speed, time.Now(), first} }

// wait returns when an event with the time at is due. It calls before if it has to wait.
func (p pacer) wait(ctx context.Context, at time.Time, before func()) error {
	if p.speed <= 0 {
		return nil
	}
	due := p.began.Add(time.Duration(float64(at.Sub(p.first)) / p.speed))
	d := time.Until(due)
	if d <= 0 {
		return nil
	}
	before()
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

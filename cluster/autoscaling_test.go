package cluster

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

// autoscaler computes the number of replicas as Kubernetes' HorizontalPodAutoscaler
// (autoscaling/v2) does, with the settings of the chart (deploy/helm).
type autoscaler struct {
	minReplicas, maxReplicas int
	cpu                      float64 // target share of a node's capacity
	lag                      float64 // target of waiting messages per shard, on average
	tolerance                float64
	stabilization            time.Duration // scaling down uses the highest recommendation of this window
	scaleDownEvery           time.Duration // at most one replica is removed in this time
	scaleUpPerMinute         int           // replicas that may be added per minute

	recommendations []replicaCount
	history         []replicaCount // replicas of the last minute, which limit scaling up
	lastDown        time.Duration
}

type replicaCount struct {
	at time.Duration
	n  int
}

// decide returns the wanted number of replicas; n is the current one.
func (h *autoscaler) decide(now time.Duration, n int, cpu, lag float64) int {
	want := 0
	for _, ratio := range []float64{cpu / h.cpu, lag / h.lag} {
		need := n
		if math.Abs(ratio-1) > h.tolerance {
			need = int(math.Ceil(float64(n) * ratio))
		}
		want = max(want, need)
	}
	want = min(max(want, h.minReplicas), h.maxReplicas)
	h.recommendations = append(h.recommendations, replicaCount{now, want})
	h.recommendations = slices.DeleteFunc(h.recommendations, func(w replicaCount) bool { return now-w.at > h.stabilization })
	h.history = append(h.history, replicaCount{now, n})
	h.history = slices.DeleteFunc(h.history, func(w replicaCount) bool { return now-w.at > time.Minute })
	switch {
	case want > n:
		first := h.history[0].n
		return min(want, first+h.scaleUpPerMinute)
	case want < n:
		for _, w := range h.recommendations {
			want = max(want, w.n)
		}
		if want < n && now-h.lastDown >= h.scaleDownEvery {
			h.lastDown = now
			return n - 1
		}
	}
	return n
}

// shopDay returns the load at a time of day in events per second: a quiet night, a peak at noon, a
// higher one in the evening, a sale at 20:00 that doubles the load within a minute, and noise.
func shopDay(at time.Duration, peak float64, noise *rand.Rand) float64 {
	hour := at.Hours()
	hill := func(middle, width float64) float64 {
		return math.Exp(-(hour - middle) * (hour - middle) / (2 * width * width))
	}
	load := .08 + .62*hill(12.5, 2.2) + .9*hill(19.5, 1.7)
	if sale := 20.; hour >= sale && hour < sale+.75 {
		load *= 1 + min(1, (hour-sale)*60)
	}
	return peak * load * (1 + .08*noise.NormFloat64())
}

// simulatedDay simulates a day of a cluster that the autoscaler scales, in steps of a second. A
// member divides its capacity between its shards; a shard pauses while it is handed over.
type simulatedDay struct {
	shards   int
	capacity float64       // of a member, events/s
	peak     float64       // of the day, events/s
	start    time.Duration // until a new member is ready
	pause    float64       // of a shard that is handed over, seconds
	h        *autoscaler

	// Results. A reversal is a change of direction within 30 minutes.
	moves, scaled, reversals int
	worstLag                 float64 // of any shard, seconds
	hours                    []simulatedHour
}

type simulatedHour struct {
	rate                   float64
	minMembers, maxMembers int
	cpu, lag               float64
	moves, changes         int
}

func (d *simulatedDay) run(seed uint64) {
	random := rand.New(rand.NewPCG(seed, 1))
	weights := make([]float64, d.shards)
	sum := 0.
	for s := range weights {
		weights[s] = math.Exp(.25 * random.NormFloat64())
		sum += weights[s]
	}
	name := func(i int) string { return fmt.Sprintf("footfall-%d", i) }
	members := d.h.minReplicas
	var names []string
	for i := range members {
		names = append(names, name(i))
	}
	owners := Place(d.shards, names, nil)
	backlog, paused := make([]float64, d.shards), make([]float64, d.shards)
	wanted := members
	var ready []time.Duration // when starting members will be ready
	load := map[string]float64{}
	var cpuWindow, lagWindow []float64
	lastUp, lastDown := -time.Hour, -time.Hour
	d.hours = make([]simulatedHour, 24)
	for i := range d.hours {
		d.hours[i].minMembers = math.MaxInt
	}

	for second := range 24 * 3600 {
		now := time.Duration(second) * time.Second
		hour := &d.hours[second/3600]
		// Add and remove members.
		n := members
		for len(ready) > 0 && ready[0] <= now {
			ready, n = ready[1:], n+1
		}
		if wanted < n {
			n = wanted
		}
		if n != members {
			members, names = n, names[:0]
			for i := range n {
				names = append(names, name(i))
			}
			next := Place(d.shards, names, nil)
			for s := range next {
				if next[s] != owners[s] {
					paused[s] = d.pause
					d.moves++
					hour.moves++
				}
			}
			owners = next
		}
		// Process the events of this second.
		rate := shopDay(now, d.peak, random)
		clear(load)
		for s := range backlog {
			backlog[s] += rate * weights[s] / sum
			load[owners[s]] += backlog[s]
		}
		lag, wait, busy := 0., 0., 0.
		for s := range backlog {
			share := min(1, d.capacity/load[owners[s]])
			share *= 1 - min(1, paused[s])
			paused[s] = max(0, paused[s]-1)
			busy += backlog[s] * share
			backlog[s] -= backlog[s] * share
			lag = max(lag, backlog[s]/(rate*weights[s]/sum))
			wait += backlog[s] / float64(d.shards)
		}
		cpu := busy / (float64(members) * d.capacity)
		d.worstLag = max(d.worstLag, lag)
		hour.rate += rate / 3600
		hour.cpu += cpu / 3600
		hour.lag = max(hour.lag, lag)
		hour.minMembers, hour.maxMembers = min(hour.minMembers, members), max(hour.maxMembers, members)
		// The autoscaler counts starting replicas as if they shared the load.
		cpuWindow, lagWindow = append(cpuWindow, busy/(float64(max(members, wanted))*d.capacity)), append(lagWindow, wait)
		// Every 15 s the autoscaler evaluates the last minute.
		if second%15 != 0 || second < 60 {
			continue
		}
		mean := func(v []float64) (m float64) {
			for _, x := range v {
				m += x / float64(len(v))
			}
			return m
		}
		cpuWindow, lagWindow = cpuWindow[len(cpuWindow)-60:], lagWindow[len(lagWindow)-60:]
		want := d.h.decide(now, wanted, mean(cpuWindow), mean(lagWindow))
		for range want - wanted {
			ready = append(ready, now+d.start)
		}
		switch {
		case want > wanted:
			if now-lastDown < 30*time.Minute {
				d.reversals++
			}
			lastUp = now
		case want < wanted:
			if now-lastUp < 30*time.Minute {
				d.reversals++
			}
			lastDown = now
			ready = ready[:max(0, len(ready)-(wanted-want))]
		default:
			continue
		}
		d.scaled++
		hour.changes++
		wanted = want
	}
}

// chartAutoscaler returns an autoscaler with the chart's settings, but up to 16 replicas.
func chartAutoscaler(t *testing.T) *autoscaler {
	text, err := os.ReadFile(filepath.Join("..", "deploy", "helm", "footfall", "values.yaml"))
	require.NoError(t, err)
	var values struct {
		Autoscaling struct {
			MinReplicas                   int `yaml:"minReplicas"`
			CPU                           int `yaml:"cpu"`
			LagPerShard                   int `yaml:"lagPerShard"`
			ScaleUpPodsPerMinute          int `yaml:"scaleUpPodsPerMinute"`
			ScaleDownStabilizationSeconds int `yaml:"scaleDownStabilizationSeconds"`
		}
	}
	require.NoError(t, yaml.Unmarshal(text, &values))
	a := values.Autoscaling
	require.Positive(t, a.CPU)
	require.Positive(t, a.LagPerShard)
	return &autoscaler{
		minReplicas: a.MinReplicas, maxReplicas: 16, cpu: float64(a.CPU) / 100, lag: float64(a.LagPerShard), tolerance: .1,
		scaleUpPerMinute: a.ScaleUpPodsPerMinute, stabilization: time.Duration(a.ScaleDownStabilizationSeconds) * time.Second, scaleDownEvery: 5 * time.Minute,
	}
}

// TestAutoscaling runs the chart's settings on a shop's day: the cluster follows the load without
// reversals, and no shard lags far behind.
func TestAutoscaling(t *testing.T) {
	datadriven.RunTest(t, "testdata/autoscaling.txt", func(t *testing.T, cmd *datadriven.TestData) string {
		var seed uint64
		cmd.ScanArgs(t, "seed", &seed)
		d := &simulatedDay{
			shards: 128, capacity: 16_000, peak: 100_000, start: 40 * time.Second, pause: .2,
			h: chartAutoscaler(t),
		}
		d.run(seed)
		require.Zero(t, d.reversals, "scaled up and down within 30 minutes")
		require.Less(t, d.worstLag, 30., "lag in seconds")
		var b strings.Builder
		fmt.Fprintf(&b, "%4s %9s %7s %5s %7s %6s %6s\n", "hour", "events/s", "members", "cpu", "lag s", "scaled", "moved")
		for i, h := range d.hours {
			fmt.Fprintf(&b, "%4d %9.0f %7s %4.0f%% %7.1f %6d %6d\n", i, h.rate, fmt.Sprintf("%d-%d", h.minMembers, h.maxMembers), h.cpu*100, h.lag, h.changes, h.moves)
		}
		fmt.Fprintf(&b, "scaled %d times, %d shards moved, %d reversals within 30 minutes, lag at most %.1f s\n", d.scaled, d.moves, d.reversals, d.worstLag)
		return b.String()
	})
}

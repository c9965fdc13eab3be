package bench

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

// sampleEvery is the interval of a cpuSampler.
const sampleEvery = 100 * time.Millisecond

// sampledProcess is a process whose processor time is reported.
type sampledProcess struct {
	name, role string
	pid        int
	children   bool // their time counts as its own
}

// cpuSample is the processor time of some processes up to a moment.
type cpuSample struct {
	at   time.Duration // since the Unix epoch
	used []time.Duration
	sold int64
}

// cpuSampler reads processor times at intervals. It samples throughout a run, because the measured interval of an
// external load generator is known only from its log, afterwards.
type cpuSampler struct {
	processes []sampledProcess
	sold      func() int64 // counts the sales so far; may be nil
	samples   []cpuSample
	stopping  chan struct{}
	sampling  sync.WaitGroup
}

// startSampler takes a first sample, and goes on until stop is called.
func startSampler(processes []sampledProcess, sold func() int64) *cpuSampler {
	s := &cpuSampler{processes: processes, sold: sold, stopping: make(chan struct{})}
	s.sample()
	s.sampling.Go(func() {
		tick := time.NewTicker(sampleEvery)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				s.sample()
			case <-s.stopping:
				s.sample()
				return
			}
		}
	})
	return s
}

// sample adds a sample. A process that has ended keeps its last reading.
func (s *cpuSampler) sample() {
	next := cpuSample{at: sinceEpoch(), used: make([]time.Duration, len(s.processes))}
	if s.sold != nil {
		next.sold = s.sold()
	}
	if len(s.samples) > 0 {
		copy(next.used, s.samples[len(s.samples)-1].used)
	}
	for i, p := range s.processes {
		used, err := processorTime(p.pid)
		if err != nil {
			continue
		}
		if p.children {
			used += childrenTime(p.pid)
		}
		next.used[i] = max(next.used[i], used)
	}
	s.samples = append(s.samples, next)
}

func sinceEpoch() time.Duration { return time.Duration(time.Now().UnixNano()) }

// childrenTime returns the processor time of the running and the ended children of a process with one thread.
func childrenTime(pid int) (sum time.Duration) {
	if stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)); err == nil {
		ticks, _ := sumFields(bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:]), 13, 2) // of the ended ones
		sum = time.Duration(ticks) * time.Second / ticksPerSecond
	}
	children, _ := os.ReadFile(childrenFile(pid)) // a process that has ended has none
	for word := range strings.FieldsSeq(string(children)) {
		if child, err := strconv.Atoi(word); err == nil {
			used, _ := processorTime(child) // one that has just ended is counted above, next time
			sum += used
		}
	}
	return sum
}

func childrenFile(pid int) string { return fmt.Sprintf("/proc/%d/task/%[1]d/children", pid) }

// stop takes a last sample. Call it once, before enclosing.
func (s *cpuSampler) stop() {
	close(s.stopping)
	s.sampling.Wait()
}

// enclosing returns the nearest samples around an interval, or else the first or the last of all.
func (s *cpuSampler) enclosing(from, to time.Duration) (first, last cpuSample) {
	first = s.samples[0]
	for _, last = range s.samples {
		if last.at <= from {
			first = last
		}
		if last.at >= to {
			break
		}
	}
	return first, last
}

// costs divides the processor time between two samples by the sales between them.
func (s *cpuSampler) costs(first, last cpuSample, sales int64) ([]ProcessCost, error) {
	if sales <= 0 {
		return nil, errors.New("bench: no sale was made in the measured time (give a longer duration)")
	}
	costs := make([]ProcessCost, len(s.processes))
	for i, p := range s.processes {
		costs[i] = ProcessCost{Name: p.name, Role: p.role, CPU: micros(int64(last.used[i]-first.used[i])) / float64(sales)}
	}
	return costs, nil
}

//go:build proof

package kubernetes

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	counters       = 16 // each has its own key and connection
	incrementEvery = 250 * time.Millisecond
	connectionLife = 10 * time.Second // so that the connections spread over members that have returned
	requestTimeout = 15 * time.Second
)

// counterLoad increments counters through the Service's Redis port, and never retries an increment.
// Each counter has one writer, so every reply must exceed the one before, or a write was lost, and
// must not exceed the increments sent, or one was applied twice.
type counterLoad struct {
	addr, token string
	tls         *tls.Config

	mu       sync.Mutex // guards the rest
	counters [counters]counter
	faults   []string
	failures map[string]int // by cause, since the last check
	pause    time.Duration  // the longest time between two replies for a counter, since the last check
}

type counter struct {
	sent, acknowledged, value int
	repliedAt                 time.Time
}

// startLoad runs the load until the test ends.
func startLoad(t *testing.T, r *release) *counterLoad {
	l := &counterLoad{addr: net.JoinHostPort(r.serviceIP(t), "7379"), token: r.secrets(t)["admin"], tls: r.clientTLS(t), failures: map[string]int{}}
	var writers sync.WaitGroup
	for i := range counters {
		writers.Go(func() {
			for t.Context().Err() == nil {
				if err := l.increment(t.Context(), i); err != nil {
					l.mu.Lock()
					l.failures[err.Error()]++
					l.mu.Unlock()
					time.Sleep(time.Second)
				}
			}
		})
	}
	t.Cleanup(writers.Wait)
	l.check(t)
	return l
}

// increment raises a counter over one connection, until its time is up or something fails.
func (l *counterLoad) increment(ctx context.Context, i int) error {
	conn, err := (&tls.Dialer{NetDialer: &net.Dialer{Timeout: 3 * time.Second}, Config: l.tls}).DialContext(ctx, "tcp", l.addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	replies := bufio.NewReader(conn)
	call := func(command, argument string) (string, error) {
		conn.SetDeadline(time.Now().Add(requestTimeout))
		fmt.Fprintf(conn, "%s %s\r\n", command, argument) // if it fails, so does the read
		reply, err := replies.ReadString('\n')
		if err != nil {
			return "", fmt.Errorf("%s got no reply", command)
		}
		if reply[0] == '-' {
			return "", fmt.Errorf("%s: %.60s", command, strings.TrimSpace(reply))
		}
		return strings.TrimSpace(reply[1:]), nil
	}
	if _, err := call("AUTH", l.token); err != nil {
		return err
	}
	c := &l.counters[i]
	for end := time.Now().Add(connectionLife); time.Now().Before(end) && ctx.Err() == nil; time.Sleep(incrementEvery) {
		reply, err := call("INCR", fmt.Sprint("counter:", i))
		l.mu.Lock()
		c.sent++
		if err == nil {
			l.record(i, reply)
		}
		l.mu.Unlock()
		if err != nil {
			return err
		}
	}
	return nil
}

func (l *counterLoad) record(i int, reply string) {
	c := &l.counters[i]
	value, _ := strconv.Atoi(reply)
	if value <= c.value || value > c.sent {
		l.faults = append(l.faults, fmt.Sprintf("counter %d went from %d to %s, after %d increments", i, c.value, reply, c.sent))
	}
	if c.acknowledged++; c.acknowledged > 1 {
		l.pause = max(l.pause, time.Since(c.repliedAt))
	}
	c.value, c.repliedAt = value, time.Now()
}

// check waits for a new reply for every counter, and fails if an increment was lost or applied twice.
func (l *counterLoad) check(t *testing.T) {
	t.Helper()
	since := time.Now()
	eventually(t, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for i, c := range &l.counters {
			if c.repliedAt.Before(since) {
				return fmt.Errorf("counter %d gets no reply: %v", i, l.failures)
			}
		}
		return nil
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	var sum, sent, acknowledged int
	for _, c := range &l.counters {
		sum, sent, acknowledged = sum+c.value, sent+c.sent, acknowledged+c.acknowledged
	}
	t.Logf("sum %d, acknowledged %d, sent %d; longest pause %v; failures %v", sum, acknowledged, sent, l.pause.Round(time.Millisecond), l.failures)
	for _, fault := range l.faults {
		t.Error(fault)
	}
	l.faults, l.failures, l.pause = nil, map[string]int{}, 0
}

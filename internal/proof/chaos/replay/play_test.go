//go:build proof

package replay

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// evictionPause gives the members time to evict. A round is valid whether or not they have.
const evictionPause = 150 * time.Millisecond

// play sends the requests of a round, reads its keys and deletes them. It calls midway once the first writer
// has had a reply.
func (s *stage) play(r *round, midway func()) {
	start := time.Now()
	var sentMu sync.Mutex
	var writersDone atomic.Bool
	work := func(c *client, requests []*request, after func()) {
		defer c.Close()
		for _, together := range pipelines(requests) {
			err := c.perform(together...)
			if err != nil && !r.faults {
				s.t.Errorf("%v: the connection broke in a %s: %v", r, together[0].kind, err)
			}
			sentMu.Lock()
			r.sent = append(r.sent, together...)
			sentMu.Unlock()
			if after(); err != nil || writersDone.Load() {
				return
			}
		}
	}
	work(s.connect(r, 0, start), []*request{r.fill}, func() {})
	if r.db == limited {
		s.exceedMemoryLimit(r)
	}
	var clients []*client
	for i := range len(r.writers) + len(r.readers) {
		clients = append(clients, s.connect(r, i, start))
	}
	var writers, readers sync.WaitGroup
	midway = sync.OnceFunc(midway)
	for i, requests := range r.writers {
		writers.Go(func() { work(clients[i], requests, midway) })
	}
	for i, requests := range r.readers {
		readers.Go(func() { work(clients[len(r.writers)+i], requests, func() {}) })
	}
	writers.Wait()
	writersDone.Store(true)
	readers.Wait()

	s.retry(r, start, "read all keys", r.readAll)
	s.retry(r, start, "delete all keys", func(c *client) error {
		_, err := c.run(append([]string{"DEL"}, r.keys...), []string{"WAIT", "0", "0"})
		return err
	})
}

// retry repeats an action on new connections to the round's first member until it succeeds.
func (s *stage) retry(r *round, start time.Time, what string, action func(*client) error) {
	await(s.t, what, func(context.Context) error {
		c := s.connect(r, 0, start)
		defer c.Close()
		return action(c)
	})
}

// readAll reads the type, expiry and content of every key. The log comes last, so that it has every
// transaction that the other reads have seen.
func (r *round) readAll(c *client) error {
	lines := [][]string{{"WAIT", "0", "0"}}
	for _, key := range r.keys {
		lines = append(lines, []string{"TYPE", key})
	}
	types, err := c.run(lines...)
	if err != nil {
		return err
	}
	reads := []*request{{kind: pipeline, alone: true}}
	for i, key := range r.keys {
		q, kind := reads[0], types[1+i].Text
		q.commands = append(q.commands, readWhole(kind, key), keyed("EXPIRETIME", key))
		if kind == "stream" {
			q.commands = append(q.commands, command{args: []string{"XINFO", "STREAM", key, "FULL"}, keys: []string{key}})
		}
	}
	if r.logKey != "" {
		reads = append(reads, &request{kind: single, commands: []command{keyed("GET", r.logKey)}})
	}
	for _, q := range reads {
		if err := c.perform(q); err != nil {
			return err
		}
		if i := slices.IndexFunc(q.commands, func(c command) bool { return outcomeOf(c.got) != done }); i >= 0 {
			return fmt.Errorf("%v", q.commands[i])
		}
	}
	r.sent = append(r.sent, reads...)
	return nil
}

// exceedMemoryLimit writes other keys into the partitions of the round, so that its own are evicted.
func (s *stage) exceedMemoryLimit(r *round) {
	c := s.connect(r, 0, time.Now())
	defer c.Close()
	tags := r.keys[:min(len(r.keys), 3)]
	if r.tagged {
		tags = []string{strconv.Itoa(r.number)}
	}
	for _, tag := range tags {
		var lines [][]string
		for i := range 5 {
			lines = append(lines, []string{"SET", fmt.Sprintf("{%s}other%d", tag, i), strings.Repeat("x", partitionMemory/4)})
		}
		c.send(lines...)
	}
	time.Sleep(evictionPause)
}

package room

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/spacegrid/spacegrid/grid"
)

// maxRecording is how many collected admissions one round writes.
const maxRecording = 1024

// turn identifies an admission.
type turn struct{ room, position int64 }

func (t turn) spentKey() string     { return fmt.Sprintf("%x/%d", t.room, t.position) }
func (t turn) collectedKey() string { return "collected/" + t.spentKey() }

// collections is what a process knows about who has collected an admission. The loop writes its own behind, so that a visitor
// is admitted without waiting for the grid.
type collections struct {
	mu        sync.Mutex
	known     map[turn]bool // false if it has lapsed; a cache of at most maxClients
	unwritten []turn        // at most maxClients; beyond that, Active may be exceeded until the stays end
}

// add notes that a visitor has collected an admission.
func (c *collections) add(t turn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.known[t] && len(c.unwritten) < maxClients {
		c.unwritten = append(c.unwritten, t)
		c.rememberLocked(t, true)
	}
}

func (c *collections) rememberLocked(t turn, collected bool) {
	if c.known == nil || len(c.known) >= maxClients {
		c.known = map[turn]bool{}
	}
	c.known[t] = c.known[t] || collected
}

// write stores the oldest unwritten collections, and reports whether more are ready. After an error, the next call repeats them.
func (c *collections) write(ctx context.Context, st *store) (more bool, _ error) {
	c.mu.Lock()
	batch := c.unwritten[:min(len(c.unwritten), maxRecording)]
	c.mu.Unlock()
	errs := make([]error, len(batch))
	var writing sync.WaitGroup
	for i, t := range batch {
		writing.Go(func() {
			_, errs[i] = st.tickets.Write(ctx, ticketEntry{Key: t.collectedKey(), Position: t.position, Collected: t.room}, grid.WithLease(spentLease))
		})
	}
	writing.Wait()
	if err := cmp.Or(errs...); err != nil {
		return false, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unwritten = c.unwritten[len(batch):]
	return len(c.unwritten) > 0 && len(batch) == maxRecording, nil
}

// has reports whether an admission that is late was collected in time. It may ask the grid.
func (c *collections) has(st *store, t turn) (bool, error) {
	c.mu.Lock()
	collected, known := c.known[t]
	c.mu.Unlock()
	if known {
		return collected, nil
	}
	ctx, cancel := roundContext(context.Background())
	defer cancel()
	collected, err := st.hasEntry(ctx, t.collectedKey())
	if err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.rememberLocked(t, collected)
	}
	return collected, err
}

func (s *store) hasEntry(ctx context.Context, key string) (bool, error) {
	_, err := s.tickets.Read(ctx, key)
	if errors.Is(err, grid.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// countLapsed returns the admissions that have not expired yet, but take no place because nobody has collected them.
func (s *store) countLapsed(ctx context.Context, p *progress) (int64, error) {
	from, to := max(p.Lapse.From, p.Expired), p.Lapse.Freed
	if !p.Lapse.On || from >= to {
		return 0, nil
	}
	collected, err := s.tickets.Count(ctx, grid.Where("position >= ? and position < ? and collected = ?", from, to, p.ID))
	return to - from - collected, err
}

// judge is snapshot.judge, except that an admission which has lapsed counts as expired. A visitor who comes late with the
// ticket from the queue may have collected the admission before, with a response that was lost or on another device.
func (v *visit) judge(s *snapshot, t *ticket) (standing, int64, error) {
	standing, position := s.judge(t)
	if standing != isAdmitted || t.admitted || !s.progress.Lapse.isLate(position) {
		return standing, position, nil
	}
	collected, err := v.room.collections.has(v.store, turn{t.room, position})
	if !collected {
		standing = hasExpired
	}
	return standing, position, err
}

// keepTurn collects the admission of a visitor whose login cannot be checked, and who has asked in time all the same.
func (v *visit) keepTurn() {
	s, texts := v.room.current(v.r.Context()), []string{v.r.Header.Get(Header)}
	for _, c := range v.r.Cookies() {
		if strings.HasPrefix(c.Name, v.room.cookie) {
			texts = append(texts, c.Value)
		}
	}
	for _, text := range texts {
		t, signed := v.store.secret.verify(text)
		standing, position := s.judge(&t)
		if l := &s.progress.Lapse; signed && t.room == s.progress.ID && !t.admitted && standing == isAdmitted && l.covers(position) && !l.isLate(position) {
			v.room.collections.add(turn{t.room, position})
		}
	}
}

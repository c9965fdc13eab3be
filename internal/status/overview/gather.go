package overview

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// askTime is how long the members have to answer.
const askTime = time.Second

// past is what a view is compared with.
type past struct {
	// point is the view of which the last point was made, older the one before: a sample that is
	// at hand now was taken after all of those in it.
	point, older *View
	alarms       alarms
	logged       map[string]uint64 // the last line that has been fetched of each member's log
	adopted      bool              // another member has been asked for its history
	rooms        []Room            // as they were last read
}

// gather makes a view. Others wait for it too, so it does not end with whoever has asked.
func (m *Monitor) gather() *View {
	ctx, cancel := context.WithTimeout(context.Background(), askTime)
	defer cancel()
	v := m.source.Agreed()
	v.At = time.Now()
	m.members.Store(int64(len(v.Members)))
	lines := make([][]Event, len(v.Members))
	var asking sync.WaitGroup
	for i := range v.Members {
		asking.Go(func() {
			m.hear(ctx, &v.Members[i])
			lines[i] = m.newLines(ctx, &v.Members[i])
		})
	}
	asking.Go(func() { m.readUnits(ctx, v) })
	asking.Go(func() { m.readRooms(ctx, v) })
	asking.Wait()
	m.keepLines(v, lines)
	v.sum(m.past.compare(v))
	v.sumRates(m.past.older)
	m.keepAlarms(v)
	m.adoptHistory(ctx, v)
	m.keepPoint(v)
	return v
}

// hear notes a member's sample, or why there is none.
func (m *Monitor) hear(ctx context.Context, member *Member) {
	s, asked := &Sample{}, time.Now()
	err := m.ask(ctx, member, "sample", s)
	if errors.Is(err, space.ErrInvalid) { // a release without samples
		err = errors.Join(m.ask(ctx, member, "status", s), m.ask(ctx, member, "sinks", &s.Sinks))
	}
	switch {
	case err == nil:
		member.sample, member.ahead = s, s.Wall.Sub(asked.Add(time.Since(asked)/2))
	case wire.IsRefused(err):
		member.Error, member.refused = "connection refused", true
	case ctx.Err() != nil:
		member.Error = "no answer within a second"
	default:
		// What comes before the cause is advice for clients with requests.
		parts := strings.Split(err.Error(), ": ")
		member.Error = parts[len(parts)-1]
	}
}

func (m *Monitor) ask(ctx context.Context, member *Member, what string, answer any) error {
	b, err := m.source.Ask(ctx, member, what)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, answer)
}

// newLines fetches what a member has logged since it was last asked. What does not come now comes
// with the next view.
func (m *Monitor) newLines(ctx context.Context, member *Member) (lines []Event) {
	s, had := member.sample, m.past.logged[member.Name]
	if s == nil || s.Process == nil || s.Process.Logged == had || m.ask(ctx, member, "log "+strconv.FormatUint(had, 10), &lines) != nil {
		return nil
	}
	return lines
}

// keepLines makes events of the members' lines: so the last words of one that dies stay.
func (m *Monitor) keepLines(v *View, lines [][]Event) {
	logged := map[string]uint64{}
	var all []Event
	for i, member := range v.Members {
		logged[member.Name] = m.past.logged[member.Name]
		for _, e := range lines[i] {
			e.Member, logged[member.Name] = member.Name, e.ID
			all = append(all, e)
		}
	}
	m.past.logged = logged
	slices.SortStableFunc(all, func(a, b Event) int { return a.At.Compare(b.At) })
	for _, e := range all {
		m.events.add(e)
	}
}

// compare notes in a view how long syncs have taken of late, and returns where the logs of the
// groups ended some seconds ago.
func (p *past) compare(v *View) map[int]uint64 {
	if p.older == nil {
		return nil
	}
	for i := range v.Members {
		m := &v.Members[i]
		if was, is := sameLife(p.older.sampleOf(m.Name), m.sample); is != nil {
			m.sync = is.Traffic.Syncs.Since(was.Traffic.Syncs).Mean()
		}
	}
	ends := map[int]uint64{}
	for _, g := range p.older.Groups {
		ends[g.ID] = g.last
	}
	return ends
}

func (m *Monitor) keepAlarms(v *View) {
	begun, ended := m.past.alarms.judge(v)
	keep := func(a Alarm, level, says string) {
		e := Event{At: v.At, Level: level, Says: says, Alarm: a.Name}
		if name, ok := strings.CutPrefix(a.Where, "member "); ok {
			e.Member = name
		}
		m.events.add(e)
	}
	for _, a := range ended {
		keep(a, "info", "Cleared after "+rough(v.At.Sub(a.Since))+": "+a.Where+".")
	}
	for _, a := range begun {
		if a.Grave {
			keep(a, "error", a.Says)
		} else {
			keep(a, "warn", a.Says)
		}
	}
}

// adoptHistory takes over the plots of a member that has run for longer, once: a rolling restart
// is when they are wanted most.
func (m *Monitor) adoptHistory(ctx context.Context, v *View) {
	for i := 0; i < len(v.Members) && !m.past.adopted; i++ {
		member := &v.Members[i]
		if s := member.sample; s == nil || s.Process == nil || s.Process.Uptime < time.Since(m.started)+SampleEvery {
			continue
		}
		var points []Point
		if m.past.adopted = m.ask(ctx, member, "history", &points) == nil; m.past.adopted {
			m.history.adopt(points)
		}
	}
}

func (m *Monitor) keepPoint(v *View) {
	if before := m.past.point; before != nil {
		if v.At.Sub(before.At) < pointGap {
			return
		}
		if p, ok := pointBetween(before, v); ok {
			m.history.add(p)
		}
	}
	m.past.older, m.past.point = m.past.point, v
}

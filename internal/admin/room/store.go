package room

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

const (
	// ticketSpaces begins the name of each room's own space, which has its secret and its spent tickets. Those who
	// may only operate or monitor the grid cannot read it.
	ticketSpaces   = "spacegrid.tickets."
	secretKey      = "secret"
	progressSuffix = "/progress"
	// spentLease is how long the use of a ticket is remembered.
	spentLease = 24 * time.Hour
)

// progressEntry is a progress as it is stored. One mutation replaces its front.
type progressEntry struct {
	Key string `grid:"key,key"`
	counters
	Front front `grid:"front"`
}

func (e *progressEntry) progress() progress { return progress{e.counters, e.Front} }

// ticketEntry is a spent ticket, a collected admission, the place of a login, or the room's secret.
type ticketEntry struct {
	Key      string `grid:"key,key"`
	Room     int64  `grid:"room"` // only of a spent ticket, since 0.7.0 counts every entry that has it as one
	Position int64  `grid:"position,ordered"`
	Secret   []byte `grid:"secret,omitempty"`
	// Collected is the room of a collected admission.
	Collected int64 `grid:"collected,omitempty"`
	// Number is the place of a login. It is nil while that is being drawn.
	Number *int64 `grid:"number,omitempty"`
}

// WorkerRules returns what a worker needs for a room in a secured grid.
func WorkerRules(unit, name string) access.Rules {
	return access.Rules{{Right: access.Write, Name: access.RoomSpace, Prefix: unit + "/"}, {Right: access.Own, Name: ticketSpace(unit, name)}}
}

func ticketSpace(unit, name string) string { return ticketSpaces + unit + "." + name }
func settingsKey(unit, name string) string { return unit + "/" + name }

// entries are the two entries that each room has in access.RoomSpace.
type entries struct {
	settings *grid.Space[settings]
	progress *grid.Space[progressEntry]
}

func openEntries(ctx context.Context, g *grid.Grid) (e entries, err error) {
	if e.settings, err = grid.OpenSpace[settings](ctx, g, access.RoomSpace); err != nil {
		return e, err
	}
	e.progress, err = grid.OpenSpace[progressEntry](ctx, g, access.RoomSpace)
	return e, err
}

// store is a room in the grid. It is immutable.
type store struct {
	entries
	g       *grid.Grid
	key     string
	tickets *grid.Space[ticketEntry]
	secret  secret
	counts  *hosting.RoomCounts
}

// openStore creates what is missing of a room, and records the limits that the program declares.
func openStore(ctx context.Context, g *grid.Grid, c *Config) (_ *store, err error) {
	s := &store{g: g, key: settingsKey(c.Unit, c.Name), counts: engine.Host(g).Room(c.Unit, c.Name)}
	if s.entries, err = openEntries(ctx, g); err != nil {
		return nil, err
	}
	if s.tickets, err = grid.OpenSpace[ticketEntry](ctx, g, ticketSpace(c.Unit, c.Name)); err != nil {
		return nil, err
	}
	drawn := ticketEntry{Key: secretKey, Secret: make([]byte, secretBytes)}
	_, _ = rand.Read(drawn.Secret) // it never fails
	if _, err := s.tickets.Write(ctx, drawn, grid.IfAbsent()); err != nil && !errors.Is(err, grid.ErrExists) {
		return nil, err
	}
	stored, err := s.tickets.Read(ctx, secretKey)
	if err != nil {
		return nil, err
	}
	s.secret = stored.Secret
	if len(s.secret) != secretBytes {
		return nil, fmt.Errorf("entry %s of space %s is malformed: delete it, which voids all tickets", secretKey, ticketSpace(c.Unit, c.Name))
	}
	empty := progressEntry{Key: s.key + progressSuffix, counters: counters{ID: randomInt()}, Front: newFront()}
	if _, err := s.progress.Write(ctx, empty, grid.IfAbsent()); err != nil && !errors.Is(err, grid.ErrExists) {
		return nil, err
	}
	_, err = s.settings.Change(ctx, s.key, grid.OrCreate(), grid.Set("unit", c.Unit), grid.Set("room", c.Name), grid.Set("declared", c.Limits))
	return s, err
}

func randomInt() int64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // it never fails
	return int64(binary.BigEndian.Uint64(b[:]) >> 1)
}

// count adds to the counters of the room, and returns its progress afterwards.
func (s *store) count(ctx context.Context, r report) (progress, error) {
	if r == (report{}) {
		e, err := s.progress.Read(ctx, s.key+progressSuffix)
		return e.progress(), err
	}
	parts := []grid.ChangePart{grid.Add("drawn", r.drawn), grid.Add("tracked", r.drawn), grid.Add("writes", r.writes)}
	if r.refused > 0 {
		parts = append(parts, grid.Add("refused", r.refused), grid.Set("refused_address", r.lastRefused.String()))
	}
	if r.congested {
		parts = append(parts, grid.Add("congested", 1))
	}
	changed, err := s.progress.Change(ctx, s.key+progressSuffix, parts...)
	return changed.Value.progress(), err
}

// advance makes one step. It returns grid.ErrUnmet if another process was faster.
func (s *store) advance(ctx context.Context, set *settings, p *progress) (progress, error) {
	in, err := s.stepInput(ctx, *set, p)
	if err != nil {
		return *p, err
	}
	next := step(*p, in)
	if !p.matters(&next) {
		return *p, nil
	}
	unchanged := grid.If("id = ? and step = ?", p.ID, p.Step)
	if next.Serving < p.Serving { // whoever has drawn one of these numbers meanwhile is admitted
		unchanged = grid.If("id = ? and step = ? and drawn = ?", p.ID, p.Step, p.Drawn)
	}
	changed, err := s.progress.Change(ctx, s.key+progressSuffix, unchanged, grid.Set("step", next.Step), grid.Set("front", next.front))
	return changed.Value.progress(), err
}

func (s *store) stepInput(ctx context.Context, set settings, p *progress) (_ *stepInput, err error) {
	var spent, lapsed int64
	if set.limits().Active > 0 {
		if spent, err = s.tickets.Count(ctx, grid.Where("position >= ? and room = ?", p.Expired, p.ID)); err != nil {
			return nil, err
		}
		if lapsed, err = s.countLapsed(ctx, p); err != nil {
			return nil, err
		}
		// The sale that has freed a place may also have closed the room.
		if set, err = s.settings.Read(ctx, s.key); err != nil {
			return nil, err
		}
	}
	clock, err := s.g.Clock(ctx, 0)
	wall, limits := s.g.Wall(), set.limits()
	return &stepInput{
		limits: limits, phase: set.phase(p, wall), early: set.early(p, wall), clock: time.Duration(clock), spent: spent + lapsed, seed: randomInt(),
		lapses: limits.Active > 0 && limits.Stay > collectWithin && hasLevel(s.g),
	}, err
}

// hasLevel reports whether all members keep one place for a login, record who has collected an admission, and follow the
// operator's PerAddress. Workers may still be older.
func hasLevel(g *grid.Grid) bool { return engine.Router(g).State().Level >= space.LevelIndexChecks }

// Package unitstore reads and writes what the deployment manager keeps in the grid. Each unit has
// these entries in [autoscale.Space], as JSON:
//
//	declaration/UNIT  its limits and targets
//	status/UNIT       what its provisioner last published
//	history/UNIT      its recent load, for the console
//	request/UNIT      an update or rollback that the provisioner has not taken yet
//	claim/UNIT        claimed by the provisioner, so that only one acts
//
// In a secured grid, reading takes the right monitor, and writing the right operate. A read of
// something that does not exist returns an error for which [Absent] is true.
package unitstore

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// RequestLease is how long a request waits for a provisioner before it expires.
const RequestLease = 20 * time.Second

const statusPrefix = "status/"

var (
	definition   = space.Definition{Name: autoscale.Space, Shape: space.ShapeBytes}
	errMalformed = errors.New("is malformed")
)

// Absent reports whether err says that an entry, or the whole space, does not exist.
func Absent(err error) bool {
	return errors.Is(err, grid.ErrNotFound) || errors.Is(err, grid.ErrNoSpace)
}

// Declaration returns the stored declaration of a unit.
func Declaration(ctx context.Context, g *grid.Grid, unit string) (autoscale.Declaration, error) {
	d, _, err := read[autoscale.Declaration](ctx, g, autoscale.DeclarationKey(unit))
	if err == nil {
		err = d.Validate()
	}
	return d, err
}

// Apply stores a declaration, and creates the space if needed. An override in the stored
// declaration stays, so that restarting a provisioner does not end it.
func Apply(ctx context.Context, g *grid.Grid, d autoscale.Declaration) error {
	_, err := Change(ctx, g, d.Unit, func(stored *autoscale.Declaration) {
		d.Override = stored.Override
		*stored = d
	})
	if Absent(err) || errors.Is(err, errMalformed) {
		if _, err = g.CreateSpace(ctx, definition); err == nil {
			err = write(ctx, g, autoscale.DeclarationKey(d.Unit), d)
		}
	}
	return err
}

// Change modifies a stored declaration by compare-and-set, and returns the result. change may run
// several times. A result with invalid limits is refused with grid.ErrInvalid.
func Change(ctx context.Context, g *grid.Grid, unit string, change func(*autoscale.Declaration)) (autoscale.Declaration, error) {
	for key := autoscale.DeclarationKey(unit); ; {
		d, version, err := read[autoscale.Declaration](ctx, g, key)
		if err != nil {
			return d, err
		}
		change(&d)
		if err := d.Validate(); err != nil {
			return d, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("unit %s cannot have %v", unit, err)}
		}
		if err := write(ctx, g, key, d, grid.IfVersion(version)); !errors.Is(err, grid.ErrConflict) {
			return d, err
		}
	}
}

// Status returns what the provisioner of a unit last published.
func Status(ctx context.Context, g *grid.Grid, unit string) (autoscale.Status, error) {
	s, _, err := read[autoscale.Status](ctx, g, statusPrefix+unit)
	return s, err
}

// Units returns every unit that has had a provisioner, by name, for the overview. It sends no
// request in a grid that has never had a declaration.
func Units(ctx context.Context, g *grid.Grid) (all []overview.Unit, err error) {
	if _, ok := engine.Router(g).State().Space(autoscale.Space); !ok {
		return nil, nil
	}
	for e, err := range g.Query(ctx, autoscale.Space, nil, grid.QueryOptions{}) {
		if err != nil {
			return nil, err
		}
		var s autoscale.Status
		// An entry that someone else has overwritten must not hide the alarms of other units.
		if bytes.HasPrefix(e.Key, []byte(statusPrefix)) && json.Unmarshal(e.Value, &s) == nil {
			all = append(all, summarize(&s))
		}
	}
	slices.SortFunc(all, func(a, b overview.Unit) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

func summarize(s *autoscale.Status) overview.Unit {
	u := overview.Unit{
		Name: s.Unit, Provisioner: overview.ProvisionerRunning,
		Process: fmt.Sprintf("process %d on %s", s.PID, s.Host), Heard: s.At, Alarms: map[string]string{},
	}
	if s.Stopped {
		u.Provisioner = overview.ProvisionerStopped
	} else if s.Away(time.Now()) {
		u.Provisioner = overview.ProvisionerAway
	}
	for _, a := range s.Alarms {
		u.Alarms[a.Name] = a.Says
	}
	return u
}

// PutStatus publishes a status.
func PutStatus(ctx context.Context, g *grid.Grid, s *autoscale.Status) error {
	return write(ctx, g, statusPrefix+s.Unit, s)
}

// History returns the recent load of a unit.
func History(ctx context.Context, g *grid.Grid, unit string) (autoscale.History, error) {
	h, _, err := read[autoscale.History](ctx, g, "history/"+unit)
	return h, err
}

// PutHistory replaces the recent load of a unit.
func PutHistory(ctx context.Context, g *grid.Grid, unit string, h autoscale.History) error {
	return write(ctx, g, "history/"+unit, h)
}

// PutRequest leaves a request for a unit's provisioner. It returns grid.ErrExists if one is waiting.
func PutRequest(ctx context.Context, g *grid.Grid, unit string, r autoscale.Request) error {
	return write(ctx, g, "request/"+unit, r, grid.IfAbsent(), grid.WithLease(RequestLease))
}

// TakeRequest removes and returns the waiting request. It reads first, because a take is logged
// even if it finds nothing.
func TakeRequest(ctx context.Context, g *grid.Grid, unit string) (autoscale.Request, error) {
	key := "request/" + unit
	r, version, err := read[autoscale.Request](ctx, g, key)
	if err == nil {
		err = do(ctx, g, space.Op{Code: space.OpTake, Key: []byte(key), Match: version})
	}
	return r, err
}

// Claim makes the caller the provisioner of a unit for the time of a lease. It returns
// grid.ErrClaimed while another has the claim.
func Claim(ctx context.Context, g *grid.Grid, unit string, lease time.Duration) (*grid.Claim, error) {
	key := "claim/" + unit
	c, err := g.Claim(ctx, autoscale.Space, key, grid.ClaimOptions{Lease: lease})
	if !Absent(err) {
		return c, err
	}
	if _, err := g.CreateSpace(ctx, definition); err != nil {
		return nil, err
	}
	if err := write(ctx, g, key, unit, grid.IfAbsent()); err != nil && !errors.Is(err, grid.ErrExists) {
		return nil, err
	}
	return g.Claim(ctx, autoscale.Space, key, grid.ClaimOptions{Lease: lease})
}

// Release ends the claim that has a token. It returns grid.ErrFenced if that claim has already ended.
func Release(ctx context.Context, g *grid.Grid, unit string, token grid.Token) error {
	return g.Nack(ctx, autoscale.Space, []byte("claim/"+unit), token, grid.NackOptions{Uncounted: true})
}

func read[T any](ctx context.Context, g *grid.Grid, key string) (v T, _ grid.Version, _ error) {
	def, err := g.Describe(ctx, autoscale.Space)
	if err != nil {
		return v, 0, err
	}
	b := g.NewBatch()
	at := b.Get(def.ID, []byte(key))
	if err := g.Run(ctx, b); err != nil {
		return v, 0, err
	}
	e, err := b.Entry(at)
	if err != nil {
		return v, 0, err
	}
	if err := json.Unmarshal(e.Value, &v); err != nil {
		return v, 0, fmt.Errorf("unitstore: entry %s of space %s %w: %w", key, autoscale.Space, errMalformed, err)
	}
	return v, e.Version, nil
}

func write[T any](ctx context.Context, g *grid.Grid, key string, v T, options ...grid.WriteOption) error {
	value, err := json.Marshal(v)
	if err != nil {
		return err
	}
	op := space.Op{Code: space.OpWrite, Key: []byte(key), Kind: space.KindBytes, Value: value}
	for _, o := range options {
		o(&op)
	}
	return do(ctx, g, op)
}

func do(ctx context.Context, g *grid.Grid, op space.Op) error {
	def, err := g.Describe(ctx, autoscale.Space)
	if err != nil {
		return err
	}
	b := g.NewBatch()
	op.Space = def.ID
	at := b.Do(op)
	if err := g.Run(ctx, b); err != nil {
		return err
	}
	_, err = b.Result(at)
	return err
}

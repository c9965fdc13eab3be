package unittables

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/entry/tablefit"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// defaultKeepUnused outlasts an update and its rollback.
	defaultKeepUnused = 10 * time.Minute
	// A keeper looks for new declarations and altered spaces every pollEvery. It reads the catalog then, and at least every
	// compareEvery, because not every migration alters a space.
	pollEvery    = time.Second
	compareEvery = 30 * time.Second
	// describeTimeout limits reading the catalog, which a migration's lock may hold up. roundTimeout limits a whole round.
	describeTimeout = 10 * time.Second
	roundTimeout    = 2 * time.Minute
	lockLease       = 5 * time.Second
)

// Database is the database of a keeper. An error means that it has not answered.
type Database interface {
	// Describe returns the tables of some names.
	Describe(ctx context.Context, names []string) (map[string]tablefit.Table, error)
	// Followable returns those of some tables whose changes a reader could follow.
	Followable(ctx context.Context, names []string) ([]string, error)
}

// Config is what a Keeper works with.
type Config struct {
	Database Database
	// Kind is the kind of the readers, and From where they find their connection string.
	Kind, From string
	// KeepUnused is how long a table stays with its reader after the last instance that declared it; default ten minutes.
	KeepUnused time.Duration
	Logger     *slog.Logger
}

// Keeper is a member's part in the tables of all units. The keepers of a grid take turns under a lock for each unit.
type Keeper struct {
	config Config
	g      *grid.Grid

	mu      sync.Mutex           // guards the fields below
	misfits map[string][]string  // the problems of admitted instances, by unit
	unused  map[string]time.Time // since when no instance has declared a space
}

// NewKeeper returns the keeper of a member, through which units are deployed from then on. Call it before any is.
func NewKeeper(g *grid.Grid, c Config) *Keeper {
	c.KeepUnused, c.Logger = cmp.Or(c.KeepUnused, defaultKeepUnused), cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	k := &Keeper{config: c, g: g, misfits: map[string][]string{}, unused: map[string]time.Time{}}
	engine.Host(g).Database.Reconcile = k.reconcile
	g.Node().Monitor().Extend(k.sample)
	return k
}

// Run answers workers, and follows migrations and updates, until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	var seen []instance
	var version uint64
	var compared time.Time
	for backoff.Pause(ctx, pollEvery) {
		if k.g.Partitions() == 0 || createSpace(ctx, k.g) != nil {
			continue // other alarms say that the grid is unavailable
		}
		now := engine.Router(k.g).State().Version
		all, err := k.instances(ctx)
		if err == nil {
			k.noteDeclared(all)
		}
		waits := slices.ContainsFunc(all, func(x instance) bool { return !x.Admitted && x.worker })
		if err != nil || !waits && now == version && reflect.DeepEqual(all, seen) && time.Since(compared) < min(compareEvery, k.config.KeepUnused) {
			continue
		}
		seen, version, compared = all, now, time.Now()
		k.reconcileAll(ctx, all)
	}
}

// noteDeclared tells the member which spaces are tables, so that it refuses their writes if the reader is removed.
func (k *Keeper) noteDeclared(all []instance) {
	declared := overview.DeclaredTables{}
	for i := range all {
		for j := 0; all[i].Admitted && j < len(all[i].Tables); j++ {
			declared[all[i].Tables[j].Space] = all[i].Name
		}
	}
	tables := &k.g.Node().Monitor().Tables
	if known := tables.Load(); len(declared) == 0 {
		tables.Store(nil)
	} else if known == nil || !maps.Equal(*known, declared) {
		tables.Store(&declared)
	}
}

func (k *Keeper) reconcileAll(ctx context.Context, all []instance) {
	units := map[string]bool{}
	for i := range all {
		units[all[i].Name] = true
	}
	k.mu.Lock()
	if maps.DeleteFunc(k.misfits, func(unit string, _ []string) bool { return !units[unit] }); len(units) == 0 {
		clear(k.unused)
	}
	k.mu.Unlock()
	for unit := range units {
		if err := k.reconcile(ctx, unit); err != nil && ctx.Err() == nil {
			k.config.Logger.Debug("the tables of a unit were not compared with the database", "unit", unit, "err", err) // its reader has an alarm for that
		}
	}
}

// instances returns the instances of all units by their keys, and so a unit's members before its workers. It skips an entry that
// is malformed or belongs to another unit than its key, since workers write their own.
func (k *Keeper) instances(ctx context.Context) (all []instance, _ error) {
	for e, err := range k.g.Query(hosting.WithOptions(ctx, hosting.Options{Uncounted: true}), Space, nil, grid.QueryOptions{}) {
		if err != nil {
			return nil, err
		}
		x := instance{key: string(e.Key)}
		if bytes.HasSuffix(e.Key, []byte(stateSuffix)) || json.Unmarshal(e.Value, &x) != nil {
			continue
		}
		x.worker = strings.Contains(x.key, workerInfix)
		if strings.HasPrefix(x.key, x.Name+workerInfix) || !x.worker && strings.HasPrefix(x.key, x.Name+memberInfix) {
			all = append(all, x)
		}
	}
	slices.SortFunc(all, func(a, b instance) int { return strings.Compare(a.key, b.key) })
	return all, nil
}

// reconcile makes one round for a unit. If the database is away, it answers what the stored catalog allows, and returns that error.
func (k *Keeper) reconcile(ctx context.Context, unit string) error {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	r := &round{Keeper: k, unit: unit}
	if err := r.read(ctx); err != nil {
		return err
	}
	away := r.describe(ctx) // before the lock, so that members do not wait for a silent database one after the other
	lock, err := k.g.Lock(ctx, Space+"/"+unit, grid.LockOptions{Lease: lockLease})
	if err != nil {
		return err
	}
	defer lock.Unlock(ctx) //nolint:errcheck // otherwise its lease ends
	defer context.AfterFunc(lock.Context(), cancel)()
	if err := cmp.Or(engine.Router(k.g).Agree(ctx), r.read(ctx)); err != nil {
		return err
	}
	return errors.Join(away, r.run(ctx))
}

// setMisfits replaces the problems of a unit's admitted instances, and logs new ones.
func (k *Keeper) setMisfits(unit string, problems []string) {
	slices.Sort(problems)
	problems = slices.Compact(problems)
	k.mu.Lock()
	before := k.misfits[unit]
	k.misfits[unit] = problems
	k.mu.Unlock()
	if len(problems) > 0 && !slices.Equal(before, problems) {
		k.config.Logger.Warn("a unit no longer fits its tables", "unit", unit, "problems", problems)
	}
}

func (k *Keeper) sample(s *overview.Sample) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, unit := range slices.Sorted(maps.Keys(k.misfits)) {
		if problems := k.misfits[unit]; len(problems) > 0 {
			s.Misfits = append(s.Misfits, overview.Misfit{Unit: unit, Problem: fmt.Sprintf("%.1000s", problems[0]), More: len(problems) - 1})
		}
	}
}

// expired notes whether a space is in use, and reports whether it has not been for KeepUnused.
func (k *Keeper) expired(spaceName string, used bool) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	since, known := k.unused[spaceName]
	switch {
	case used:
		delete(k.unused, spaceName)
	case !known:
		k.unused[spaceName] = time.Now()
	}
	return !used && known && time.Since(since) >= k.config.KeepUnused
}

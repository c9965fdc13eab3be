package readers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// loadPatience is how long a load waits for the first round, which gives its spaces their defaults before the first write.
const loadPatience = 10 * time.Second

// ownedTables keeps the tables that the grid owns and their spaces equal, from space.LevelTables on. It compares the
// catalog with each table's columnsRecord, derives the space's rules from that, and runs a rereader where the database
// computes something or a migration is under way. It is independent of the host's attempts, because the sink waits for it.
//
// A wait for the reader asks for a round. That is done when the catalog has been compared, and the rereaders have read
// all rows that the sink had written by then.
type ownedTables struct {
	*run
	wake      chan struct{} // capacity 1
	refreshes chan refreshRequest
	rounds    wake.Notifier // signals that one is done
	outbox    *outbox
	due       dueRound

	followedMu sync.Mutex
	followed   map[int]*rereader // by the index of a table with Follow

	// These belong to the goroutine of loop.
	tables      []*ownedTable
	rereading   sync.WaitGroup
	named       namedPass
	constraints constraintFollower
	outage      outage
	// versions are those of the tables, as of versionsAt.
	versions   []string
	versionsAt lastStamp
}

// refreshRequest asks the host to read columns of a table again.
type refreshRequest struct {
	table   string
	columns []string
	done    chan error
}

func newOwnedTables(r *run) *ownedTables {
	return &ownedTables{
		run: r, wake: make(chan struct{}, 1), refreshes: make(chan refreshRequest),
		outbox: &outbox{run: r, wake: make(chan struct{}, 1)}, followed: map[int]*rereader{},
	}
}

// askRound returns the number of a round that begins after the call.
func (o *ownedTables) askRound() (round uint64) {
	o.progress.update(func(s *overview.Reader) {
		rounds := overview.RoundsOf(s)
		rounds.Asked++
		round = rounds.Asked
	})
	wake.Signal(o.wake)
	return round
}

// awaitRound asks for a round, and blocks until it is done or loadPatience has passed.
func (o *ownedTables) awaitRound(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, loadPatience)
	defer cancel()
	o.due.forLoad.Store(true)
	defer o.due.forLoad.Store(false)
	for round := o.askRound(); ; {
		done := o.rounds.Changed()
		if o.progress.rounds().Done >= round {
			return
		}
		select {
		case <-done:
		case <-ctx.Done():
			return
		}
	}
}

// refresh has all entries of a table take the values of some columns. It returns when that is recorded.
func (o *ownedTables) refresh(ctx context.Context, table string, columns []string) error {
	q := refreshRequest{table, columns, make(chan error, 1)}
	select {
	case o.refreshes <- q:
		return <-q.done
	case <-ctx.Done():
		return ctx.Err()
	}
}

// loop runs until ctx ends.
func (o *ownedTables) loop(ctx context.Context) {
	defer o.rereading.Wait()
	if !o.pause.paused {
		o.rereading.Go(func() { o.outbox.loop(ctx, o.wake) })
	}
	ticker := time.NewTicker(probeEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		case <-o.wake:
		case q := <-o.refreshes:
			o.versionsAt = lastStamp{}
			o.step(ctx)
			q.done <- o.addRefresh(ctx, &q)
		}
		o.step(ctx)
	}
}

// step brings all tables up to date as far as it can without waiting for their rereaders, and publishes the status.
func (o *ownedTables) step(ctx context.Context) {
	asked := o.due.get(&o.progress)
	done, differences := asked, []string(nil)
	db := o.db.Load()
	switch {
	case o.router.State().Level < space.LevelTables || o.reader.Sink == 0:
	case o.pause.paused || o.reader.Removing:
		if err := o.releaseSink(ctx); err != nil {
			return
		}
	case db == nil:
		return
	default:
		done, differences = o.stepTables(ctx, db, asked)
	}
	if ctx.Err() != nil {
		return
	}
	o.progress.update(func(s *overview.Reader) {
		for _, text := range differences {
			if len(s.Differences) == 0 {
				o.log.Warn("the entries cannot be kept equal to their rows", "what", text)
			}
		}
		rounds := overview.RoundsOf(s)
		rounds.Done, s.Differences = max(rounds.Done, done), differences
	})
	o.rounds.Notify()
}

func (o *ownedTables) stepTables(ctx context.Context, db *database, asked uint64) (done uint64, differences []string) {
	from, ok := db.rereader()
	if !ok {
		return asked, nil
	}
	if o.tables == nil {
		o.tables = o.newTables(db, from)
	}
	awaited := asked > o.progress.rounds().Done
	var stamps source.Stamps
	if !awaited {
		stamps = db.stamps(ctx)
	}
	versions, away := o.readCatalog(ctx, db, from, awaited, stamps.Catalog)
	done, differences = o.outage.note(away, asked, awaited, time.Now())
	if away == nil {
		asked, differences = o.stepNamed(ctx, db, asked, stamps.Rows) // the rereaders' round comes after its changes
	} else {
		differences = append(differences, o.named.differences...)
	}
	for _, t := range o.tables {
		var version string
		if away == nil {
			version = versions[t.index]
		}
		report, err := t.step(ctx, version, asked)
		_, lasting := errors.AsType[databaseError](err)
		switch {
		case lasting:
			report.differences = append(report.differences, fmt.Sprintf("table %s: %v", db.tables[t.index].Name, err))
		case err != nil:
			o.log.Debug("a space does not follow its table yet", "table", db.tables[t.index].Name, "err", err)
			report.round = 0
		}
		done, differences = min(done, report.round), append(differences, report.differences...)
	}
	if away == nil {
		o.followConstraints(ctx, db, stamps.Catalog)
	}
	if db.shares() || away == nil && o.outbox.takesVerdicts() {
		report := o.outbox.lastReport()
		if done = min(done, report.round); report.round < asked {
			wake.Signal(o.outbox.wake)
		}
		if report.trouble != "" {
			differences = append(differences, report.trouble)
		}
	}
	return done, differences
}

// readCatalog returns the versions of the tables. For a wait it also reads their layouts, so that the status shows a migration
// before the round is done.
func (o *ownedTables) readCatalog(ctx context.Context, db *database, from source.Rereader, awaited bool, stamp string) ([]string, error) {
	if o.versionsAt.covers(stamp) {
		return o.versions, nil
	}
	limited, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	versions, err := from.OwnedVersions(limited)
	o.versions = versions
	o.versionsAt.record(stamp, err == nil)
	if err != nil || !awaited {
		return versions, err
	}
	seen, err := readLayouts(ctx, db)
	o.progress.observe(seen, false)
	return versions, err
}

func (o *ownedTables) newTables(db *database, from source.Rereader) (tables []*ownedTable) {
	for i, t := range db.tables {
		if t.Owner == source.OwnerGrid {
			tables = append(tables, &ownedTable{ownedTables: o, database: db, from: from, index: i})
		}
	}
	return tables
}

// releaseSink lets the sink write whatever the catalog says, because a host that is paused or removed does not read it.
func (o *ownedTables) releaseSink(ctx context.Context) error {
	spaces := o.router.State().Spaces
	for i := range spaces {
		s := &spaces[i].Source
		if rules := private.Space.ColumnRules(s); s.Number == o.reader.Number && rules.Version() != 0 {
			if _, err := o.router.Control(ctx, &control.SetLimits{Space: spaces[i].ID, Reader: s.Number, Columns: columnrule.NewTable(0, rules.List())}); err != nil {
				return err
			}
		}
	}
	return nil
}

func (o *ownedTables) addRefresh(ctx context.Context, q *refreshRequest) error {
	at := slices.IndexFunc(o.tables, func(t *ownedTable) bool {
		named := &t.database.tables[t.index]
		return named.Name == q.table || named.Space == q.table
	})
	switch {
	case o.pause.paused:
		return pausedError(o.reader.Name)
	case at < 0:
		return fmt.Errorf("reader %s has no table %s with owner: grid", o.reader.Name, q.table)
	case o.tables[at].record == nil:
		return fmt.Errorf("the reader cannot read the columns of table %s (spacegrid reader status %s)", q.table, o.reader.Name)
	}
	t := o.tables[at]
	next := t.record.clone()
	for _, name := range q.columns {
		if c := columnNamed(&next.Table, name); c == nil || !c.Mapped {
			return fmt.Errorf("table %s has no column %s that the reader maps", q.table, name)
		}
		next.Reread = including(next.Reread, name)
	}
	t.policy = nil // entries that have been read already are read once more
	return t.store(ctx, next)
}

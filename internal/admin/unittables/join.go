package unittables

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// instanceLease is how long the declarations of a process outlive it. They are renewed at a third of that.
	instanceLease = 30 * time.Second
	// answerPoll is the pause of a process that waits for its answer, and retryPause that of one whose database is away.
	answerPoll = 200 * time.Millisecond
	retryPause = time.Second
	// misfitPause is the pause of a member whose structs do not fit their tables, before it asks again.
	misfitPause = 2 * time.Second
	// migrationWait limits how long that member then waits for the reader. It is a part of the declarations' lease.
	migrationWait = instanceLease / 2
	// keeperPatience is how long a worker waits for any member to have a database.
	keeperPatience = 30 * time.Second
	leaveTimeout   = time.Second
)

// Presence is the published declarations of a process.
type Presence struct {
	g    *grid.Grid
	self instance
	// stop ends the renewals, and renewing waits for that.
	stop     context.CancelFunc
	renewing sync.WaitGroup
	left     sync.Once
}

// Join blocks until a reader has all tables of a unit, although it may still be loading them. It calls waiting with the reason for
// each delay. If a struct does not fit its table, or the reader cannot have it, the error is ErrInvalid and lists all problems.
// But a member waits for them to be solved if the grid has tables of the unit already: a migration must not cost the grid a
// replica and a vote. It goes on waiting if their reader is removed, and waits for spaces of another routing, since only a
// running grid can drop those.
//
// The result is nil if the grid has no database on purpose, so that the tables are to be ordinary spaces. Otherwise the tables
// stay with the reader at least until Leave is called, or the grid is closed.
func Join(ctx context.Context, g *grid.Grid, u Unit, worker bool, waiting func(why string)) (*Presence, error) {
	p := &Presence{g: g, self: instance{Unit: u, worker: worker}}
	p.self.drawKey()
	ordinary, err := p.findDatabase(ctx, waiting)
	if err == nil && !ordinary {
		err = u.checkPartLevel(engine.Router(g).State().Level)
	}
	if ordinary || err != nil {
		return nil, err
	}
	level := engine.Router(g).State().Level
	if err := cmp.Or(u.checkLevel(level), u.checkRoutingLevel(level)); err != nil {
		return nil, err
	}
	if err = p.awaitAnswer(ctx, waiting); err == nil {
		p.self.Admitted = true
		err = p.publish(ctx)
	}
	if err != nil {
		p.withdraw(ctx)
		return nil, err
	}
	renewals, stop := context.WithCancel(context.WithoutCancel(ctx))
	p.stop = stop
	p.renewing.Go(func() {
		for backoff.Pause(renewals, instanceLease/3) {
			_ = p.publish(renewals) // the next renewal repeats it, and a table outlasts the lease by minutes
		}
	})
	if !engine.Host(g).OnStop(p.Leave) {
		p.Leave(ctx)
	}
	return p, nil
}

// Leave withdraws the declarations. It does nothing for nil, or if it has been called before.
func (p *Presence) Leave(ctx context.Context) {
	if p == nil {
		return
	}
	p.left.Do(func() {
		p.stop()
		p.renewing.Wait()
		p.withdraw(ctx)
	})
}

// findDatabase reports whether the grid has no database on purpose. It fails if it has none by mistake.
func (p *Presence) findDatabase(ctx context.Context, waiting func(string)) (none bool, _ error) {
	if p.self.worker {
		return p.askMembers(ctx, waiting)
	}
	database := engine.Host(p.g).Database
	if !database.None && database.Reconcile == nil {
		return false, invalid("it declares tables, and this member has no database; start it with --database env:NAME, or with --database none to keep them as ordinary spaces")
	}
	if err := createSpace(ctx, p.g); err != nil || !database.None {
		return false, err
	}
	s, err := readState(ctx, p.g, p.self.Name)
	if err != nil || s.NoDatabase {
		return true, err
	}
	s.NoDatabase = true
	return true, write(ctx, p.g, p.self.Name+stateSuffix, &s, 0)
}

func (p *Presence) askMembers(ctx context.Context, waiting func(string)) (none bool, _ error) {
	for began := time.Now(); ; {
		s, err := readState(ctx, p.g, p.self.Name)
		switch {
		case !errors.Is(err, grid.ErrNoSpace):
			return s.NoDatabase, err
		case time.Since(began) > keeperPatience:
			return false, invalid("it declares tables, and no member has a database; start the members with --database env:NAME, or run the unit on them too, with --database none")
		}
		if waiting("it waits for a member that has a database"); !backoff.Pause(ctx, retryPause) {
			return false, ctx.Err()
		}
	}
}

// awaitAnswer publishes the declarations, and waits for a keeper's answer. A member asks its own keeper.
func (p *Presence) awaitAnswer(ctx context.Context, waiting func(string)) error {
	var published time.Time
	var migrated bool
	for {
		if time.Since(published) > instanceLease/3 {
			if err := p.publish(ctx); err != nil {
				return err
			}
			published = time.Now()
		}
		why, pause := "it waits for a member to compare its tables with the database", answerPoll
		if !p.self.worker {
			if err := engine.Host(p.g).Database.Reconcile(ctx, p.self.Name); err != nil {
				why, pause = "it waits for its database: "+err.Error(), retryPause
			}
		}
		s, err := readState(ctx, p.g, p.self.Name)
		switch problems, answered := s.Answers[p.self.key]; {
		case err != nil:
			return err
		case len(problems) > 0 && (p.self.worker || len(s.Tables) == 0 && !migrated && p.self.reroutedSpace(p.g) == nil):
			return invalid("its tables cannot be used:\n  " + strings.Join(problems, "\n  "))
		case len(problems) > 0:
			// A refusal is final for its key, so the member asks again under another.
			p.withdraw(ctx)
			p.self.drawKey()
			migrated = true
			published, why, pause = time.Time{}, "its tables cannot be used: "+strings.Join(problems, "; "), misfitPause
		case answered && migrated:
			p.awaitMigration(ctx)
			return nil
		case answered, p.self.worker && (s.NoDatabase || p.fits(&s)):
			return nil
		}
		if waiting(why); !backoff.Pause(ctx, pause) {
			return fmt.Errorf("%s: %w", why, ctx.Err())
		}
	}
}

// awaitMigration gives the reader time to follow the migration that has made the tables fit. Until then, the spaces have the
// constraints from before it, which may refuse every write of the unit.
func (p *Presence) awaitMigration(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, migrationWait)
	defer cancel()
	_ = p.g.WaitReader(ctx, p.self.Name) // a reader that loads or fails keeps no unit from starting
}

// fits reports whether the reader has all tables as they are declared, so that a worker need not wait for an answer.
func (p *Presence) fits(s *state) bool {
	for i := range p.self.Tables {
		t := &p.self.Tables[i]
		b, ok := s.Tables[t.Space]
		if !ok || !b.equal(&t.Settings) || readerOf(p.g, t.Space) == "" || len(t.compare(p.g, &b.Catalog)) > 0 {
			return false
		}
	}
	return true
}

func (p *Presence) publish(ctx context.Context) error {
	return write(ctx, p.g, p.self.key, &p.self, instanceLease)
}

func (p *Presence) withdraw(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	_ = do(ctx, p.g, space.Op{Code: space.OpTake, Key: []byte(p.self.key)}) // otherwise its lease ends
}

// readerOf returns the name of the reader that fills a space, or "".
func readerOf(g *grid.Grid, spaceName string) string {
	if def, ok := engine.Router(g).State().Space(spaceName); ok {
		return def.Source.Reader
	}
	return ""
}

func invalid(detail string) error { return &space.Error{Code: space.CodeInvalid, Detail: detail} }

package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/backoff"
	"github.com/spacegrid/spacegrid/internal/cert"
)

const (
	// confirmEvery is how often a member makes sure that it has the newest roster, and trustTime
	// for how long it goes on without: long enough for any election.
	confirmEvery = time.Second
	trustTime    = 10 * time.Second
	// reviewEvery is how often tokens and trust are held against the clock.
	reviewEvery = 250 * time.Millisecond
)

// Register is where the members agree on the roster, which is text to them.
type Register interface {
	// Roster returns it as this member knows it, "" if there is none yet. It does not block.
	Roster() string
	// Changed returns a channel that is closed when Roster may return another one.
	Changed() <-chan struct{}
	// Confirm returns when Roster is at least what was agreed on when it was called.
	Confirm(ctx context.Context) error
	// Swap replaces it unless it has changed meanwhile. Either way Roster is newer afterwards.
	Swap(ctx context.Context, old, next string) error
	// Spread waits until it is in force on all members, and returns those that do not say so
	// soon. With drain that includes the end of the transactions that they have prepared.
	Spread(ctx context.Context, drain bool) []string
}

// Config is what a Gate works with.
type Config struct {
	Register Register
	Certs    *cert.Keeper
	// Gossip returns the address that a new member joins at.
	Gossip func() string
	// Unavailable is what errors wrap when another member, or another time, may do better.
	Unavailable error
	Logger      *slog.Logger
	Audit       *slog.Logger
}

// Gate lets users into one member. All methods may be called concurrently.
type Gate struct {
	cfg       Config
	edition   atomic.Pointer[edition]
	confirmed chan struct{} // closed when the roster has been the newest for the first time
	passwords passwordVerifier
	audit     auditLog

	mu struct {
		sync.Mutex
		confirmed  time.Time
		activities []*activity
	}
}

// edition is a roster as it is in force. It does not change.
type edition struct {
	number uint64
	text   string
	table  *userTable
	stale  bool
	until  time.Time // when the next token expires; zero: none does
	// passes are by credential: the hash of a password or of a token. Each has random bytes in
	// it, so a login does not pass to a later user of the same name.
	passes map[string]*Pass
	owners map[uint64]Rules // the same, by Who.Owner
}

// NewGate returns a gate that lets the operator in, and users once it runs. Without a Register
// it is that of a process beside the grid, and lets nobody in.
func NewGate(cfg Config) *Gate {
	g := &Gate{cfg: cfg, confirmed: make(chan struct{})}
	g.passwords.prepare()
	g.audit.log = cmp.Or(cfg.Audit, slog.New(slog.DiscardHandler))
	g.edition.Store(&edition{table: &userTable{}, stale: true})
	return g
}

// Certs returns the certificates of the member, nil if the process is none.
func (g *Gate) Certs() *cert.Keeper { return g.cfg.Certs }

// Roster returns the text that a store has to keep, "" if there is none yet.
func (g *Gate) Roster() string { return g.cfg.Register.Roster() }

// Edition returns a number that changes whenever anybody's rights may have.
func (g *Gate) Edition() uint64 { return g.edition.Load().number }

// RulesOf returns the rules of a [Who.Owner], none if that login has ended.
func (g *Gate) RulesOf(owner uint64) Rules { return g.edition.Load().owners[owner] }

// Run follows the roster until ctx ends.
func (g *Gate) Run(ctx context.Context) {
	var confirming sync.WaitGroup
	defer confirming.Wait()
	confirming.Go(func() {
		for pause := backoff.Min; backoff.Pause(ctx, pause); {
			if pause = backoff.Next(pause); g.confirm(ctx) != nil {
				continue
			}
			if pause = confirmEvery; g.Roster() == "" {
				// A roster, also one without users, is what makes a grid closed for good. If it
				// cannot have one yet, whoever adds a user is told why.
				_ = g.change(ctx, initUserTable)
			}
		}
	})
	tick := time.NewTicker(reviewEvery)
	defer tick.Stop()
	for {
		changed := g.cfg.Register.Changed()
		g.Sync()
		select {
		case <-changed:
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// initUserTable is the edit that makes a roster where there is none. It gives way to one that has come
// meanwhile: a change, even of nothing, begins an edition, and subscribers of two editions share no watch.
func initUserTable(r *userTable) error {
	if len(r.Changes) > 0 {
		return errors.New("access: a user table already exists")
	}
	return nil
}

func (g *Gate) confirm(ctx context.Context) error {
	asked := time.Now() // the answer says nothing of later changes
	if err := g.cfg.Register.Confirm(ctx); err != nil {
		return err
	}
	g.mu.Lock()
	first := g.mu.confirmed.IsZero()
	if asked.After(g.mu.confirmed) {
		g.mu.confirmed = asked
	}
	g.mu.Unlock()
	if g.Sync(); first {
		close(g.confirmed)
	}
	return nil
}

// Sync puts the roster that this member knows into force, and ends what it does not allow.
func (g *Gate) Sync() {
	g.mu.Lock()
	defer g.mu.Unlock()
	old, now := g.edition.Load(), time.Now()
	e := &edition{number: old.number + 1, text: g.Roster(), stale: now.Sub(g.mu.confirmed) > trustTime}
	if e.text == old.text && e.stale == old.stale && (old.until.IsZero() || now.Before(old.until)) {
		return
	}
	var err error
	if e.table, err = parseUserTable(e.text); err != nil {
		g.cfg.Logger.Error("all logins are rejected", "err", err)
		e.table = &userTable{}
	}
	var staleErr error
	if e.stale {
		staleErr = g.errStale()
	}
	e.fill(now, staleErr)
	g.edition.Store(e)
	g.passwords.keepOnly(e)
	for _, a := range g.mu.activities {
		a.review()
	}
}

func (e *edition) fill(now time.Time, staleErr error) {
	e.passes = map[string]*Pass{}
	for _, u := range e.table.Users {
		if !u.Disabled && u.Password != "" {
			e.passes[u.Password] = &Pass{Rules: u.Rules, Err: staleErr, of: e}
		}
	}
	for _, t := range e.table.Tokens {
		u := e.table.Users[t.User]
		if u == nil || u.Disabled || t.expired(now) {
			continue
		}
		e.passes[t.Hash] = &Pass{Rules: u.Rules, Err: staleErr, of: e}
		if !t.Expires.IsZero() && (e.until.IsZero() || t.Expires.Before(e.until)) {
			e.until = t.Expires
		}
	}
	e.owners = make(map[uint64]Rules, len(e.passes))
	for credential, pass := range e.passes {
		e.owners[ownerOf(credential)] = pass.Rules
	}
}

func (g *Gate) errStale() error {
	return fmt.Errorf("%w: this member is cut off from the others and cannot check permissions", g.cfg.Unavailable)
}

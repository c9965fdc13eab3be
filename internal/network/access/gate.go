package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/cert"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// confirmEvery is how often a member confirms that its user table is current. trustTime is how
	// long it uses the table without confirmation: long enough for any election.
	confirmEvery = time.Second
	trustTime    = 10 * time.Second
	// reviewEvery is how often tokens and trustTime are checked for expiry.
	reviewEvery = 250 * time.Millisecond
)

// Register is the replicated storage of the user table, which it treats as opaque text.
type Register interface {
	// Roster returns this member's copy of the user table, or "" if there is none yet. It does not
	// block.
	Roster() string
	// Changed returns a channel that is closed when Roster may return another one.
	Changed() <-chan struct{}
	// Confirm returns when Roster is at least what was agreed on when it was called.
	Confirm(ctx context.Context) error
	// Swap is a compare-and-swap of the user table. Either way Roster is newer afterwards.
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
	// Spaces returns the definitions that this member knows, without blocking. It may be nil.
	Spaces func() []space.Definition
	// Level returns the grid's level, without blocking. If it is nil, every rule is accepted.
	Level func() space.Level
	// Unavailable is what errors wrap when another member, or another time, may do better.
	Unavailable error
	Logger      *slog.Logger
	Audit       *slog.Logger
}

// Gate authenticates and authorizes users on one member. It is safe for concurrent use.
type Gate struct {
	cfg       Config
	edition   atomic.Pointer[edition]
	confirmed chan struct{} // closed when the user table is first confirmed as current
	passwords passwordVerifier
	audit     auditLog

	mu struct {
		sync.Mutex
		confirmed  time.Time
		activities []*activity
	}
}

// edition is an immutable version of the user table, with the permissions derived from it.
type edition struct {
	number uint64
	text   string
	table  *userTable
	stale  bool
	// offline names the eventual spaces that a stale table still counts for, in sorted order.
	offline []string
	until   time.Time // when the next token expires; zero: none does
	// passes are by credential: the hash of a password or of a token. Each has random bytes in
	// it, so a login does not pass to a later user of the same name.
	passes map[string]*Pass
	owners map[uint64]Rules // the same, by Who.Owner
}

// NewGate returns a gate that admits the operator, and admits users once [Gate.Run] is running.
// Without a Register, as in a process that is not a member, it rejects every login.
func NewGate(cfg Config) *Gate {
	g := &Gate{cfg: cfg, confirmed: make(chan struct{})}
	g.passwords.prepare()
	g.audit.log = cmp.Or(cfg.Audit, slog.New(slog.DiscardHandler))
	g.edition.Store(&edition{table: &userTable{}, stale: true})
	return g
}

// Certs returns the certificates of the member, nil if the process is none.
func (g *Gate) Certs() *cert.Keeper { return g.cfg.Certs }

// Roster returns the encoded user table for a store to persist, or "" if there is none yet.
func (g *Gate) Roster() string { return g.cfg.Register.Roster() }

// Edition returns a version number that changes whenever any user's permissions may have changed.
func (g *Gate) Edition() uint64 { return g.edition.Load().number }

// RulesOf returns the rules of a [Who.Owner], none if that login has ended.
func (g *Gate) RulesOf(owner uint64) Rules { return g.edition.Load().owners[owner] }

// Run keeps the user table up to date until ctx ends.
func (g *Gate) Run(ctx context.Context) {
	var confirming sync.WaitGroup
	defer confirming.Wait()
	confirming.Go(func() {
		for pause := backoff.Min; backoff.Pause(ctx, pause); {
			if pause = backoff.Next(pause); g.confirm(ctx) != nil {
				continue
			}
			if pause = confirmEvery; g.Roster() == "" {
				// A user table, even an empty one, marks the grid as permanently secured. If it
				// cannot be created yet, a request to add a user reports the reason.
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

// initUserTable is the edit that creates an empty user table. It fails if one was created
// meanwhile: even an empty change starts a new edition, and subscribers of different editions
// cannot share a watch.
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

// Sync puts this member's copy of the user table into force, and cancels the activities that it no
// longer allows.
func (g *Gate) Sync() {
	g.mu.Lock()
	defer g.mu.Unlock()
	old, now := g.edition.Load(), time.Now()
	e := &edition{number: old.number + 1, text: g.Roster(), stale: now.Sub(g.mu.confirmed) > trustTime}
	if e.stale {
		e.offline = g.offlineSpaces(now.Sub(g.mu.confirmed))
	}
	if e.text == old.text && e.stale == old.stale && slices.Equal(e.offline, old.offline) && (old.until.IsZero() || now.Before(old.until)) {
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

// offlineSpaces returns the eventual spaces that a member may still serve after it has been cut off
// for so long. Without this, no secured grid would accept their writes on both sides of a split.
func (g *Gate) offlineSpaces(cutOff time.Duration) (names []string) {
	if g.cfg.Spaces == nil {
		return nil
	}
	for _, def := range g.cfg.Spaces() {
		if def.Mode == space.Eventual && cutOff <= cmp.Or(def.OfflineFor, space.DefaultOfflineFor) {
			names = append(names, def.Name)
		}
	}
	slices.Sort(names)
	return names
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

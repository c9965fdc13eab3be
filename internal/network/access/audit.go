package access

import (
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Logging of refusals is rate limited: a burst of refusalBurst, then one per refusalEvery. The
	// next line reports how many were omitted.
	refusalBurst = 200
	refusalEvery = 50 * time.Millisecond

	keptRefusals  = 128     // in memory, for ACL LOG
	maxSeenLogins = 1 << 14 // pairs of user and host that are known to have logged in
)

// Refusal is a line of the audit log.
type Refusal struct {
	Origin
	At         time.Time
	User, What string
}

type auditLog struct {
	log     *slog.Logger
	refused atomic.Uint64

	mu struct {
		sync.Mutex
		// Failed logins and denials have separate limits, so that wrong passwords cannot hide what
		// a logged-in user attempts.
		logins, denials rateLimiter
		omitted         int
		recent          []Refusal
		seenLogins      map[[2]string]bool
	}
}

// Audit logs an action of w and its result. Neither may contain a secret or a value. Only refusals
// are rate limited.
func (w *Who) Audit(what string, err error) {
	if w == nil || w.delegated != nil {
		return
	}
	a := &w.gate.audit
	line := []any{"user", w.user, "door", w.from.Door, "addr", w.from.Addr, "action", what}
	switch {
	case err == nil:
		a.log.Info("audit", append(line, "result", "ok")...)
	case !Refused(err):
		a.log.Info("audit", append(line, "result", "failed", "reason", err.Error())...)
	default:
		a.refused.Add(1)
		if omitted, due := a.keep(Refusal{w.from, time.Now(), w.user, what}, err); due {
			a.log.Warn("audit", append(line, "result", "refused", "reason", err.Error(), "omitted", omitted)...)
		}
	}
}

func (a *auditLog) keep(r Refusal, err error) (omitted int, due bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	lines := &a.mu.logins
	if errors.Is(err, ErrDenied) {
		lines = &a.mu.denials
	}
	if lines.exhausted(refusalBurst, refusalEvery) {
		a.mu.omitted++
		return 0, false
	}
	lines.spend(refusalEvery)
	a.mu.recent = slices.Insert(a.mu.recent[:min(len(a.mu.recent), keptRefusals-1)], 0, r)
	omitted, a.mu.omitted = a.mu.omitted, 0
	return omitted, true
}

// logFirstLogin logs the first login of a user from a host.
func (a *auditLog) logFirstLogin(w *Who) {
	key := [2]string{w.user, w.from.host()}
	a.mu.Lock()
	known := a.mu.seenLogins[key]
	if a.mu.seenLogins == nil || len(a.mu.seenLogins) == maxSeenLogins {
		a.mu.seenLogins = map[[2]string]bool{}
	}
	a.mu.seenLogins[key] = true
	a.mu.Unlock()
	if !known {
		w.Audit("login", nil)
	}
}

// Refused returns how many logins and requests this member has refused.
func (g *Gate) Refused() uint64 { return g.audit.refused.Load() }

// Refusals returns the last ones, the newest first, and forgets them if it is told to.
func (g *Gate) Refusals(forget bool) []Refusal {
	g.audit.mu.Lock()
	defer g.audit.mu.Unlock()
	recent := slices.Clone(g.audit.mu.recent)
	if forget {
		g.audit.mu.recent = nil
	}
	return recent
}

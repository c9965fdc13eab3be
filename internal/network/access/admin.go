package access

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/cert"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// adminTime bounds reading or changing the user table.
const adminTime = 10 * time.Second

// Verb says what a Request asks for.
type Verb string

// The verbs.
const (
	WhoAmI      Verb = "whoami"
	CertStatus  Verb = "cert status"
	List        Verb = "list"
	AddUser     Verb = "user add" // with a token if it has no password
	AlterUser   Verb = "user alter"
	PutUser     Verb = "user put"     // alter, or add as disabled: as ACL SETUSER does
	DeclareUser Verb = "user declare" // add or alter, but only what differs
	RemoveUser  Verb = "user remove"
	AddToken    Verb = "token add"
	RemoveToken Verb = "token remove"
	Invite      Verb = "join-token"
)

// VerbRights has what each verb takes.
var VerbRights = map[Verb]Right{
	WhoAmI: LoggedIn, CertStatus: Monitor,
	List: Grant, AddUser: Grant, AlterUser: Grant, PutUser: Grant, RemoveUser: Grant, AddToken: Grant, RemoveToken: Grant, Invite: Grant,
	DeclareUser: Grant,
}

// Request is what an administrator asks of a member.
type Request struct {
	Verb Verb   `json:"verb"`
	Name string `json:"name,omitempty"` // a user name, a token id, or the role for a join token

	Grant     Rules   `json:"grant,omitempty"`
	Revoke    Rules   `json:"revoke,omitempty"`
	RevokeAll bool    `json:"revoke_all,omitempty"`
	Password  *string `json:"password,omitempty"` // empty: none
	Disabled  *bool   `json:"disabled,omitempty"`
	// AddsPassword says that the caller expects the user's present password to stay valid, as
	// ACL SETUSER does without resetpass. A user has only one, so a different one is rejected.
	AddsPassword bool `json:"-"`
	// RevokeChannels revokes all rules for channels, as resetchannels of ACL SETUSER does.
	RevokeChannels bool `json:"-"`

	// Tokens replace those that DeclareUser has given the user before. Nil leaves them.
	Tokens []string `json:"tokens,omitzero"`
	// DryRun makes DeclareUser only report what it would change.
	DryRun bool `json:"dry_run,omitempty"`

	Life time.Duration `json:"life,omitempty"` // of a token; 0: no end
	Note string        `json:"note,omitempty"`
	Uses int           `json:"uses,omitempty"` // of a join token
}

// Do is the verb of an Envelope among those that a member's Operate takes.
const Do = "access"

// Envelope is a Request on its way to a member.
type Envelope struct {
	Do      string  `json:"do"`
	Request Request `json:"request"`
}

// ErrOpen is the answer of an open grid to any Request.
var ErrOpen = invalid("this grid is open: it has no users and no certificates", "docs/security.md explains how to secure it")

// Answer is the reply to a Request.
type Answer struct {
	Users  []User       `json:"users,omitempty"`
	Tokens []Token      `json:"tokens,omitempty"`
	Secret string       `json:"token,omitempty"` // returned only this once
	Cert   *cert.Status `json:"cert,omitempty"`
	Gossip string       `json:"join,omitempty"` // the address at which the new process joins
	// Changes describes what DeclareUser has changed, without secrets.
	Changes []string `json:"changes,omitempty"`
	// Unreached are the members that have not confirmed a change.
	Unreached []string `json:"unreached,omitempty"`
}

// String describes a request without its secrets.
func (q *Request) String() string {
	text := fmt.Sprintf("%.16s %.64s", q.Verb, q.Name)
	if q.RevokeAll {
		text += " revoke all"
	}
	if q.RevokeChannels {
		text += " revoke channels"
	}
	if len(q.Revoke) > 0 {
		text += fmt.Sprint(" revoke ", q.Revoke)
	}
	if len(q.Grant) > 0 {
		text += fmt.Sprint(" grant ", q.Grant)
	}
	if q.Password != nil {
		text += " password"
	}
	if q.Disabled != nil {
		text += fmt.Sprint(" disabled=", *q.Disabled)
	}
	return text
}

// Administer executes a request if w is authorized. When it returns, a change is in force on every
// reachable member, and revoked permissions no longer work on the others either. It blocks for at
// most ten seconds, plus twelve if it has to wait for unreachable members.
func (w *Who) Administer(ctx context.Context, q Request) (a Answer, err error) {
	if err := w.Check(Need{Right: VerbRights[q.Verb], For: string(q.Verb)}); err != nil {
		return a, err
	}
	if rest, whole := strings.CutPrefix(q.Name, tokenPrefix); whole && q.Verb == RemoveToken {
		q.Name, _, _ = strings.Cut(rest, "_")
	}
	g := w.gate
	switch q.Verb {
	case WhoAmI:
		u := g.edition.Load().table.Users[w.user]
		return Answer{Users: []User{{Name: w.user, Rules: w.Pass().Rules, HasPassword: u != nil && u.Password != ""}}}, nil
	case CertStatus:
		return Answer{Cert: new(g.Certs().Status())}, nil
	case List:
		if err := g.catchUp(ctx); err != nil {
			return a, err
		}
		return g.edition.Load().table.list(), nil
	case Invite:
		a.Cert, a.Gossip = new(g.Certs().Status()), g.cfg.Gossip()
		if a.Secret, err = g.Certs().Invite(cert.Role(q.Name), q.Uses, q.Life); err != nil {
			err = invalid(err.Error(), "")
		}
	case DeclareUser:
		return w.declare(ctx, &q)
	default:
		a, err = w.edit(ctx, &q)
	}
	w.Audit(q.String(), err)
	return a, err
}

func (w *Who) edit(ctx context.Context, q *Request) (a Answer, err error) {
	var hash string
	if q.Password != nil && *q.Password != "" {
		if hash, err = hashPassword(*q.Password); err != nil {
			return a, err
		}
	}
	var takes bool
	err = w.gate.change(ctx, func(r *userTable) (err error) {
		if err := w.mayEdit(q); err != nil {
			return err
		}
		takes = q.takesAway(r)
		switch q.Verb {
		case RemoveUser:
			return r.removeUser(q.Name)
		case RemoveToken:
			return r.removeToken(q.Name)
		case AddUser, AlterUser, PutUser:
			if u := r.Users[q.Name]; q.AddsPassword && u != nil && u.Password != "" && !matches(u.Password, *q.Password) {
				return invalid("a user has only one password, and nothing was changed",
					"put resetpass before the new one to replace it; to rotate without downtime, use spacegrid token add")
			}
			if err := r.setUser(q, hash); err != nil || q.Verb != AddUser || hash != "" {
				return err
			}
		}
		a.Secret, err = r.addToken(q, w.user, time.Now())
		return err
	})
	if err != nil {
		return Answer{}, err
	}
	a.Unreached, err = w.gate.spread(ctx, takes)
	return a, err
}

// mayEdit refuses an edit that w or the level of the grid does not allow.
func (w *Who) mayEdit(q *Request) error {
	// Check again: the version of the table being edited may have revoked the permission.
	w.gate.Sync()
	if err := w.May(Need{Right: Grant}); err != nil {
		return err
	}
	level := w.gate.cfg.Level
	if level != nil && level() < space.LevelSnapshots && slices.ContainsFunc(q.Grant, func(r Rule) bool { return r.Right == Run }) {
		return invalid(fmt.Sprintf("a rule run:UNIT needs a grid at level %d", space.LevelSnapshots), "finish the upgrade: see spacegrid upgrade status")
	}
	if level != nil && level() < space.LevelStructures && slices.ContainsFunc(q.Grant, Rule.OnChannels) {
		return invalid(fmt.Sprintf("a rule for channels needs a grid at level %d", space.LevelStructures), "upgrade all members, then run spacegrid upgrade finish")
	}
	return nil
}

// takesAway reports whether the request may reduce a user's access.
func (q *Request) takesAway(r *userTable) bool {
	less := q.RevokeAll || q.RevokeChannels || len(q.Revoke) > 0 || q.Password != nil || q.Disabled != nil && *q.Disabled
	return q.Verb == RemoveUser || q.Verb == RemoveToken || less && r.Users[q.Name] != nil
}

// spread propagates a change to all members, and returns those that have not confirmed it. A member
// trusts its user table under a lease. If the change revokes access, spread waits until the leases
// of those members have expired.
func (g *Gate) spread(ctx context.Context, takes bool) ([]string, error) {
	for end := time.Now().Add(trustTime + reviewEvery); ; {
		unreached := g.cfg.Register.Spread(ctx, takes)
		if len(unreached) == 0 || !takes || time.Now().After(end) {
			return unreached, nil
		}
		if !backoff.Pause(ctx, reviewEvery) {
			return unreached, fmt.Errorf("the change is made, but %s may not enforce it for %v: %w", strings.Join(unreached, ", "), trustTime, ctx.Err())
		}
	}
}

// catchUp retries confirm with backoff, long enough for an election.
func (g *Gate) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, adminTime)
	defer cancel()
	for pause := backoff.Min; ; pause = backoff.Next(pause) {
		if err := g.confirm(ctx); err == nil || !backoff.Pause(ctx, pause) {
			return err
		}
	}
}

// change commits an edit by compare-and-swap, and runs it again if another edit came first.
func (g *Gate) change(ctx context.Context, edit func(*userTable) error) error {
	ctx, cancel := context.WithTimeout(ctx, adminTime)
	defer cancel()
	if err := g.catchUp(ctx); err != nil {
		return err
	}
	for name := rand.Text()[:12]; ; {
		old := g.Roster()
		r, err := parseUserTable(old)
		if err != nil {
			return err
		}
		if slices.Contains(r.Changes, name) {
			g.Sync()
			return nil
		}
		if err := edit(r); err != nil {
			return err
		}
		r.Changes = slices.Insert(r.Changes[:min(len(r.Changes), keptChanges-1)], 0, name)
		next, err := json.Marshal(r)
		if err != nil {
			return err
		}
		if len(next) > maxUserTableBytes && len(next) > len(old) {
			return &space.Error{Code: space.CodeTooLarge, Detail: "there is no room for more users, rules or tokens", Hint: "remove some"}
		}
		if err := g.cfg.Register.Swap(ctx, old, string(next)); err != nil {
			return err
		}
	}
}

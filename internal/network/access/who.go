package access

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"
)

// Origin is where a request comes from.
type Origin struct {
	Door string // the port: resp, http, websocket, member or admin
	Addr string // of the client
}

// Who is the principal of a request: a client on a port, logged in or not. The methods that check
// permissions treat a nil Who as the program itself. It is safe for concurrent use.
type Who struct {
	gate       *Gate
	from       Origin
	user       string // empty if not logged in
	credential string // hash of the password or token; see edition.passes
	last       atomic.Pointer[Pass]
	spare      atomic.Pointer[activity] // that has stopped
	delegated  *Pass                    // see Gate.Delegate
}

// Pass is an immutable snapshot of a login's permissions. As long as a Who returns the same Pass,
// earlier checks remain valid.
type Pass struct {
	Rules Rules
	// Err says why the rules do not count now, if they do not.
	Err error
	of  *edition
}

// Offline reports whether the rules count for the entries of a space although this member is cut off
// and Err is set. That holds for an eventual space, for a limited time.
func (p *Pass) Offline(space string) bool {
	if p.Err == nil || Refused(p.Err) {
		return false
	}
	_, ok := slices.BinarySearch(p.of.offline, space)
	return ok
}

// operatorName is the user name for the owner of a member's data directory. It is not a valid name
// for a user.
const operatorName = "(operator)"

var operatorPass = &Pass{Rules: adminRules}

// Nobody returns an anonymous principal: a client that has not logged in.
func (g *Gate) Nobody(from Origin) *Who { return &Who{gate: g, from: from} }

// Operator returns the principal for the owner of the data directory. It has all permissions,
// regardless of the user table.
func (g *Gate) Operator() *Who { return &Who{gate: g, from: Origin{Door: "admin"}, user: operatorName} }

type whoKey struct{}

// With returns a context whose requests are those of w; of the program itself if w is nil.
func With(ctx context.Context, w *Who) context.Context { return context.WithValue(ctx, whoKey{}, w) }

// From returns the principal of a context, or nil for the program itself.
func From(ctx context.Context) *Who {
	w, _ := ctx.Value(whoKey{}).(*Who)
	return w
}

// User returns the user name, or "" if w has not logged in.
func (w *Who) User() string { return w.user }

// IsOperator reports whether w has the member's files anyway.
func (w *Who) IsOperator() bool { return w == nil || w.user == operatorName }

// Owner returns the number by which all members know this login; 0 for the operator.
func (w *Who) Owner() uint64 {
	if w.IsOperator() {
		return 0
	}
	return ownerOf(w.credential)
}

func ownerOf(credential string) uint64 {
	sum := sha256.Sum256([]byte(credential))
	return binary.LittleEndian.Uint64(sum[:]) | 1
}

// Pass returns what w may do now. It takes no lock.
func (w *Who) Pass() *Pass {
	if w == nil {
		return operatorPass
	}
	if p := w.last.Load(); p != nil && p.of == w.gate.edition.Load() {
		return p
	}
	return w.lookUp()
}

func (w *Who) lookUp() *Pass {
	if w.delegated != nil {
		return w.delegated
	}
	if w.IsOperator() {
		return operatorPass
	}
	e := w.gate.edition.Load()
	p := e.passes[w.credential]
	switch {
	case w.user == "":
		p = &Pass{Err: errNoLogin, of: e}
	case p == nil:
		p = &Pass{Err: errEnded, of: e}
	}
	w.last.Store(p)
	return p
}

// May is Check without a line in the audit log, for what is left out rather than refused.
func (w *Who) May(n Need) error {
	if w == nil || n.Right == Anyone {
		return nil
	}
	p := w.Pass()
	// A member that is cut off is the one that people want to look at.
	if p.Err != nil && (Refused(p.Err) || n.Right != LoggedIn && n.Right != Monitor) {
		if n.Right < Read || n.Right > Write || !p.Offline(n.Name) {
			return p.Err
		}
	}
	if n.Right == 0 {
		return errNoRow
	}
	switch {
	case p.Rules.Allow(n):
		return nil
	case !n.Right.IsLevel() || n.Right <= p.Rules.ceiling(n.Name):
	case n.Name == AnswerSpace:
		return w.lacks("grant, which the use of " + AnswerSpace + " also takes")
	default:
		return w.lacks("operate, which a change of " + n.Name + " takes")
	}
	return w.lacks(n.String())
}

func (w *Who) lacks(what string) error {
	return &Error{ErrDenied, fmt.Sprintf("user %s has no rule that allows %s (spacegrid user grant adds one)", w.user, what)}
}

// Check returns nil if w has what is needed. Otherwise it fails with ErrLogin or ErrDenied, or
// as unavailable if this member cannot know.
func (w *Who) Check(n Need) error {
	err := w.May(n)
	if err != nil && Refused(err) {
		w.Audit(fmt.Sprintf("%.128s", cmp.Or(n.For, n.String())), err)
	}
	return err
}

// Knows is Check for the definition of a space, whether or not there is one.
func (w *Who) Knows(space string) error {
	if w.Pass().Rules.Know(space) {
		return nil
	}
	return w.Check(Need{Right: Read, Name: space, Some: true})
}

// Ended returns why the login no longer holds, nil if it does.
func (w *Who) Ended() error { return w.May(Need{Right: LoggedIn}) }

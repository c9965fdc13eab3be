package access

import (
	"context"
	"crypto/hmac"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/cert"
)

const (
	// loginTime bounds how long a login waits for the password hasher, or for a member that has
	// just started.
	loginTime = 4 * time.Second
	// refusalTime is how long every failed login takes, so that timing does not reveal the cause.
	refusalTime = 250 * time.Millisecond
)

// Login authenticates a secret, which is a user's password or a token. With a token, the name may
// be empty or "default". It blocks for at most a few seconds, and fails with ErrLogin or with
// Config.Unavailable.
func (g *Gate) Login(ctx context.Context, name, secret string, from Origin) (*Who, error) {
	if g.cfg.Register == nil {
		return nil, errNoMember
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, loginTime)
	defer cancel()
	select {
	case <-g.confirmed:
	case <-ctx.Done():
		return nil, g.errStale()
	}
	e, w := g.edition.Load(), g.Nobody(from)
	err := g.identify(ctx, e, w, name, secret)
	switch {
	case err == nil:
		g.audit.logFirstLogin(w)
		return w, nil
	case errors.Is(err, errBusy):
		return nil, fmt.Errorf("%w: %w", g.cfg.Unavailable, err)
	}
	w.Audit("login", &Error{ErrLogin, err.Error()})
	select {
	case <-time.After(refusalTime - time.Since(began)):
	case <-ctx.Done():
	}
	if e.stale {
		return nil, g.errStale()
	}
	return nil, errWrong
}

// identify verifies the secret and fills in w. Its errors are for the audit log. An unknown user
// name is not logged, because it may be a password typed in the wrong place.
func (g *Gate) identify(ctx context.Context, e *edition, w *Who, name, secret string) error {
	if rest, ok := strings.CutPrefix(secret, tokenPrefix); ok {
		id, _, _ := strings.Cut(rest, "_")
		t := e.table.Tokens[id]
		if t == nil || !hmac.Equal([]byte(t.Hash), []byte(hashToken(secret))) {
			return errors.New("no such token")
		}
		w.user, w.credential = t.User, t.Hash
		if e.passes[t.Hash] == nil || name != "" && name != "default" && name != t.User {
			return errors.New("the token has expired, its user is disabled, or it belongs to another user")
		}
		return nil
	}
	u := e.table.Users[name]
	if u == nil {
		return errors.New("no such user")
	}
	w.user, w.credential = name, u.Password
	if e.passes[u.Password] == nil {
		return errors.New("the user is disabled or has no password")
	}
	return g.passwords.verify(ctx, u.Password, secret, w.from.host())
}

// Desk returns the login and audit hooks for the member port.
func (g *Gate) Desk() cert.Hooks {
	origin := func(from net.Addr) Origin { return Origin{Door: "member", Addr: from.String()} }
	return cert.Hooks{
		Login: func(ctx context.Context, user, secret string, from net.Addr) (any, error) {
			who, err := g.Login(ctx, user, secret, origin(from))
			if err != nil && !Refused(err) {
				err = fmt.Errorf("%w (%w)", err, cert.ErrLater)
			}
			return who, err
		},
		Note: func(what string, from net.Addr, err error) {
			if err != nil {
				err = &Error{ErrLogin, err.Error()}
			}
			g.Nobody(origin(from)).Audit(what, err)
		},
	}
}

func (o Origin) host() string {
	host, _, _ := net.SplitHostPort(o.Addr)
	return host
}

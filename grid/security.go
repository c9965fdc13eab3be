package grid

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/access"
	"github.com/spacegrid/spacegrid/internal/cert"
	"github.com/spacegrid/spacegrid/internal/wire"
)

// Security holds the settings of a secured grid: see [Config].
type Security = cluster.Security

// Errors of a secured grid, for errors.Is. The request had no effect.
var (
	// ErrLogin means that the user, password or token is missing, wrong or not valid any more.
	ErrLogin = access.ErrLogin
	// ErrDenied means that none of the user's rules allows the request.
	ErrDenied = access.ErrDenied
)

// Login holds a client's credentials for a secured grid:
//
//	login := grid.Login{CAFile: "ca.crt", Token: os.Getenv("SPACEGRID_TOKEN")}
//	g, err := grid.DialWith(ctx, login.Dial, "10.0.0.1:7381")
type Login struct {
	// Set either User and Password, or Token.
	User, Password, Token string
	// CAFile is a PEM file with the grid's certificate authority: a copy of a member's certs/ca.crt.
	// It is read for every connection. If empty, the system's roots are used.
	CAFile string
}

// Dial opens a TLS connection to a member and logs in. Pass it to [DialWith]. It blocks until the
// handshake is done or ctx ends, and returns ErrLogin if the member rejects the credentials. They
// are sent only if the member's certificate names the host of addr.
func (l Login) Dial(ctx context.Context, addr string) (net.Conn, error) {
	var roots *x509.CertPool
	if l.CAFile != "" {
		roots = x509.NewCertPool()
		text, err := os.ReadFile(l.CAFile)
		if err == nil && !roots.AppendCertsFromPEM(text) {
			err = fmt.Errorf("%s has no certificate in PEM form (copy certs/ca.crt from the data directory of a member)", l.CAFile)
		}
		if err != nil {
			return nil, &wire.RejectedError{Addr: addr, Reason: err}
		}
	}
	dial, err := wire.TCPDialer("")
	if err != nil {
		return nil, err
	}
	nc, err := cert.LoginDialer(dial, roots, l.User, cmp.Or(l.Token, l.Password))(ctx, addr)
	if rejected, ok := errors.AsType[*wire.RejectedError](err); ok && errors.Is(err, cert.ErrRefused) {
		rejected.Reason = &access.Error{Kind: ErrLogin, Reason: rejected.Reason.Error()}
	}
	return nc, err
}

// Gate returns the authenticator that this module's gateways use to log users in. It is nil in an
// open grid.
func (g *Grid) Gate() *access.Gate { return g.gate }

// securityOf returns the security settings with defaults applied, or nil for an open grid.
func securityOf(c *Config) *Security {
	if c.Security == nil {
		return nil
	}
	s := *c.Security
	if c.Dir != "" {
		s.Certs = cmp.Or(s.Certs, filepath.Join(c.Dir, cert.DefaultDir))
		s.AdminDir = cmp.Or(s.AdminDir, filepath.Join(c.Dir, access.AdminDir))
	}
	return &s
}

// knownSpaces returns the definitions that the caller may know of. They must not be changed.
func (g *Grid) knownSpaces(ctx context.Context) []space.Definition {
	defs := g.router.State().Spaces
	if g.gate == nil {
		return defs
	}
	rules := access.From(ctx).Pass().Rules
	return slices.DeleteFunc(slices.Clone(defs), func(d space.Definition) bool { return !rules.Know(d.Name) })
}

// permitted checks the user's rights for a batch, and rejects all of it if one is missing. The
// single-member fast path bypasses the router, so this is its only check.
func (b *Batch) permitted(who *access.Who) bool {
	if who == nil {
		return true
	}
	check := who.Checker(b.g.unguarded.State())
	err := cmp.Or(check.Ops(b.ops), b.checkLocalOps(&check))
	for i := 0; i < len(b.lookups) && err == nil; i++ {
		err = check.Key(access.Read, b.lookups[i].Space, b.lookups[i].Key)
	}
	if err == nil {
		return true
	}
	for i := range b.steps {
		b.steps[i].refuse = err
	}
	return false
}

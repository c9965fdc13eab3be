package grid

import (
	"cmp"
	"path/filepath"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/cert"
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

// Gate returns the authenticator that this module's gateways use to log users in. It is nil in an
// open grid.
//
// Deprecated: It is internal to the grid.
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
	b.refuseAll(err)
	return false
}

// Package accesstest has the fixtures that the authorization tests of all ports share: a secured
// member, users of every kind, and a tally of what they were allowed to do.
package accesstest

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/cert"
)

// What requests in a sweep are about. The rules of the roles name these, or others.
const (
	Space = grid.DefaultSpace
	Key   = "mine:1"
	Unit  = "unit"
)

// Role is a kind of user. Beside its rules it says by itself what they amount to, so that the
// expected answers do not come from the code that gives them.
type Role struct {
	Name, Rules string
	// The levels on Key, on some keys of Space, and on all of them.
	OnKey, OnSome, OnAll access.Right
	Has                  []access.Right // beside levels
}

// Roles are all that a sweep tries. The first never logs in, and the second is disabled once it has.
func Roles() []Role {
	whole := func(name, rules string, level access.Right, has ...access.Right) Role {
		return Role{name, rules, level, level, level, append(has, access.LoggedIn)}
	}
	in := []access.Right{access.LoggedIn}
	return []Role{
		{Name: "nobody"},
		{Name: "disabled", Rules: "admin"},
		whole("idle", "", 0),
		whole("neighbour", "own:other* call:other", 0),
		whole("reader", "read:default", access.Read),
		whole("worker", "take:def*", access.Take),
		whole("app", "write:default", access.Write),
		whole("owner", "own:default", access.Own),
		{"prefixed", "write:default:mine:*", access.Write, access.Write, 0, in},
		{"elsewhere", "write:default:theirs:*", 0, access.Write, 0, in},
		whole("caller", "call:unit", 0, access.Call),
		whole("monitor", "monitor", 0, access.Monitor),
		whole("operator", "operate", 0, access.Monitor, access.Operate),
		whole("granter", "grant", 0, access.Grant, access.Subscribe, access.Publish),
		whole("listener", "subscribe:*", 0, access.Subscribe),
		whole("speaker", "publish:*", 0, access.Publish),
		whole("admin", "admin", access.Own, access.Call, access.Monitor, access.Operate, access.Grant, access.Subscribe, access.Publish),
	}
}

// May reports whether the role has a right. level is that of its levels which counts.
func (r *Role) May(right, level access.Right) bool {
	return right == access.Anyone || slices.Contains(r.Has, right) || right.IsLevel() && level >= right
}

// Open returns a secured in-memory grid of one member, which applies batches in place, and the path
// of its CA certificate. The grid closes when the test ends.
func Open(t testing.TB, c grid.Config) (g *grid.Grid, ca string) {
	t.Helper()
	c.Partitions, c.Security = 4, &grid.Security{Certs: t.TempDir(), NewAuthority: true}
	g, err := grid.Open(t.Context(), c)
	Must(t, err)
	t.Cleanup(func() { Must(t, g.Close()) })
	return g, filepath.Join(c.Security.Certs, cert.AuthorityFile)
}

// Must ends the test at an error.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Do has the operator of a member carry out a request.
func Do(t testing.TB, g *grid.Grid, q access.Request) access.Answer {
	t.Helper()
	a, err := g.Gate().Operator().Administer(t.Context(), q)
	Must(t, err)
	return a
}

// Rules reads rules with blanks between them.
func Rules(t testing.TB, text string) access.Rules {
	t.Helper()
	rules, err := access.ParseRules(strings.Fields(text)...)
	Must(t, err)
	return rules
}

// Add adds a user and returns its token.
func Add(t testing.TB, g *grid.Grid, name, rules string) string {
	t.Helper()
	return Do(t, g, access.Request{Verb: access.AddUser, Name: name, Grant: Rules(t, rules)}).Secret
}

// Revoke takes rules from a user.
func Revoke(t testing.TB, g *grid.Grid, name, rules string) {
	t.Helper()
	Do(t, g, access.Request{Verb: access.AlterUser, Name: name, Revoke: Rules(t, rules)})
}

// Enter adds the role's user and calls logIn with its token, unless the role is anonymous.
func (r *Role) Enter(t testing.TB, g *grid.Grid, logIn func(token string)) {
	t.Helper()
	if r.Name != "nobody" {
		logIn(Add(t, g, r.Name, r.Rules))
	}
	if r.Name == "disabled" {
		Do(t, g, access.Request{Verb: access.AlterUser, Name: r.Name, Disabled: new(true)})
	}
}

// Tally returns what compares an answer with the one expected. When the test ends it logs the
// line that make security adds up.
func Tally(t testing.TB) func(r *Role, what any, want, allowed bool) {
	var checked, wronglyAllowed, wronglyRefused int
	t.Cleanup(func() { t.Logf("tally %s %d %d %d", t.Name(), checked, wronglyAllowed, wronglyRefused) })
	return func(r *Role, what any, want, allowed bool) {
		t.Helper()
		switch checked++; {
		case allowed && !want:
			wronglyAllowed++
			t.Errorf("%s is wrongly allowed: %.200v", r.Name, fmt.Sprint(what))
		case want && !allowed:
			wronglyRefused++
			t.Errorf("%s is wrongly refused: %.200v", r.Name, fmt.Sprint(what))
		}
	}
}

// Hide fills a grid with what a user of the keys mine:* in Space must not learn: other keys
// there, and a space of its own. Names, values and sizes follow from the seed. Every partition gets
// the same number of changes whatever the seed, because versions count those.
func Hide(t testing.TB, g *grid.Grid, seed int) {
	t.Helper()
	secret, err := g.CreateSpace(t.Context(), space.Definition{Name: fmt.Sprint("secret", seed)})
	Must(t, err)
	shared, err := g.Describe(t.Context(), Space)
	Must(t, err)
	b := g.NewBatch()
	for i := range 40 {
		value, err := grid.Marshal(map[string]any{"n": (i*seed + seed) % 5, "text": strings.Repeat("x", i*seed)})
		Must(t, err)
		for _, id := range []space.ID{secret.ID, shared.ID} {
			b.Do(space.Op{Code: space.OpWrite, Space: id, Key: fmt.Appendf(nil, "theirs:{%d}%d", i, (i+seed)%2), Kind: space.KindFields, Value: value})
		}
	}
	Must(t, g.Run(t.Context(), b))
	for i := range b.Len() {
		_, err := b.Result(i)
		Must(t, err)
	}
}

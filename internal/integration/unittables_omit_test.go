package integration_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/processingunit"
)

const usersSchema = `CREATE TABLE users (id serial PRIMARY KEY, name text NOT NULL, password text NOT NULL DEFAULT '!', token text);
INSERT INTO users (name, password, token) VALUES ('ann', 'secret-1', 'secret-2')`

type user struct {
	ID   int64  `grid:"id,key"`
	Name string `grid:"name"`
}

type userWithToken struct {
	ID    int64  `grid:"id,key"`
	Name  string `grid:"name"`
	Token string `grid:"token"`
}

// onlyWith returns a version of the unit with one table that has options.
func onlyWith[T any](name string, owner processingunit.Owner, o processingunit.TableOptions) (*processingunit.Unit, *grid.Space[T]) {
	u := processingunit.New("shop")
	return u, processingunit.TableWith[T](u, name, owner, o)
}

// stored returns the encoded value of an entry.
func (s *tableSite) stored(g *grid.Grid, spaceName, key string) string {
	s.Helper()
	def, err := g.Describe(s.Context(), spaceName)
	must(s, err)
	b := g.NewBatch()
	at := b.Get(def.ID, []byte(key))
	must(s, g.Run(s.Context(), b))
	e, err := b.Entry(at)
	must(s, err)
	return string(e.Value)
}

// Entries lose an omitted column once no running version has a field for it, and SQL's changes do not bring it back. Inserts,
// updates and a resync leave the column right.
func TestOmittedColumnsLeaveTheGrid(t *testing.T) {
	t.Parallel()
	for name, owner := range map[string]processingunit.Owner{"database": processingunit.DatabaseOwns, "grid": processingunit.GridOwns, "shared": processingunit.Shared} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, ctx := newSite(t, shared.Server(t)), t.Context()
			s.sql(usersSchema)
			g := s.open()
			old, _ := only[userWithToken]("users", owner)
			worker, err := grid.Dial(ctx, s.config.Listen)
			must(t, err)
			defer worker.Close()
			must(t, old.DeployWorkers(ctx, worker))

			u, users := onlyWith[user]("users", owner, processingunit.TableOptions{Omit: []string{"password", "token"}})
			must(t, errors.Join(u.Deploy(ctx, g), g.WaitReader(ctx, "shop")))
			if e := s.stored(g, "users", "1"); strings.Contains(e, "secret-1") || !strings.Contains(e, "secret-2") {
				t.Errorf("while the old version runs, the entry is %q", e)
			}
			must(t, worker.Close())
			s.await("the entry without its token", func() bool { return !strings.Contains(s.stored(g, "users", "1"), "secret") })

			s.sql("UPDATE users SET name = 'anna', token = 'secret-3'; ALTER TABLE users ADD COLUMN city text DEFAULT 'Rome'")
			must(t, g.WaitReader(ctx, "shop"))
			if e := s.stored(g, "users", "1"); strings.Contains(e, "secret") || !strings.Contains(e, "anna") || !strings.Contains(e, "Rome") {
				t.Errorf("after SQL's changes, the entry is %q", e)
			}
			if owner == processingunit.DatabaseOwns {
				return
			}
			_, errWrite := users.Write(ctx, user{1, "anne"})
			_, errInsert := users.Insert(ctx, &user{7, "bob"})
			must(t, errors.Join(errWrite, errInsert, g.FlushSink(ctx, "shop"), g.ResyncSink(source.WithOverwrite(ctx), "shop"), g.FlushSink(ctx, "shop")))
			if got := s.sql("SELECT string_agg(concat_ws(' ', name, password, token), ', ' ORDER BY id) FROM users"); got != "anne secret-1 secret-3, bob !" {
				t.Errorf("the table has %q", got)
			}
			s.wantEqual(g)
		})
	}
}

// wantEqual verifies the tables.
func (s *tableSite) wantEqual(g *grid.Grid) {
	s.Helper()
	all, err := g.VerifyReader(s.Context(), "shop")
	must(s, err)
	for _, c := range all {
		if len(c.Examples) > 0 {
			s.Errorf("a table differs from its space: %+v", c)
		}
	}
}

// A first load has no omitted column, and a wrong Omit fails the deployment.
func TestOmitIsChecked(t *testing.T) {
	t.Parallel()
	s, ctx := newSite(t, shared.Server(t)), t.Context()
	s.sql(usersSchema)
	g := s.open()
	for column, want := range map[string]string{"pasword": "is no column", "name": "which Omit lists"} {
		u, _ := onlyWith[user]("users", processingunit.GridOwns, processingunit.TableOptions{Omit: []string{column}})
		wantInvalid(t, u.Deploy(ctx, g), want)
	}
	u, _ := onlyWith[user]("users", processingunit.GridOwns, processingunit.TableOptions{Omit: []string{"password", "token"}})
	must(t, u.Deploy(ctx, g))
	if e := s.stored(g, "users", "1"); strings.Contains(e, "secret") {
		t.Errorf("the entry is %q", e)
	}
	other := processingunit.New("other")
	processingunit.Table[userWithToken](other, "users", processingunit.DatabaseOwns)
	wantInvalid(t, other.Deploy(ctx, g), "which unit shop omits")
}

//go:build proof

package pgoracle

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/proof/delay"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/writer/postgres/pgtest"
)

const (
	patience = time.Minute
	// The variables with the connection strings. The second leads through a proxy that adds distance to each round trip.
	dsnEnv, distantEnv = "ORACLE_DSN", "ORACLE_DISTANT_DSN"
	distance           = 5 * time.Millisecond
)

var (
	firstSeed    = flag.Uint64("oracle.seed", 1, "the seed of the first schema")
	schemas      = flag.Int("oracle.schemas", 4, "how many schemas are drawn; even seeds get one raft group, and odd ones three")
	transactions = flag.Int("oracle.transactions", 100, "how many transactions each schema gets")
	grids        = flag.Int("oracle.grids", 1, "how many grids of each shape run side by side, as far as -parallel allows")

	postgres = postgrestest.Shared{Settings: []string{
		"fsync = off", "synchronous_commit = off", "full_page_writes = off", "jit = off", "max_connections = 200", "wal_level = logical",
	}}
	makeRole sync.Once
)

func TestMain(m *testing.M) {
	code := binarytest.Share(m.Run)
	if err := postgres.Close(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// On drawn schemas, with drawn settings, transactions, migrations and faults, pump flush and reader wait succeed only if entries
// and rows are equal, and every acknowledged transaction is in the tables as SQL would have written it, or is rejected as a whole.
func TestGridAndTablesNeverDifferInSilence(t *testing.T) {
	lanes := uint64(2 * *grids)
	for lane := range lanes {
		groups, members := 1+2*int(lane%2), 1
		if lane == 3 { // idle members cost more than the transactions, so one grid has several
			members = 3
		}
		t.Run(fmt.Sprintf("grid=%d,members=%d,groups=%d", lane, members, groups), func(t *testing.T) {
			t.Parallel()
			var s *stand
			for seed := *firstSeed; seed < *firstSeed+uint64(*schemas); seed++ {
				if seed%lanes != lane {
					continue
				}
				if s == nil {
					s = newStand(t, members, groups)
				}
				if !t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { s.runSchema(t, DrawSchema(seed)) }) {
					s.members.KillAll()
					s = nil
				}
			}
		})
	}
}

// stand is a grid and a database, which get one schema after another.
type stand struct {
	members *lab.Lab
	g       *grid.Grid
	conn    *pgx.Conn
	server  *pgtest.Server
}

func newStand(t *testing.T, members, groups int) *stand {
	server := postgres.Server(t)
	dsn := server.NewDatabase(t)
	conn, err := pgx.Connect(t.Context(), dsn)
	labtest.Must(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	makeRole.Do(func() { _, err = conn.Exec(t.Context(), "CREATE ROLE "+Role+" LOGIN REPLICATION") })
	labtest.Must(t, err)
	_, err = conn.Exec(t.Context(), fmt.Sprintf("GRANT CREATE ON DATABASE %s TO %s", conn.Config().Database, Role))
	labtest.Must(t, err)
	proxy, err := delay.NewProxy(t.Context(), server.Address(), distance)
	labtest.Must(t, err)
	t.Cleanup(proxy.Close)
	near := strings.Replace(dsn, "user=postgres", "user="+Role, 1)
	_, port, _ := strings.Cut(proxy.Addr(), ":")
	flags := []string{"--partitions", "6"}
	if members > 1 { // so that the reader's host lacks a group
		flags = append(flags, "--copies", fmt.Sprint(members-1))
	}
	s := &stand{conn: conn, server: server, members: labtest.Open(t, lab.Config{
		Members: members, Groups: groups, DiskBytes: -1, Flags: flags,
		Env: []string{dsnEnv + "=" + near, distantEnv + "=" + near + " host=127.0.0.1 port=" + port},
	})}
	s.start(t)
	t.Cleanup(func() { _ = s.g.Close() }) // the members may be gone
	_, err = s.g.CreateSpace(t.Context(), space.Definition{Name: otherSpace, Shape: space.ShapeBytes})
	labtest.Must(t, err)
	return s
}

// start starts the members, and connects anew.
func (s *stand) start(t *testing.T) {
	if s.g != nil {
		_ = s.g.Close() // its members are gone
	}
	labtest.StartReady(t, s.members)
	labtest.Await(t, patience, "connect", func(ctx context.Context) (err error) {
		if s.g, err = s.members.Connect(ctx); err != nil {
			return err
		}
		if err = s.g.Ready(ctx); err != nil {
			return errors.Join(err, s.g.Close())
		}
		return nil
	})
}

// command runs the program, and returns what it has printed if it fails.
func (s *stand) command(ctx context.Context, args ...string) string {
	_, err := labtest.Run(ctx, s.members.Binary(), append(args, "--addr", strings.Join(s.members.Addrs(), ","), "--timeout", patience.String())...)
	if err != nil {
		return err.Error()
	}
	return ""
}

//go:build proof

package replicated

import (
	"context"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"iter"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/network/cert"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/proof/chaos"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/fault"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/status/scale"
	"github.com/spacegrid/spacegrid/writer/postgres/pgtest"
)

const (
	// patience bounds every wait. No check depends on a shorter time.
	patience   = 90 * time.Second
	partitions = 6
	dsnEnv     = "LEDGER_DSN"
)

var long = flag.Bool("replicated.long", false, "run at full length")

// size chooses between the short and the long form.
func size[T any](short, full T) T {
	if *long {
		return full
	}
	return short
}

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == workerCommand {
		if err := runWorker(context.Background(), os.Args[2:]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	labtest.Main(m)
}

// Views and eventual spaces keep their guarantees under faults. The runs share one grid.
func TestReplicated(t *testing.T) {
	s := newStage(t)
	var ledger *ledger
	for _, run := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"from_memory", s.fromMemory},
		{"age", s.neverOlderThanAge},
		{"churn", s.churn},
		{"split", func(t *testing.T) { ledger = s.split(t) }},
		{"nothing_silent", func(t *testing.T) { s.nothingSilent(t, ledger) }},
	} {
		labtest.StartWhole(t, s.lab) // a run that failed may have left a member down
		t.Run(run.name, run.run)
	}
}

// entry is the type of all spaces.
type entry struct {
	ID  string   `grid:"id,key"`
	N   int      `grid:"n"`
	IDs []string `grid:"ids"`
}

// stage is a secured grid of three member processes, and a PostgreSQL server.
type stage struct {
	lab         *lab.Lab
	postgres    *pgtest.Server
	roots       *x509.CertPool
	adminToken  string
	workerToken string // of a user who can only read and write
	admin       *grid.Grid
	clients     int // addresses in use
}

func newStage(t *testing.T) *stage {
	s := &stage{postgres: postgrestest.Start(t), roots: x509.NewCertPool()}
	t.Cleanup(func() { must(t, s.postgres.Close()) })
	s.lab = labtest.Open(t, lab.Config{
		Members: 3, Groups: 3, DiskBytes: -1, Command: []string{"chaos", chaos.MemberCommand},
		Flags: []string{"--partitions", strconv.Itoa(partitions), "--retention", "500ms"},
		Env:   []string{dsnEnv + "=" + s.postgres.DSN("postgres")},
		Login: func(dial wire.Dialer) wire.Dialer { return cert.LoginDialer(dial, s.roots, "", s.adminToken) },
	})
	must(t, cert.NewAuthority(s.authority()))
	s.roots.AppendCertsFromPEM(value(os.ReadFile(filepath.Join(s.authority(), cert.AuthorityFile)))(t))
	s.start(t)
	s.adminToken, s.workerToken = s.addUser(t, "operator1", "admin"), s.addUser(t, "worker", "write:*")
	s.admin = labtest.Dial(t, s.lab.Connect)
	must(t, manage.Set(within(t), s.admin, scale.Settings{Moves: scale.Manual}))
	return s
}

func (s *stage) authority() string { return filepath.Join(s.lab.Folder(), "authority") }

// start gives the certificate authority to members without certificates, and starts them.
func (s *stage) start(t *testing.T) {
	for _, m := range s.lab.All() {
		must(t, os.CopyFS(filepath.Join(m.Dir(), cert.DefaultDir), os.DirFS(s.authority())))
	}
	must(t, s.lab.StartAll())
}

// addUser returns the token of a new user, as soon as the grid is formed.
func (s *stage) addUser(t *testing.T, name, rule string) string {
	var token []byte
	await(t, "add a user", func(ctx context.Context) (err error) {
		token, err = labtest.Run(ctx, s.lab.Binary(), "user", "add", name, rule, "--admin", s.lab.Member(0).Dir())
		return err
	})
	return strings.TrimSpace(string(token))
}

// client is a handle with a network address of its own.
type client struct {
	*grid.Grid
	ip string
}

// dial returns a client of the worker user. If members are given, it reaches only those.
func (s *stage) dial(t *testing.T, members ...*lab.Member) client {
	n, addrs := s.clients, s.lab.Addrs()
	s.clients++
	if len(members) > 0 {
		addrs = nil
		for _, m := range members {
			addrs = append(addrs, m.Addr())
		}
	}
	g := value(grid.DialWith(within(t), cert.LoginDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		if !slices.Contains(addrs, addr) {
			return nil, errors.New("this client uses other members")
		}
		return s.lab.Conn(ctx, n, addr)
	}, s.roots, "", s.workerToken), addrs...))(t)
	t.Cleanup(func() { g.Close() })
	return client{g, lab.ClientIP(n)}
}

func (s *stage) create(t *testing.T, name string, mode space.Distribution) {
	value(s.admin.CreateSpace(within(t), space.Definition{Name: name, Shape: space.ShapeFields, Key: "id", Mode: mode}))(t)
}

// scan reads a space through its leaders, because the admin handle has no views.
func (s *stage) scan(t *testing.T, name string) (entries map[string]entry) {
	await(t, "scan "+name, func(ctx context.Context) error {
		all, err := grid.OpenSpace[entry](ctx, s.admin, name)
		if err == nil {
			entries, err = collect(all.Query(ctx, nil))
		}
		return err
	})
	return entries
}

func collect(query iter.Seq2[entry, error]) (map[string]entry, error) {
	entries := map[string]entry{}
	for e, err := range query {
		if err != nil {
			return nil, err
		}
		entries[e.ID] = e
	}
	return entries, nil
}

// differ returns an error that names one entry in which two sets differ.
func differ(got, want map[string]entry) error {
	for key, e := range want {
		if g, ok := got[key]; !ok || g.N != e.N || !slices.Equal(g.IDs, e.IDs) {
			return fmt.Errorf("entry %q is %v, want %v", key, g, e)
		}
	}
	if len(got) != len(want) {
		return fmt.Errorf("there are %d entries, want %d", len(got), len(want))
	}
	return nil
}

// awaitCommitted waits until no member holds a pending write.
func (s *stage) awaitCommitted(t *testing.T) {
	await(t, "all writes are committed", func(ctx context.Context) error {
		for _, m := range s.lab.All() {
			var views []overview.SpaceView
			if err := m.Ask(ctx, "views", &views); err != nil {
				return err
			}
			for _, v := range views {
				if !v.Loaded || v.Eventual != nil && v.Eventual.Pending > 0 {
					return fmt.Errorf("member %s: %+v, %+v", m.Name(), v, v.Eventual)
				}
			}
		}
		return nil
	})
}

// beginMove begins to move a partition to another group. finish waits until it is there, and begins
// again if the move was aborted.
func (s *stage) beginMove(t *testing.T, p int) (finish func()) {
	state := s.admin.Router().State()
	to := int(state.Table[p])%len(state.Groups) + 1
	begin := func(ctx context.Context) error { return manage.Move(ctx, s.admin, strconv.Itoa(p), to) }
	await(t, "begin a move", begin)
	return func() {
		await(t, "move a partition", func(ctx context.Context) error {
			if err := begin(ctx); int(s.admin.Router().State().Table[p]) != to {
				return errors.Join(errors.New("it has not moved"), err)
			}
			return nil
		})
	}
}

func (s *stage) needNetwork(t *testing.T) {
	programtest.Need(t, "ip", "nft")
	if why := s.lab.Rights().Network; why != "" {
		t.Skipf("links cannot be cut: %s", why)
	}
}

// cut drops all packets between two sets of addresses, until heal is called or the test ends.
func cut(t *testing.T, some, others []string) (heal func()) {
	var heals []func(context.Context) error
	heal = sync.OnceFunc(func() {
		for _, h := range heals {
			must(t, h(context.WithoutCancel(t.Context())))
		}
	})
	t.Cleanup(heal)
	for _, ip := range some {
		h, err := fault.Links{}.Cut(t.Context(), ip, others)
		if h != nil {
			heals = append(heals, h)
		}
		must(t, err)
	}
	return heal
}

func within(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

var must, await = labtest.Must, labtest.AwaitWithin(patience)

// value returns a function that ends the test at an error, so that a call can be its only argument.
func value[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		must(t, err)
		return v
	}
}

// figure logs a field of the closing line of make replicated.
func figure[N ~int | ~int64](t *testing.T, name string, n N) {
	t.Helper()
	t.Logf("figure %s %d", name, n)
}

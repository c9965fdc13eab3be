package postgres_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/processingunit"
	"github.com/spacegrid/spacegrid/reader/postgres"
)

var (
	saleBuyers = flag.Int("sale-buyers", 240, "buyers in TestBackOfficeDuringSale")
	saleSeed   = flag.Uint64("sale-seed", 1, "seed of TestBackOfficeDuringSale")
)

type seat struct {
	ID     int64  `grid:"id,key"`
	Status string `grid:"status"`
	Buyer  int64  `grid:"buyer"`
}

// account is a buyer's payment. It has no table, so no rejection undoes it.
type account struct {
	Buyer   int64 `grid:"buyer,key"`
	Seat    int64 `grid:"seat"`
	Refunds int64 `grid:"refunds"`
}

// refunding returns a unit that refunds the buyers of rejected sales.
func refunding() *processingunit.Unit {
	u := processingunit.New("sale")
	accounts := processingunit.Space[account](u, "accounts")
	processingunit.OnRejected(u, "t", func(_ context.Context, tx *grid.Tx, r processingunit.Rejection) error {
		var sold seat
		if len(r.Writes) != 1 {
			return fmt.Errorf("a sale with %d writes", len(r.Writes))
		}
		if err := grid.Unmarshal(r.Writes[0].After, &sold); err != nil {
			return err
		}
		_, err := accounts.In(tx).Change(sold.Buyer, grid.Add("refunds", 1))
		return err
	}, processingunit.WorkOptions{Lease: 2 * time.Second, Pause: 50 * time.Millisecond})
	return u
}

// sale sells the seats of table t while a back office blocks, frees and refunds them by SQL.
type sale struct {
	*owned
	seats    *grid.Space[seat]
	accounts *grid.Space[account]
	size     int64
}

// A back office blocks and refunds seats by SQL during a sale, in which a member is stopped. Every seat ends with one
// owner, every buyer who lost one was refunded once, and no other buyer was.
func TestBackOfficeDuringSale(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]gridtest.Option{"one group": {configureOwned}, "three groups": {configureOwned, groupstest.PerMember}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dsn, size := postgres.Shared.Server(t).NewDatabase(t), int64(*saleBuyers/4)
			c := gridtest.New(t, 3, options...)
			o := newWritten(t, c.Dial(), dsn, fmt.Sprintf(`
				CREATE TABLE t (id bigint PRIMARY KEY, status text NOT NULL, buyer bigint NOT NULL);
				CREATE TABLE office_refunds (buyer bigint);
				INSERT INTO t SELECT n, 'free', 0 FROM generate_series(0, %d) n`, size-1), "{table: t, owner: shared}")
			c.Deploy(refunding)
			s := &sale{o, spaceOf[seat](o.shop, "t"), spaceOf[account](o.shop, "accounts"), size}
			third := int64(*saleBuyers / 3)
			s.sell(1, third)
			o.must(o.g.AlterSink(o.bounded(), o.name, grid.SinkAlteration{Paused: new(true)})) // so that the next member finds a backlog with conflicts
			s.sell(1+third, third)
			o.pause(false)
			host := o.status().Host
			for member := range 3 {
				if c.Name(member) == host {
					c.Kill(member)
				}
			}
			s.sell(1+2*third, third)
			s.audit()
			o.remove()
		})
	}
}

// sell lets some buyers try, four at a time, while the back office works on the same seats.
func (s *sale) sell(first, count int64) {
	s.Helper()
	conn, err := pgx.Connect(s.Context(), s.dsn)
	s.must(err)
	defer conn.Close(s.Context())
	random := rand.New(rand.NewPCG(*saleSeed, uint64(first)))
	for buyer := first; buyer < first+count; {
		var buying sync.WaitGroup
		var id int64
		for i := 0; i < 4; i, buyer = i+1, buyer+1 {
			if i%2 == 0 { // two want each seat
				id = random.Int64N(s.size)
			}
			if buyer, id := buyer, id; buyer < first+count {
				buying.Go(func() { s.buy(buyer, id) })
			}
		}
		_, err = conn.Exec(s.Context(), "UPDATE t SET status = 'blocked' WHERE id = $1 AND status = 'free'", id)
		buying.Wait()
		s.must(err)
		_, err = conn.Exec(s.Context(), `WITH old AS (SELECT id, buyer FROM t WHERE id = $1 AND status <> 'free' FOR UPDATE),
			freed AS (UPDATE t SET status = 'free', buyer = 0 FROM old WHERE t.id = old.id)
			INSERT INTO office_refunds SELECT buyer FROM old WHERE buyer <> 0`, random.Int64N(s.size))
		s.must(err)
	}
}

// buy pays for a seat if it is free. The account tells whether an attempt without a reply has committed.
func (s *sale) buy(buyer, id int64) {
	ctx, cancel := context.WithTimeout(s.Context(), patience)
	defer cancel()
	for {
		err := s.g.Transact(ctx, func(tx *grid.Tx) error {
			if _, err := s.accounts.In(tx).Read(buyer); !errors.Is(err, grid.ErrNotFound) {
				return err
			}
			if wanted, err := s.seats.In(tx).Read(id); err != nil || wanted.Status != "free" {
				return err
			}
			return errors.Join(s.seats.In(tx).Write(seat{id, "sold", buyer}), s.accounts.In(tx).Write(account{Buyer: buyer, Seat: id}))
		})
		if err == nil {
			return
		}
		if ctx.Err() != nil {
			s.Errorf("buyer %d: %v", buyer, err)
			return
		}
	}
}

// audit requires that each buyer who has paid either owns that seat, or was refunded once.
func (s *sale) audit() {
	s.Helper()
	s.converge()
	byOffice, owners := map[string]int64{}, map[string]string{}
	for buyer := range strings.FieldsSeq(s.sql("SELECT coalesce(string_agg(buyer::text, ' '), '') FROM office_refunds")) {
		byOffice[buyer]++
	}
	for pair := range strings.FieldsSeq(s.sql("SELECT coalesce(string_agg(buyer || ':' || id, ' '), '') FROM t WHERE status = 'sold'")) {
		buyer, id, _ := strings.Cut(pair, ":")
		owners[buyer] = id
	}
	var wrong []string
	var kept, refunded int
	for deadline := time.Now().Add(patience); ; time.Sleep(50 * time.Millisecond) {
		wrong, kept, refunded = nil, 0, 0
		for a, err := range s.accounts.Query(s.bounded(), grid.Template{}) {
			s.must(err)
			buyer := strconv.FormatInt(a.Buyer, 10)
			switch refunds := a.Refunds + byOffice[buyer]; {
			case owners[buyer] == strconv.FormatInt(a.Seat, 10) && refunds == 0:
				kept++
			case owners[buyer] == "" && refunds == 1:
				refunded += int(a.Refunds)
			default:
				wrong = append(wrong, fmt.Sprintf("%+v owns %q, and has %d refunds by SQL", a, owners[buyer], byOffice[buyer]))
			}
		}
		if wrong == nil || time.Now().After(deadline) {
			break
		}
	}
	s.Logf("%d buyers own a seat, %d were refunded after a rejection, and %d by SQL", kept, refunded, len(byOffice))
	if wrong != nil || kept != len(owners) || refunded == 0 {
		s.Errorf("%d of %d seats are paid for, and %d sales were rejected\n%s", kept, len(owners), refunded, strings.Join(wrong, "\n"))
	}
	s.wantRejected()
}

// Package concert is the sale of docs/guide.md as a benchmark.
//
// hold.go, pay.go and tables.go are the guide's files of release 0.7.0, apart from the package clause. They stay as they
// are when the guide changes, so that a gain can come only from the product. unit.go declares them as the guide does,
// but without the waiting room, which would set the rate itself.
package concert

import (
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/apps/workload"
)

const (
	usualSeats = 300_000
	// scarceSeats is how many seats the buyers want if most are to be refused.
	scarceSeats = 2000
	// shortHold replaces holdTime where timers must fire during a run.
	shortHold = time.Second
)

// variant is how a workload uses the application.
type variant struct {
	noSearch bool // hold takes every customer for a new one
	scarce   bool // all buyers want the same few seats
	paying   bool // buyers go on to pay, and holds are short
}

// Workloads returns the workloads of the sale.
func Workloads() []*workload.Workload {
	hold := variant{}.workload("hold", "the guide's hold, of a free seat for a new customer")
	hold.Baseline = "hold-no-search"
	paid := variant{paying: true}.workload("paid",
		fmt.Sprintf("the guide's hold, payment, job and timer; a hold lasts %v, a tenth of the buyers leave, and a tenth are declined", shortHold))
	paid.GridQueues, paid.PeerQueues = []string{"payments", unitName + ".expire-timers"}, []string{"payments", "timers"}
	return []*workload.Workload{
		hold,
		variant{noSearch: true}.workload(hold.Baseline, "hold without its search for the customer"),
		variant{scarce: true}.workload("refused", "the guide's hold, where all buyers want the same 2,000 seats"),
		paid,
	}
}

func (v variant) workload(name, summary string) *workload.Workload {
	return &workload.Workload{Name: name, Summary: summary, Tables: schema, Unit: v.unit, Peer: v.peer(), Users: v.buyers}
}

func (v variant) holdTime() time.Duration {
	if v.paying {
		return shortHold
	}
	return holdTime
}

// schema returns the guide's tables. The earlier orders have a section and customers of their own.
func schema(size workload.Size) string {
	return fmt.Sprintf(`
CREATE TABLE seats (section text, number integer, price numeric(8,2) NOT NULL, PRIMARY KEY (section, number));
CREATE TABLE customers (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, email text NOT NULL UNIQUE);
CREATE TABLE orders (
  id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, customer_id bigint NOT NULL REFERENCES customers,
  section text NOT NULL, number integer NOT NULL, price numeric(8,2) NOT NULL, status text NOT NULL,
  FOREIGN KEY (section, number) REFERENCES seats, CONSTRAINT one_order_per_seat UNIQUE (section, number));
INSERT INTO seats SELECT 'stalls', n, 49.50 FROM generate_series(1, %d) n;
INSERT INTO seats SELECT 'balcony', n, 29.50 FROM generate_series(1, %d) n;
INSERT INTO customers (email) SELECT n || '@example.org' FROM generate_series(1, %[2]d) n;
INSERT INTO orders (customer_id, section, number, price, status) SELECT id, 'balcony', id, 29.50, 'paid' FROM customers;`,
		size.Of(usualSeats), size.Existing)
}

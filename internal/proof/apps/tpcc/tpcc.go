// Package tpcc is a benchmark derived from TPC-C, with its five transactions and its consistency conditions. Its results are
// no official ones, and cannot be compared with published results of TPC-C.
//
// The tables, the transactions, their mix and the conditions follow clauses 1.3, 2.4 to 2.8, 5.2.3 and 3.3.2 of TPC Benchmark C,
// revision 5.11, by the Transaction Processing Performance Council. It differs in these points:
//
//   - Terminals have no keying or think time, and their number does not depend on that of the warehouses.
//   - There are a tenth of the items, and of the customers and orders of a district, so that the tables load in seconds.
//     The initial values are computed from the keys, and are not random.
//   - An address is one column, and so are a stock row's ten texts for the districts. The history has a primary key.
//   - The items of an order are distinct, responses leave out some fields that are only displayed, and a delivery is not deferred.
package tpcc

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spacegrid/spacegrid/internal/proof/apps/peer"
	"github.com/spacegrid/spacegrid/internal/proof/apps/workload"
)

const (
	usualWarehouses = 4
	districts       = 10 // of a warehouse
	mostItems       = 10_000
	mostCustomers   = 300 // of a district, each with one initial order
	leastRows       = 30  // of items and of a district's customers
	// customersByName is how many customers of a district share a last name.
	customersByName = 3

	distInfoLength  = 24  // of a stock row's text for one district
	customerDataMax = 500 // the length of a customer's notes
	// A stock row that would fall below restockBelow gets restockBy more.
	restockBelow = 10
	restockBy    = 91
	// recentOrders is how many orders of a district the stock level looks at.
	recentOrders = 20

	unknownItem = "unknown-item" // the refusal of an order
)

// syllables make a last name from the three digits of its number.
var syllables = [...]string{"BAR", "OUGHT", "ABLE", "PRI", "PRES", "ESE", "ANTI", "CALLY", "ATION", "EING"}

// Workload returns the workload.
func Workload() *workload.Workload {
	return &workload.Workload{
		Name: "tpcc", Summary: "the mix of five transactions, derived from TPC-C and no official result; new orders are 45% of the requests",
		Tables: schema, Unit: unit, Peer: peer.Application{Schema: functions(), Declare: declarePeer}, Users: newTerminals,
	}
}

// population has the initial numbers of rows. A scale above 1 adds only warehouses.
type population struct{ warehouses, items, customers int64 }

func populationOf(size workload.Size) population {
	rows := func(most int) int64 { return int64(min(most, max(leastRows, size.Of(most)))) }
	return population{warehouses: int64(cmp.Or(size.Warehouses, size.Of(usualWarehouses))), items: rows(mostItems), customers: rows(mostCustomers)}
}

// names is the number of last names.
func (p population) names() int64 { return p.customers / customersByName }

// delivered is how many of a district's initial orders have been delivered.
func (p population) delivered() int64 { return p.customers * 7 / 10 }

// schema returns the tables. The foreign keys are added last, which is faster.
func schema(size workload.Size) string {
	p := populationOf(size)
	return fmt.Sprintf(`
CREATE TABLE warehouse (id integer PRIMARY KEY, name text NOT NULL, address text NOT NULL, tax numeric(4,4) NOT NULL, ytd numeric(14,2) NOT NULL);
CREATE TABLE district (
  w integer, id integer, name text NOT NULL, address text NOT NULL, tax numeric(4,4) NOT NULL, ytd numeric(14,2) NOT NULL,
  next_order integer NOT NULL, PRIMARY KEY (w, id));
CREATE TABLE customer (
  w integer, d integer, id integer, first text NOT NULL, last text NOT NULL, address text NOT NULL, phone text NOT NULL, since timestamptz NOT NULL,
  credit text NOT NULL, credit_limit numeric(12,2) NOT NULL, discount numeric(4,4) NOT NULL, balance numeric(12,2) NOT NULL,
  ytd_payment numeric(12,2) NOT NULL, payments integer NOT NULL, deliveries integer NOT NULL, data text NOT NULL,
  PRIMARY KEY (w, d, id)) WITH (fillfactor = 80);
CREATE TABLE history (
  id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, customer_w integer NOT NULL, customer_d integer NOT NULL, customer integer NOT NULL,
  w integer NOT NULL, d integer NOT NULL, paid timestamptz NOT NULL, amount numeric(6,2) NOT NULL, data text NOT NULL);
CREATE TABLE item (id integer PRIMARY KEY, image integer NOT NULL, name text NOT NULL, price numeric(5,2) NOT NULL, data text NOT NULL);
CREATE TABLE stock (
  w integer, item integer, quantity integer NOT NULL, dist_info text NOT NULL, ytd integer NOT NULL, orders integer NOT NULL,
  remote_orders integer NOT NULL, data text NOT NULL, PRIMARY KEY (w, item)) WITH (fillfactor = 80);
CREATE TABLE orders (
  w integer, d integer, id integer, customer integer NOT NULL, entered timestamptz NOT NULL, carrier integer, lines integer NOT NULL,
  all_local boolean NOT NULL, PRIMARY KEY (w, d, id)) WITH (fillfactor = 80);
CREATE TABLE new_order (w integer, d integer, order_id integer, PRIMARY KEY (w, d, order_id));
CREATE TABLE order_line (
  w integer, d integer, order_id integer, number integer, item integer NOT NULL, supplier integer NOT NULL, delivered timestamptz,
  quantity integer NOT NULL, amount numeric(6,2) NOT NULL, dist_info text NOT NULL, PRIMARY KEY (w, d, order_id, number)) WITH (fillfactor = 80);

INSERT INTO warehouse SELECT n, left(md5(n::text), 8), repeat(md5(n::text), 2), n * 7 %% 20 / 100.0, 10 * %[3]d * %[6]d FROM generate_series(1, %[1]d) n;
INSERT INTO district SELECT id, n, name, address, n * 3 %% 20 / 100.0, 10 * %[3]d, %[3]d + 1 FROM warehouse, generate_series(1, %[6]d) n;
INSERT INTO customer
  SELECT w, id, n, left(md5(n::text), 12), s[k / 100 + 1] || s[k / 10 %% 10 + 1] || s[k %% 10 + 1], address, lpad(n::text, 16, '0'), now(),
    CASE n %% 10 WHEN 0 THEN 'BC' ELSE 'GC' END, 50000, n %% 50 / 100.0, -10, 10, 1, 0, left(repeat(md5(n::text), 16), 300 + n %% 201)
  FROM district, generate_series(1, %[3]d) n, mod(n, %[4]d) k, string_to_array('%[7]s', ' ') s;
INSERT INTO history (customer_w, customer_d, customer, w, d, paid, amount, data) SELECT w, d, id, w, d, since, 10, first FROM customer;
INSERT INTO item SELECT n, n %% 1000, left(md5(n::text), 19), 1 + n * 37 %% 9901 / 100.0, md5(n::text) || CASE n %% 10 WHEN 0 THEN 'ORIGINAL' ELSE '' END
  FROM generate_series(1, %[2]d) n;
INSERT INTO stock SELECT w.id, i.id, 10 + i.id * 13 %% 91, left(repeat(md5(i.name), 8), 240), 0, 0, 0, i.data FROM warehouse w, item i;
INSERT INTO orders SELECT w, d, id, %[3]d + 1 - id, since, CASE WHEN id <= %[5]d THEN 1 + id %% 10 END, 5 + id %% 11, true FROM customer;
INSERT INTO new_order SELECT w, d, id FROM orders WHERE carrier IS NULL;
INSERT INTO order_line
  SELECT w, d, id, n, 1 + (d * 7919 + id * 131 + n * 17) %% %[2]d, w, CASE WHEN carrier > 0 THEN entered END, 5,
    CASE WHEN carrier > 0 THEN 0 ELSE id * n + 0.01 END, left(md5(n::text), 24)
  FROM orders, generate_series(1, lines) n;

CREATE INDEX ON customer (w, d, last);
CREATE INDEX ON orders (w, d, customer, id);
ALTER TABLE district ADD FOREIGN KEY (w) REFERENCES warehouse;
ALTER TABLE customer ADD FOREIGN KEY (w, d) REFERENCES district;
ALTER TABLE history ADD FOREIGN KEY (customer_w, customer_d, customer) REFERENCES customer, ADD FOREIGN KEY (w, d) REFERENCES district;
ALTER TABLE stock ADD FOREIGN KEY (w) REFERENCES warehouse, ADD FOREIGN KEY (item) REFERENCES item;
ALTER TABLE orders ADD FOREIGN KEY (w, d, customer) REFERENCES customer;
ALTER TABLE new_order ADD FOREIGN KEY (w, d, order_id) REFERENCES orders;
ALTER TABLE order_line ADD FOREIGN KEY (w, d, order_id) REFERENCES orders, ADD FOREIGN KEY (supplier, item) REFERENCES stock;`,
		p.warehouses, p.items, p.customers, p.names(), p.delivered(), districts, strings.Join(syllables[:], " "))
}

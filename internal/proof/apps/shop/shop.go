// Package shop is a shop with one hot stock row, as a benchmark. Every order has three lines: the item on offer, which all
// customers want, and two others. A customer may have two orders, which a search of the orders decides.
package shop

import (
	"fmt"

	"github.com/spacegrid/spacegrid/internal/proof/apps/peer"
	"github.com/spacegrid/spacegrid/internal/proof/apps/workload"
)

const (
	usualItems   = 10_000
	linesInOrder = 3
	// offeredItem is in every order.
	offeredItem = 1
	// initialStock lasts for any run.
	initialStock = 1_000_000_000
	// orderLimit is how many orders a customer may have. A further one gets the refusal overLimit.
	orderLimit = 2
	overLimit  = "over-limit"
)

// Workload returns the shop's workload.
func Workload() *workload.Workload {
	return &workload.Workload{
		Name: "shop", Summary: "an order of three items, one of which all want, with a limit of two orders for each customer",
		Tables: schema, Unit: unit, Peer: peer.Application{Schema: peerSchema, Declare: declarePeer}, Users: newCustomers,
	}
}

func itemCount(size workload.Size) int { return max(linesInOrder, size.Of(usualItems)) }

// schema returns the tables. The earlier orders have customers of their own, and the stock is what they have left.
func schema(size workload.Size) string {
	return fmt.Sprintf(`
CREATE TABLE items (id integer PRIMARY KEY, price numeric(8,2) NOT NULL);
CREATE TABLE stock (item_id integer PRIMARY KEY REFERENCES items, remaining bigint NOT NULL CHECK (remaining >= 0)) WITH (fillfactor = 50);
CREATE TABLE orders (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, customer text NOT NULL, total numeric(10,2) NOT NULL);
CREATE INDEX ON orders (customer);
CREATE TABLE order_lines (
  order_id bigint REFERENCES orders, line_no integer, item_id integer NOT NULL REFERENCES items, price numeric(8,2) NOT NULL,
  PRIMARY KEY (order_id, line_no));
INSERT INTO items SELECT n, n %% 100 + 0.99 FROM generate_series(1, %d) n;
INSERT INTO stock SELECT id, %d FROM items;
INSERT INTO orders (customer, total) SELECT n || '@example.org', 8.97 FROM generate_series(1, %d) n;
INSERT INTO order_lines SELECT o.id, i.id AS line_no, i.id, price FROM orders o, items i WHERE i.id <= %d;`,
		itemCount(size), initialStock, size.Existing, linesInOrder)
}

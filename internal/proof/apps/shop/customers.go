package shop

import (
	"math/rand/v2"
	"net/http"
	"sync/atomic"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/proof/apps/workload"
)

// Every eagerEvery-th request comes from an eager customer, who makes eagerRequests of them at about the same time. All
// other requests have a new customer. So a twentieth is refused, however long the run is.
const (
	eagerEvery    = 10
	eagerRequests = 2 * orderLimit
)

// customers are the users of a run.
type customers struct {
	size     workload.Size
	last     atomic.Int64 // the number of the last request
	sessions []*customerSession
}

func newCustomers(size workload.Size) workload.Users { return &customers{size: size} }

// purchase is one request, and the id of its order.
type purchase struct {
	customer, order int64
	items           [linesInOrder]int64
}

type customerSession struct {
	*customers
	rand    *rand.Rand
	current purchase
	placed  []purchase
	refused []int64 // customers
}

func (c *customers) Session(seed uint64) workload.Session {
	s := &customerSession{customers: c, rand: rand.New(rand.NewPCG(seed, 1))}
	c.sessions = append(c.sessions, s)
	return s
}

func (s *customerSession) Next(r *workload.Request) error {
	n := s.last.Add(1)
	if n%eagerEvery == 0 {
		n -= n % (eagerEvery * eagerRequests)
	}
	other := func() int64 { return offeredItem + 1 + s.rand.Int64N(int64(itemCount(s.size)-1)) }
	p := purchase{customer: workload.Scatter(n), items: [linesInOrder]int64{offeredItem, other(), other()}}
	s.current = p
	r.Target.Add("/orders")
	r.User.Int(p.customer).Add("@example.com")
	r.Body.Add(`{"offer":`).Int(p.items[0]).Add(`,"others":[`).Int(p.items[1]).Add(",").Int(p.items[2]).Add("]}")
	return nil
}

func (s *customerSession) Answered(status int, body []byte) bool {
	if status != http.StatusOK {
		s.refused = append(s.refused, s.current.customer)
		return status == http.StatusUnprocessableEntity
	}
	s.current.order = workload.Field(body, "id")
	s.placed = append(s.placed, s.current)
	return s.current.order > 0
}

func (c *customers) Conditions() []workload.Condition {
	var orders, buyers, lineOrders, lineNumbers, lineItems, refused []int64
	for _, s := range c.sessions {
		refused = append(refused, s.refused...)
		for _, p := range s.placed {
			orders, buyers = append(orders, p.order), append(buyers, p.customer)
			for i, item := range p.items {
				lineOrders, lineNumbers, lineItems = append(lineOrders, p.order), append(lineNumbers, int64(i+1)), append(lineItems, item)
			}
		}
	}
	args := pgx.NamedArgs{
		"orders": orders, "buyers": buyers, "line_orders": lineOrders, "line_numbers": lineNumbers, "line_items": lineItems,
		"refused": refused, "existing": c.size.Existing, "limit": orderLimit, "stock": initialStock,
	}
	return []workload.Condition{
		{Says: "no customer exceeds the limit", Args: args, Violations: "SELECT customer, count(*) FROM orders GROUP BY 1 HAVING count(*) > @limit"},
		workload.Equal("the orders are those that were acknowledged", "SELECT id, customer FROM orders",
			`SELECT id, buyer || '@example.com' FROM unnest(@orders::bigint[], @buyers::bigint[]) AS o (id, buyer)
			UNION ALL SELECT n, n || '@example.org' FROM generate_series(1, @existing::bigint) n`, args),
		workload.Equal("the lines have the items that were ordered, at their prices",
			"SELECT order_id, line_no, item_id, price FROM order_lines WHERE order_id > @existing::bigint",
			`SELECT order_id, n, id, price FROM unnest(@line_orders::bigint[], @line_numbers::bigint[], @line_items::bigint[]) AS l (order_id, n, id)
				JOIN items USING (id)`, args),
		workload.Equal("an order's total is the sum of its lines", "SELECT id, total FROM orders", "SELECT order_id, sum(price) FROM order_lines GROUP BY 1", nil),
		workload.Equal("the stock has fallen by what was ordered",
			"SELECT item_id, @stock::bigint - remaining FROM stock WHERE remaining <> @stock::bigint", "SELECT id, count(*) FROM unnest(@line_items::bigint[]) id GROUP BY 1", args),
		{
			Says: "every customer who was refused has reached the limit", Args: args,
			Violations: "SELECT unnest(@refused::bigint[]) || '@example.com' EXCEPT SELECT customer FROM orders GROUP BY 1 HAVING count(*) = @limit",
		},
	}
}

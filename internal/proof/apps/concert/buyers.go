package concert

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync/atomic"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/proof/apps/workload"
)

// Of every buyersCycle buyers with a hold, one leaves without paying, and the card of one is declined.
const (
	buyersCycle   = 10
	leavingBuyer  = 0
	declinedBuyer = 1
)

// buyers are the users of a run. Each is a new customer, and has a number.
type buyers struct {
	variant
	size     workload.Size
	last     atomic.Int64
	sessions []*buyerSession
}

func (v variant) buyers(size workload.Size) workload.Users { return &buyers{variant: v, size: size} }

// purchase is one buyer's request, and what has come of it.
type purchase struct {
	buyer, seat, order int64
	paid               bool
}

type buyerSession struct {
	*buyers
	rand    *rand.Rand
	current purchase
	pays    bool // the next request is the payment for the last of held
	held    []purchase
	refused []int64 // seats
}

func (b *buyers) Session(seed uint64) workload.Session {
	s := &buyerSession{buyers: b, rand: rand.New(rand.NewPCG(seed, 1))}
	b.sessions = append(b.sessions, s)
	return s
}

func (s *buyerSession) Next(r *workload.Request) error {
	p := &s.current
	if s.pays {
		token := "visa"
		if p.buyer%buyersCycle == declinedBuyer {
			token = "declined"
		}
		r.Target.Add("/payments")
		r.Body.Add(`{"order":`).Int(p.order).Add(`,"token":"`).Add(token).Add(`"}`)
	} else {
		n, seats := s.last.Add(1), int64(s.size.Of(usualSeats))
		*p = purchase{buyer: n, seat: n}
		if s.scarce {
			p.seat = 1 + s.rand.Int64N(min(seats, scarceSeats))
		} else if n > seats {
			return fmt.Errorf("concert: all %d seats are sold (give a larger scale or a shorter duration)", seats)
		}
		r.Target.Add("/holds")
		r.Body.Add(`{"section":"stalls","number":`).Int(p.seat).Add("}")
	}
	r.User.Int(workload.Scatter(p.buyer)).Add("@example.com")
	return nil
}

func (s *buyerSession) Answered(status int, body []byte) bool {
	p := &s.current
	switch {
	case s.pays:
		s.pays = false
		s.held[len(s.held)-1].paid = status == http.StatusOK && p.buyer%buyersCycle != declinedBuyer
		return status == http.StatusOK || status == http.StatusNotFound // the hold may have ended
	case status == http.StatusOK:
		p.order = workload.Field(body, "id")
		s.held, s.pays = append(s.held, *p), s.paying && p.buyer%buyersCycle != leavingBuyer
		return p.order > 0
	default:
		s.refused = append(s.refused, p.seat)
		return s.scarce && status == http.StatusConflict
	}
}

func (b *buyers) Conditions() []workload.Condition {
	var customers, orders, seats, holders, refused []int64
	for _, s := range b.sessions {
		refused = append(refused, s.refused...)
		for _, p := range s.held {
			customers = append(customers, workload.Scatter(p.buyer))
			if p.paid || !b.paying {
				orders, seats, holders = append(orders, p.order), append(seats, p.seat), append(holders, workload.Scatter(p.buyer))
			}
		}
	}
	args := pgx.NamedArgs{
		"customers": customers, "orders": orders, "seats": seats, "holders": holders, "refused": refused, "existing": b.size.Existing, "status": "held",
	}
	if b.paying {
		args["status"] = "paid"
	}
	return []workload.Condition{
		workload.Equal("the orders are those that were acknowledged and have not ended",
			"SELECT o.id, section, number::bigint, email, price, status FROM orders o JOIN customers c ON c.id = customer_id",
			`SELECT id, 'stalls', seat, holder || '@example.com', 49.50, @status::text
				FROM unnest(@orders::bigint[], @seats::bigint[], @holders::bigint[]) AS o (id, seat, holder)
			UNION ALL SELECT n, 'balcony', n, n || '@example.org', 29.50, 'paid' FROM generate_series(1, @existing::bigint) n`, args),
		workload.Equal("the customers are the buyers who got a hold", "SELECT email FROM customers",
			`SELECT n || '@example.com' FROM unnest(@customers::bigint[]) n
			UNION ALL SELECT n || '@example.org' FROM generate_series(1, @existing::bigint) n`, args),
		{
			Says: "every seat that was refused has an order", Args: args,
			Violations: "SELECT unnest(@refused::bigint[]) EXCEPT SELECT number FROM orders WHERE section = 'stalls'",
		},
	}
}

// Shop is an application with tables, constraints, timers and a waiting room. make-application builds it with a
// release, and the test with this version, so it may use only the API of 0.7.0.
package main

import (
	"context"
	"net/http"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/member"
	"github.com/spacegrid/spacegrid/processingunit"
)

type show struct {
	Name  string `grid:"name,key"`
	Cents int64  `grid:"cents"`
}

type customer struct {
	Name  string `grid:"name,key"`
	Email string `grid:"email"`
}

type order struct {
	ID       int64  `grid:"id,key,auto"`
	Customer string `grid:"customer"`
	Seats    int64  `grid:"seats"`
	Cents    int64  `grid:"cents"`
	State    string `grid:"state"`
}

// coupon is in a space without a table, so its constraint comes from the tag.
type coupon struct {
	Code   string `grid:"code,key"`
	Holder string `grid:"holder,unique"`
}

// holdRequest asks for an order that expires unless it is paid.
type holdRequest struct {
	Customer string `grid:"customer,key"`
	Seats    int64  `grid:"seats"`
	Minutes  int    `grid:"minutes"`
}

type orderRequest struct {
	Order  int64  `grid:"order,key"`
	Ticket string `grid:"ticket"`
}

var (
	signUp = processingunit.Method[customer, customer]{Unit: "shop", Name: "sign-up"}
	grant  = processingunit.Method[coupon, coupon]{Unit: "shop", Name: "grant"}
	hold   = processingunit.Method[holdRequest, order]{Unit: "shop", Name: "hold"}
	expire = processingunit.Method[orderRequest, order]{Unit: "shop", Name: "expire"}
	pay    = processingunit.Method[orderRequest, order]{Unit: "shop", Name: "pay"}
)

func main() {
	u := processingunit.New("shop")
	shows := processingunit.Table[show](u, "shows", processingunit.DatabaseOwns)
	customers := processingunit.Table[customer](u, "customers", processingunit.GridOwns)
	orders := processingunit.Table[order](u, "orders", processingunit.GridOwns)
	coupons := processingunit.Space[coupon](u, "coupons")
	expiry := processingunit.Timer(u, expire)
	sale := processingunit.WaitingRoom(u, "sale", processingunit.RoomOptions{})

	signUp.Handle(u, func(_ context.Context, tx *grid.Tx, c customer) (customer, error) {
		return c, customers.In(tx).Write(c)
	})
	grant.Handle(u, func(_ context.Context, tx *grid.Tx, c coupon) (coupon, error) {
		return c, coupons.In(tx).Write(c)
	})
	hold.Handle(u, func(_ context.Context, tx *grid.Tx, r holdRequest) (order, error) {
		gala, err := shows.In(tx).Read("gala")
		if err != nil {
			return order{}, err
		}
		o := order{Customer: r.Customer, Seats: r.Seats, Cents: r.Seats * gala.Cents, State: "held"}
		if err := orders.In(tx).Insert(&o); err != nil {
			return order{}, err
		}
		return o, expiry.Set(tx, o.ID, u.Grid().Wall().Add(time.Duration(r.Minutes)*time.Minute), orderRequest{Order: o.ID})
	})
	expire.Handle(u, func(_ context.Context, tx *grid.Tx, r orderRequest) (order, error) {
		return orders.In(tx).Change(r.Order, grid.Set("state", "expired"))
	})
	pay.Handle(u, func(_ context.Context, tx *grid.Tx, r orderRequest) (order, error) {
		if err := sale.Spend(tx, r.Ticket); err != nil {
			return order{}, err
		}
		held, err := expiry.Cancel(tx, r.Order)
		if err != nil {
			return order{}, err
		}
		if !held {
			return order{}, processingunit.Refusal("not-held")
		}
		return orders.In(tx).Change(r.Order, grid.Set("state", "paid"))
	})
	pay.Route(u, "POST /pay", func(r *http.Request, o *orderRequest) (user string, err error) {
		o.Ticket = sale.Ticket(r)
		return "", nil
	})
	member.Main(u)
}

package tpcc

import (
	"bytes"
	"math/rand/v2"
	"net/http"
	"slices"

	"github.com/spacegrid/spacegrid/internal/proof/apps/workload"
)

// The shares of requests, in percent. Stock levels have the rest.
const (
	orderShare    = 45
	paymentShare  = 43
	statusShare   = 4
	deliveryShare = 4
)

// The shares of cases, in percent.
const (
	unknownItemShare    = 1  // of orders
	remoteLineShare     = 1  // of lines
	remoteCustomerShare = 15 // of payments
	byNameShare         = 60 // of payments and status requests
)

// The masks of the non-uniform draws are an eighth of TPC-C's, in line with the smaller tables.
const (
	itemMask     = 1023
	customerMask = 127
	nameMask     = 31
)

// terminals are the users of a run.
type terminals struct {
	population
	all []*terminal
}

func newTerminals(size workload.Size) workload.Users {
	return &terminals{population: populationOf(size)}
}

// placedOrder and madePayment are what was acknowledged.
type (
	placedOrder struct{ w, d, id, customer, lines, quantity int64 }
	madePayment struct{ w, d, home, homeDistrict, customer, cents int64 }
)

// terminal belongs to one warehouse, and asks for the stock level of one district.
type terminal struct {
	population
	w, d int64
	rand *rand.Rand
	// answered takes the response to the last request.
	answered func(t *terminal, status int, body []byte) bool

	order   placedOrder
	wanted  []int64 // the items of order
	payment madePayment

	orders    []placedOrder
	payments  []madePayment
	delivered int64
}

func (ts *terminals) Session(seed uint64) workload.Session {
	n := int64(len(ts.all))
	t := &terminal{population: ts.population, w: 1 + n%ts.warehouses, d: 1 + n/ts.warehouses%districts, rand: rand.New(rand.NewPCG(seed, 1))}
	ts.all = append(ts.all, t)
	return t
}

func (t *terminal) Next(r *workload.Request) error {
	r.User.Add("clerk")
	switch draw := t.between(1, 100); {
	case draw <= orderShare:
		t.askOrder(r)
	case draw <= orderShare+paymentShare:
		t.askPayment(r)
	case draw <= orderShare+paymentShare+statusShare:
		t.askStatus(r)
	case draw <= orderShare+paymentShare+statusShare+deliveryShare:
		r.Target.Add("/deliveries")
		r.Body.Add(`{"warehouse":`).Int(t.w).Add(`,"carrier":`).Int(t.between(1, 10)).Add("}")
		t.answered = (*terminal).deliveryAnswered
	default:
		r.Target.Add("/stock-level?warehouse=").Int(t.w).Add("&district=").Int(t.d).Add("&threshold=").Int(t.between(10, 20))
		t.answered = func(_ *terminal, status int, body []byte) bool {
			return status == http.StatusOK && bytes.Contains(body, []byte(`"low"`))
		}
	}
	return nil
}

func (t *terminal) Answered(status int, body []byte) bool { return t.answered(t, status, body) }

func (t *terminal) askOrder(r *workload.Request) {
	o := &t.order
	*o = placedOrder{w: t.w, d: t.between(1, districts), customer: t.skewed(customerMask, t.customers), lines: t.between(5, 15)}
	for t.wanted = t.wanted[:0]; int64(len(t.wanted)) < o.lines; {
		if id := t.skewed(itemMask, t.items); !slices.Contains(t.wanted, id) {
			t.wanted = append(t.wanted, id)
		}
	}
	t.answered = (*terminal).orderAnswered
	if t.chance(unknownItemShare) {
		t.wanted[o.lines-1] = t.items + 1
		t.answered = func(_ *terminal, status int, _ []byte) bool { return status == http.StatusUnprocessableEntity }
	}
	r.Target.Add("/orders")
	r.Body.Add(`{"warehouse":`).Int(o.w).Add(`,"district":`).Int(o.d).Add(`,"customer":`).Int(o.customer).Add(`,"lines":`)
	separator := "["
	for _, id := range t.wanted {
		quantity := t.between(1, 10)
		r.Body.Add(separator).Add(`{"item":`).Int(id).Add(`,"supplier":`).Int(t.warehouse(remoteLineShare)).Add(`,"quantity":`).Int(quantity).Add("}")
		o.quantity, separator = o.quantity+quantity, ","
	}
	r.Body.Add("]}")
}

func (t *terminal) orderAnswered(status int, body []byte) bool {
	t.order.id = workload.Field(body, "order")
	t.orders = append(t.orders, t.order)
	return status == http.StatusOK
}

func (t *terminal) askPayment(r *workload.Request) {
	p := &t.payment
	*p = madePayment{w: t.w, d: t.between(1, districts), home: t.warehouse(remoteCustomerShare), cents: t.between(100, 500_000)}
	if p.homeDistrict = p.d; p.home != p.w {
		p.homeDistrict = t.between(1, districts)
	}
	r.Target.Add("/payments")
	r.Body.Add(`{"warehouse":`).Int(p.w).Add(`,"district":`).Int(p.d).Add(`,"home":`).Int(p.home).Add(`,"home_district":`).Int(p.homeDistrict)
	r.Body.Add(`,"amount":"`).Int(p.cents / 100).Add(".").Int(p.cents / 10 % 10).Int(p.cents % 10)
	if t.chance(byNameShare) {
		t.addName(r.Body.Add(`","last":"`)).Add(`"}`)
	} else {
		r.Body.Add(`","customer":`).Int(t.skewed(customerMask, t.customers)).Add("}")
	}
	t.answered = (*terminal).paymentAnswered
}

func (t *terminal) paymentAnswered(status int, body []byte) bool {
	t.payment.customer = workload.Field(body, "customer")
	t.payments = append(t.payments, t.payment)
	return status == http.StatusOK
}

func (t *terminal) askStatus(r *workload.Request) {
	r.Target.Add("/order-status?warehouse=").Int(t.w).Add("&district=").Int(t.between(1, districts))
	if t.chance(byNameShare) {
		t.addName(r.Target.Add("&last="))
	} else {
		r.Target.Add("&customer=").Int(t.skewed(customerMask, t.customers))
	}
	t.answered = func(_ *terminal, status int, body []byte) bool {
		return status == http.StatusOK && workload.Field(body, "order") > 0 && workload.Field(body, "item") > 0
	}
}

func (t *terminal) deliveryAnswered(status int, body []byte) bool {
	t.delivered += workload.Field(body, "delivered")
	return status == http.StatusOK
}

func (t *terminal) addName(to *workload.Text) *workload.Text {
	n := t.skewed(nameMask, t.names()) - 1
	return to.Add(syllables[n/100]).Add(syllables[n/10%10]).Add(syllables[n%10])
}

// warehouse returns another warehouse than the terminal's in some percent of the cases, if there is one.
func (t *terminal) warehouse(remoteShare int64) int64 {
	if t.warehouses == 1 || !t.chance(remoteShare) {
		return t.w
	}
	return 1 + (t.w-1+t.between(1, t.warehouses-1))%t.warehouses
}

func (t *terminal) between(least, most int64) int64 { return least + t.rand.Int64N(most-least+1) }
func (t *terminal) chance(percent int64) bool       { return t.between(1, 100) <= percent }

// skewed is the function NURand of clause 2.1.6, from 1 to most, with its constant at 0.
func (t *terminal) skewed(mask, most int64) int64 {
	return 1 + (t.between(0, mask)|t.between(1, most))%most
}

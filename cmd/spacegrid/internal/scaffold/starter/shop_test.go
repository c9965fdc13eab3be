package main

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// An order is placed once, and is shipped although its member dies. gridtest runs three real members in the test,
// on a simulated network and clock.
func TestAnOrderIsShipped(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(newUnit)
		ctx, g := t.Context(), c.Dial()
		orders, err := grid.OpenSpace[Order](ctx, g, "orders")
		if err != nil {
			t.Fatal(err)
		}
		tea := Purchase{ID: "o1", SKU: "tea", Count: 2}
		c.Await("the order is placed", func() bool { // the view of its member may lack the products for a moment
			o, err := placeOrder.Call(ctx, g, tea)
			return err == nil && o.Total.StringFixed(2) == "9.90"
		})

		c.Kill(c.Leader(tea.ID))
		if _, err := placeOrder.Call(ctx, g, tea); !errors.Is(err, errDuplicate) {
			t.Errorf("the same order again: %v", err)
		}
		c.Await("the order is shipped", func() bool {
			o, err := orders.Read(ctx, tea.ID)
			return err == nil && o.Status == "shipped"
		})
	})
}

// An order that the carrier refuses is cancelled.
func TestAHeavyOrderIsCancelled(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(newUnit)
		ctx, g := t.Context(), c.Dial()
		orders, err := grid.OpenSpace[Order](ctx, g, "orders")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := placeOrder.Call(ctx, g, Purchase{ID: "o1", SKU: "mug", Count: maxParcel + 1}); err != nil {
			t.Fatal(err)
		}
		c.Await("the order is cancelled", func() bool {
			o, err := orders.Read(ctx, "o1")
			return err == nil && o.Status == "cancelled"
		})
	})
}

// The unique index lets only one order have a coupon. Without a database, the tags of Order declare it.
func TestACouponIsUsedOnce(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(newUnit)
		ctx, g := t.Context(), c.Dial()
		if o, err := placeOrder.Call(ctx, g, Purchase{ID: "o1", SKU: "mug", Count: 1, Coupon: new("spring")}); err != nil || o.Total.StringFixed(2) != "11.25" {
			t.Fatalf("the first order is %+v: %v", o, err)
		}
		if _, err := placeOrder.Call(ctx, g, Purchase{ID: "o2", SKU: "tea", Count: 1, Coupon: new("spring")}); !errors.Is(err, grid.ErrDuplicate) {
			t.Errorf("the same coupon again: %v", err)
		}
	})
}

// The page lists the products, and each turn in the waiting room buys once.
func TestThePage(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		var u *processingunit.Unit
		c.Deploy(func() *processingunit.Unit {
			u = newUnit()
			return u
		})
		page := httptest.NewRecorder()
		u.ServeHTTP(page, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody))
		if !strings.Contains(page.Body.String(), "Green tea, 4.95") {
			t.Fatalf("the page is %d %s", page.Code, page.Body)
		}
		ticket := page.Header().Get("Spacegrid-Ticket")
		for _, order := range []struct{ ticket, body, want string }{
			{ticket, `{"id":"o1","sku":"cake","count":1}`, `"refusal":"no-product"`},
			{ticket, `{"id":"o1","sku":"tea","count":1}`, `"total":"4.95"`},
			{ticket, `{"id":"o2","sku":"tea","count":2,"ticket":""}`, `"refusal":"ticket-spent"`},
			{"new", `{"id":"o2","sku":"mug","count":3}`, `"total":"37.5"`},
		} {
			w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/orders", strings.NewReader(order.body))
			r.Header.Set("Spacegrid-Ticket", order.ticket)
			if u.ServeHTTP(w, r); !strings.Contains(w.Body.String(), order.want) {
				t.Errorf("%s: %d %s", order.body, w.Code, w.Body)
			}
		}
	})
}

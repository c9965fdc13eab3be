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

// The page lists the products, and its buttons place orders.
func TestThePage(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		var u *processingunit.Unit
		c.Deploy(func() *processingunit.Unit {
			u = newUnit()
			return u
		})
		for _, want := range []struct {
			method, path, text string
			status             int
		}{
			{http.MethodGet, "/", "Green tea, 4.95", http.StatusOK},
			{http.MethodPost, "/orders?sku=tea", "", http.StatusNoContent},
			{http.MethodPost, "/orders?sku=cake", "no-product", http.StatusUnprocessableEntity},
		} {
			w := httptest.NewRecorder()
			u.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), want.method, want.path, http.NoBody))
			if w.Code != want.status || !strings.Contains(w.Body.String(), want.text) {
				t.Errorf("%s %s: %d %s", want.method, want.path, w.Code, w.Body)
			}
		}
	})
}

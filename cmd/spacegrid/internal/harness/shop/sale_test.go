//go:build proof && linux

package shop

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/examples/shop/webshop"
)

// saleByMethod is 3 → 12 → 3 under a rising load of one method, without a failed call.
func saleByMethod(t *testing.T, base setup) {
	s := newStage(t, saleSetup(base.program))
	d := &demo{rig: s.rig, screen: newScreen(t.Output(), saleInstances)}
	r, err := d.sale(t.Context())
	must(t, err)
	figure(t, "sales", r.Receipts)
	figure(t, "sales_on_workers", r.OnWorkers)
	if !r.OK || r.Instances != [3]int{members, saleInstances, members} {
		t.Errorf("the sale ends with %+v", r)
	}
	wantNoFailure(t, "in the sale", d.load.ended())
}

// hotItem has 32 callers buy one item. On different items they would need 11 instances. Here they start no worker,
// and unit status says why.
func hotItem(t *testing.T, base setup) {
	const callers, takes = 32, 20 * time.Millisecond
	s := newStage(t, saleSetup(base.program))
	calling, cancel := context.WithCancel(t.Context())
	l := &load{cancel: cancel}
	defer l.stop()
	for caller := range callers {
		l.running.Go(func() {
			for n := 0; calling.Err() == nil; n++ {
				l.call(t.Context(), call{Visit: webshop.Visit{Buyer: fmt.Sprint("buyer-", caller, "-", n)}, due: time.Now()},
					func(ctx context.Context, v webshop.Visit) (webshop.Page, error) {
						return sell.Call(ctx, s.visitors, purchase{Item: v.Item, Buyer: v.Buyer, Takes: takes})
					})
			}
		})
	}
	time.Sleep(10 * time.Second) // three windows of the load signal
	status, err := s.command(t.Context(), "unit", "status", unitName).Output()
	must(t, err)
	if !strings.Contains(string(status), "hot-key: ") {
		t.Errorf("unit status does not name the hot key:\n%s", status)
	}
	figure(t, "hot_sales", s.finish(l).Receipts)
	wantNoFailure(t, "for the hot item", l.ended())
	if n, _ := s.highest(); n != members {
		t.Errorf("the hot item has had %d instances", n)
	}
}

//go:build proof

package oscar

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/member"
	"github.com/spacegrid/spacegrid/processingunit"
)

const (
	// unitName is also the argument with which the test's program is a member or a worker.
	unitName = "sale"
	// providerVariable has the address of the payment provider.
	providerVariable = "OSCAR_PROVIDER"

	stockTable, orderTable, lineTable = "partner_stockrecord", "order_order", "order_line"
	paymentSpace, undoneSpace         = "payments", "undone"
)

// The statuses of an order. Oscar's own orders stay at checkout.
const (
	held      = "Held"
	paying    = "Paying"
	paid      = "Paid"
	cancelled = "Cancelled"
	checkout  = "Checkout"
)

type stock struct {
	ID        int64           `grid:"id,key"`
	Partner   int64           `grid:"partner_id"`
	Product   int64           `grid:"product_id"`
	SKU       string          `grid:"partner_sku"`
	Currency  string          `grid:"price_currency"`
	Price     decimal.Decimal `grid:"price"`
	InStock   int32           `grid:"num_in_stock"`
	Allocated int32           `grid:"num_allocated"`
	Created   time.Time       `grid:"date_created"`
	Updated   time.Time       `grid:"date_updated"`
}

// order and line have the columns that the sale sets, and those that have no default in the database.
type order struct {
	ID             int64           `grid:"id,key,auto"`
	Number         string          `grid:"number"`
	Status         string          `grid:"status"`
	Currency       string          `grid:"currency"`
	Gross          decimal.Decimal `grid:"total_incl_tax"`
	Net            decimal.Decimal `grid:"total_excl_tax"`
	ShippingGross  decimal.Decimal `grid:"shipping_incl_tax"`
	ShippingNet    decimal.Decimal `grid:"shipping_excl_tax"`
	ShippingMethod string          `grid:"shipping_method"`
	ShippingCode   string          `grid:"shipping_code"`
	Email          string          `grid:"guest_email"`
	Placed         time.Time       `grid:"date_placed"`
	Tracked        bool            `grid:"analytics_tracked"`
}

type line struct {
	ID          int64           `grid:"id,key,auto"`
	Order       int64           `grid:"order_id"`
	Stock       int64           `grid:"stockrecord_id"`
	Partner     int64           `grid:"partner_id"`
	Product     int64           `grid:"product_id"`
	PartnerName string          `grid:"partner_name"`
	SKU         string          `grid:"partner_sku"`
	Reference   string          `grid:"partner_line_reference"`
	Notes       string          `grid:"partner_line_notes"`
	Title       string          `grid:"title"`
	Status      string          `grid:"status"`
	Quantity    int32           `grid:"quantity"`
	Allocated   int32           `grid:"num_allocated"`
	Cancelled   bool            `grid:"allocation_cancelled"`
	Gross       decimal.Decimal `grid:"line_price_incl_tax"`
	Net         decimal.Decimal `grid:"line_price_excl_tax"`
	ListGross   decimal.Decimal `grid:"line_price_before_discounts_incl_tax"`
	ListNet     decimal.Decimal `grid:"line_price_before_discounts_excl_tax"`
}

// purchase is the request of every method. A hold returns it with the order's id.
type purchase struct {
	Item   int64  `grid:"item,routing"`
	Number string `grid:"number"`
	Order  int64  `grid:"order"`
}

type payment struct {
	Order  int64  `grid:"order,key"`
	Number string `grid:"number"`
}

// undoing records a rejected transaction.
type undoing struct {
	ID     string `grid:"id,key"`
	Method string `grid:"method"`
	Number string `grid:"number"`
	Reason string `grid:"reason"`
}

var (
	hold    = processingunit.Method[purchase, purchase]{Unit: unitName, Name: "hold"}
	pay     = processingunit.Method[purchase, purchase]{Unit: unitName, Name: "pay"}
	release = processingunit.Method[purchase, purchase]{Unit: unitName, Name: "release"}
)

// sale uses only the public API.
type sale struct {
	stock    *grid.Space[stock]
	orders   *grid.Space[order]
	lines    *grid.Space[line]
	payments *grid.Space[payment]
	undone   *grid.Space[undoing]
}

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == unitName {
		os.Args = slices.Delete(os.Args, 1, 2)
		member.Main(newSale())
		return
	}
	m.Run()
}

func newSale() *processingunit.Unit {
	u := processingunit.NewWith(unitName, processingunit.Config{MethodsOnWorkers: true})
	newRows := processingunit.TableOptions{NewRowsOnly: true, KeepFor: 24 * time.Hour}
	s := &sale{
		stock: processingunit.TableWith[stock](u, stockTable, processingunit.Shared, processingunit.TableOptions{
			Counters: []string{"num_allocated"},
			Bounds:   []string{"num_allocated <= num_in_stock"},
		}),
		orders:   processingunit.TableWith[order](u, orderTable, processingunit.Shared, newRows),
		lines:    processingunit.TableWith[line](u, lineTable, processingunit.GridOwns, newRows),
		payments: processingunit.Space[payment](u, paymentSpace),
		undone:   processingunit.Space[undoing](u, undoneSpace),
	}
	hold.Handle(u, s.hold)
	pay.Handle(u, s.pay)
	release.Handle(u, s.release)
	processingunit.Claim(u, s.payments, s.collect, processingunit.WorkOptions{})
	processingunit.OnRejected(u, stockTable, s.recordRejection, processingunit.WorkOptions{})
	processingunit.OnRejected(u, orderTable, s.recordRejection, processingunit.WorkOptions{})
	return u
}

func (s *sale) hold(_ context.Context, tx *grid.Tx, p purchase) (purchase, error) {
	item, err := s.stock.In(tx).Change(p.Item, grid.Add("num_allocated", 1))
	if err != nil {
		return p, err
	}
	o := order{Number: p.Number, Status: held, Currency: item.Currency, Gross: item.Price, Net: item.Price, Placed: time.Now()}
	if err := s.orders.In(tx).Insert(&o); err != nil {
		return p, err
	}
	p.Order = o.ID
	return p, s.lines.In(tx).Insert(&line{
		Order: o.ID, Stock: item.ID, Partner: item.Partner, Product: item.Product, SKU: item.SKU, Quantity: 1, Allocated: 1,
		Gross: item.Price, Net: item.Price, ListGross: item.Price, ListNet: item.Price,
	})
}

func (s *sale) pay(_ context.Context, tx *grid.Tx, p purchase) (purchase, error) {
	if _, err := s.orders.In(tx).Change(p.Order, grid.If("status = ?", held), grid.Set("status", paying)); err != nil {
		return p, err
	}
	return p, s.payments.In(tx).WriteAfterStored(payment{Order: p.Order, Number: p.Number})
}

func (s *sale) release(_ context.Context, tx *grid.Tx, p purchase) (purchase, error) {
	if _, err := s.orders.In(tx).Change(p.Order, grid.If("status = ?", held), grid.Set("status", cancelled)); err != nil {
		return p, err
	}
	_, err := s.stock.In(tx).Change(p.Item, grid.Add("num_allocated", -1))
	return p, err
}

// collect charges without reading the order first, so that the provider sees every job that runs.
func (s *sale) collect(ctx context.Context, job *processingunit.Job[payment]) error {
	query := url.Values{"key": {job.ID()}, "number": {job.Value.Number}}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, os.Getenv(providerVariable)+"?"+query.Encode(), http.NoBody)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	if response.Body.Close(); response.StatusCode != http.StatusOK {
		return fmt.Errorf("the provider answers %s", response.Status)
	}
	return job.Done(ctx, func(tx *grid.Tx) error {
		_, err := s.orders.In(tx).Change(job.Value.Order, grid.Set("status", paid))
		return err
	})
}

func (s *sale) recordRejection(_ context.Context, tx *grid.Tx, r processingunit.Rejection) error {
	var p purchase
	if r.Request != nil {
		if err := grid.Unmarshal(r.Request, &p); err != nil {
			return err
		}
	}
	return s.undone.In(tx).Write(undoing{ID: r.ID, Method: r.Method, Number: p.Number, Reason: r.Reason})
}

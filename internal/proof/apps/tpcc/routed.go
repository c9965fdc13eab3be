package tpcc

import (
	"time"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/internal/proof/apps/workload"
	"github.com/spacegrid/spacegrid/processingunit"
)

// RoutedWorkload returns the workload with its tables routed by warehouse. For that, the key of the history also has the warehouse.
// A warehouse's own row needs no routing, since its key selects the same partition. The items belong to none, and are read from a local view.
func RoutedWorkload() *workload.Workload {
	w := Workload()
	w.Name, w.Summary = "tpcc-routed", "the same transactions, on tables that are routed by warehouse"
	w.Tables = func(size workload.Size) string {
		return schema(size) + "\nALTER TABLE history DROP CONSTRAINT history_pkey, ADD PRIMARY KEY (id, w);"
	}
	w.Unit = func() *processingunit.Unit { return unitWith(declareRoutedTables) }
	return w
}

func declareRoutedTables(u *processingunit.Unit) *tables {
	return &tables{
		unit:       u,
		warehouses: processingunit.Table[warehouse](u, "warehouse", processingunit.GridOwns),
		items:      processingunit.TableWith[item](u, "item", processingunit.DatabaseOwns, processingunit.TableOptions{LocalReads: true}),
		districts:  routedTable(u, "district", func(v district) routedDistrict { return routedDistrict(v) }, func(v routedDistrict) district { return district(v) }),
		customers:  routedTable(u, "customer", func(v customer) routedCustomer { return routedCustomer(v) }, func(v routedCustomer) customer { return customer(v) }),
		history:    routedTable(u, "history", func(v history) routedHistory { return routedHistory(v) }, func(v routedHistory) history { return history(v) }),
		stock:      routedTable(u, "stock", func(v stock) routedStock { return routedStock(v) }, func(v routedStock) stock { return stock(v) }),
		orders:     routedTable(u, "orders", func(v order) routedOrder { return routedOrder(v) }, func(v routedOrder) order { return order(v) }),
		newOrders:  routedTable(u, "new_order", func(v newOrder) routedNewOrder { return routedNewOrder(v) }, func(v routedNewOrder) newOrder { return newOrder(v) }),
		lines:      routedTable(u, "order_line", func(v orderLine) routedOrderLine { return routedOrderLine(v) }, func(v routedOrderLine) orderLine { return orderLine(v) }),
	}
}

// These structs differ from those of tables.go only in the tag of W.

type routedDistrict struct {
	W         int32           `grid:"w,key,routing"`
	ID        int32           `grid:"id,key"`
	Name      string          `grid:"name"`
	Address   string          `grid:"address"`
	Tax       decimal.Decimal `grid:"tax,decimal=4:4"`
	YTD       decimal.Decimal `grid:"ytd,decimal=14:2"`
	NextOrder int32           `grid:"next_order"`
}

type routedCustomer struct {
	W           int32           `grid:"w,key,routing"`
	D           int32           `grid:"d,key"`
	ID          int32           `grid:"id,key"`
	First       string          `grid:"first"`
	Last        string          `grid:"last"`
	Address     string          `grid:"address"`
	Phone       string          `grid:"phone"`
	Since       time.Time       `grid:"since"`
	Credit      string          `grid:"credit"`
	CreditLimit decimal.Decimal `grid:"credit_limit,decimal=12:2"`
	Discount    decimal.Decimal `grid:"discount,decimal=4:4"`
	Balance     decimal.Decimal `grid:"balance,decimal=12:2"`
	YTDPayment  decimal.Decimal `grid:"ytd_payment,decimal=12:2"`
	Payments    int32           `grid:"payments"`
	Deliveries  int32           `grid:"deliveries"`
	Data        string          `grid:"data"`
}

type routedHistory struct {
	ID        int64           `grid:"id,key,auto"`
	CustomerW int32           `grid:"customer_w"`
	CustomerD int32           `grid:"customer_d"`
	Customer  int32           `grid:"customer"`
	W         int32           `grid:"w,key,routing"`
	D         int32           `grid:"d"`
	Paid      time.Time       `grid:"paid"`
	Amount    decimal.Decimal `grid:"amount,decimal=6:2"`
	Data      string          `grid:"data"`
}

type routedStock struct {
	W            int32  `grid:"w,key,routing"`
	Item         int32  `grid:"item,key"`
	Quantity     int32  `grid:"quantity"`
	DistInfo     string `grid:"dist_info"`
	YTD          int32  `grid:"ytd"`
	Orders       int32  `grid:"orders"`
	RemoteOrders int32  `grid:"remote_orders"`
	Data         string `grid:"data"`
}

type routedOrder struct {
	W        int32     `grid:"w,key,routing"`
	D        int32     `grid:"d,key"`
	ID       int32     `grid:"id,key"`
	Customer int32     `grid:"customer"`
	Entered  time.Time `grid:"entered"`
	Carrier  *int32    `grid:"carrier"`
	Lines    int32     `grid:"lines"`
	AllLocal bool      `grid:"all_local"`
}

type routedNewOrder struct {
	W     int32 `grid:"w,key,routing"`
	D     int32 `grid:"d,key"`
	Order int32 `grid:"order_id,key"`
}

type routedOrderLine struct {
	W         int32           `grid:"w,key,routing"`
	D         int32           `grid:"d,key"`
	Order     int32           `grid:"order_id,key"`
	Number    int32           `grid:"number,key"`
	Item      int32           `grid:"item"`
	Supplier  int32           `grid:"supplier"`
	Delivered *time.Time      `grid:"delivered"`
	Quantity  int32           `grid:"quantity"`
	Amount    decimal.Decimal `grid:"amount,decimal=6:2"`
	DistInfo  string          `grid:"dist_info"`
}

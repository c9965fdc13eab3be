package tpcc

import (
	"time"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// tables has a space for each table.
type tables struct {
	unit       *processingunit.Unit
	warehouses *grid.Space[warehouse]
	districts  table[district, routedDistrict]
	customers  table[customer, routedCustomer]
	history    table[history, routedHistory]
	items      *grid.Space[item]
	stock      table[stock, routedStock]
	orders     table[order, routedOrder]
	newOrders  table[newOrder, routedNewOrder]
	lines      table[orderLine, routedOrderLine]
}

func declareTables(u *processingunit.Unit) *tables {
	return &tables{
		unit:       u,
		warehouses: processingunit.Table[warehouse](u, "warehouse", processingunit.GridOwns),
		districts:  plainTable[district, routedDistrict](u, "district"),
		customers:  plainTable[customer, routedCustomer](u, "customer"),
		history:    plainTable[history, routedHistory](u, "history"),
		items:      processingunit.Table[item](u, "item", processingunit.DatabaseOwns),
		stock:      plainTable[stock, routedStock](u, "stock"),
		orders:     plainTable[order, routedOrder](u, "orders"),
		newOrders:  plainTable[newOrder, routedNewOrder](u, "new_order"),
		lines:      plainTable[orderLine, routedOrderLine](u, "order_line"),
	}
}

type warehouse struct {
	ID      int32           `grid:"id,key"`
	Name    string          `grid:"name"`
	Address string          `grid:"address"`
	Tax     decimal.Decimal `grid:"tax,decimal=4:4"`
	YTD     decimal.Decimal `grid:"ytd,decimal=14:2"`
}

type district struct {
	W         int32           `grid:"w,key"`
	ID        int32           `grid:"id,key"`
	Name      string          `grid:"name"`
	Address   string          `grid:"address"`
	Tax       decimal.Decimal `grid:"tax,decimal=4:4"`
	YTD       decimal.Decimal `grid:"ytd,decimal=14:2"`
	NextOrder int32           `grid:"next_order"`
}

type customer struct {
	W           int32           `grid:"w,key"`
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

type history struct {
	ID        int64           `grid:"id,key,auto"`
	CustomerW int32           `grid:"customer_w"`
	CustomerD int32           `grid:"customer_d"`
	Customer  int32           `grid:"customer"`
	W         int32           `grid:"w"`
	D         int32           `grid:"d"`
	Paid      time.Time       `grid:"paid"`
	Amount    decimal.Decimal `grid:"amount,decimal=6:2"`
	Data      string          `grid:"data"`
}

type item struct {
	ID    int32           `grid:"id,key"`
	Image int32           `grid:"image"`
	Name  string          `grid:"name"`
	Price decimal.Decimal `grid:"price,decimal=5:2"`
	Data  string          `grid:"data"`
}

type stock struct {
	W            int32  `grid:"w,key"`
	Item         int32  `grid:"item,key"`
	Quantity     int32  `grid:"quantity"`
	DistInfo     string `grid:"dist_info"`
	YTD          int32  `grid:"ytd"`
	Orders       int32  `grid:"orders"`
	RemoteOrders int32  `grid:"remote_orders"`
	Data         string `grid:"data"`
}

type order struct {
	W        int32     `grid:"w,key"`
	D        int32     `grid:"d,key"`
	ID       int32     `grid:"id,key"`
	Customer int32     `grid:"customer"`
	Entered  time.Time `grid:"entered"`
	Carrier  *int32    `grid:"carrier"`
	Lines    int32     `grid:"lines"`
	AllLocal bool      `grid:"all_local"`
}

type newOrder struct {
	W     int32 `grid:"w,key"`
	D     int32 `grid:"d,key"`
	Order int32 `grid:"order_id,key"`
}

type orderLine struct {
	W         int32           `grid:"w,key"`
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

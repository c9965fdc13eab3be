package tpcc

import (
	"time"

	"github.com/shopspring/decimal"
)

// The requests have the warehouse as their key, since every payment writes its row and every order reads it.

type orderRequest struct {
	Warehouse int32        `grid:"warehouse,key"`
	District  int32        `grid:"district"`
	Customer  int32        `grid:"customer"`
	Lines     []wantedLine `grid:"lines"`
}

type wantedLine struct {
	Item     int32 `grid:"item"`
	Supplier int32 `grid:"supplier"`
	Quantity int32 `grid:"quantity"`
}

func (r orderRequest) allLocal() bool {
	for _, l := range r.Lines {
		if l.Supplier != r.Warehouse {
			return false
		}
	}
	return true
}

type orderResponse struct {
	Order int32           `grid:"order"         json:"order"`
	Total decimal.Decimal `grid:"total,decimal" json:"total"`
	Lines []soldLine      `grid:"lines"         json:"lines"`
}

type soldLine struct {
	Name   string          `grid:"name"           json:"name"`
	Stock  int32           `grid:"stock"          json:"stock"`
	Brand  bool            `grid:"brand"          json:"brand"`
	Amount decimal.Decimal `grid:"amount,decimal" json:"amount"`
}

// totalOf applies a discount and the taxes to the sum of an order's lines.
func totalOf(lines []soldLine, discount, taxes decimal.Decimal) decimal.Decimal {
	var sum decimal.Decimal
	for _, l := range lines {
		sum = sum.Add(l.Amount)
	}
	one := decimal.NewFromInt(1)
	return sum.Mul(one.Sub(discount)).Mul(one.Add(taxes)).Round(2)
}

// paymentRequest names the customer by Customer, or else by Last, in the district HomeDistrict of the warehouse Home.
type paymentRequest struct {
	Warehouse    int32           `grid:"warehouse,key"`
	District     int32           `grid:"district"`
	Home         int32           `grid:"home"`
	HomeDistrict int32           `grid:"home_district"  json:"home_district"`
	Customer     int32           `grid:"customer"`
	Last         string          `grid:"last"`
	Amount       decimal.Decimal `grid:"amount,decimal"`
}

type paymentResponse struct {
	Customer int32           `grid:"customer"        json:"customer"`
	Last     string          `grid:"last"            json:"last"`
	Address  string          `grid:"address"         json:"address"`
	Balance  decimal.Decimal `grid:"balance,decimal" json:"balance"`
}

// statusRequest names the customer by Customer, or else by Last.
type statusRequest struct {
	Warehouse int32  `grid:"warehouse,key"`
	District  int32  `grid:"district"`
	Customer  int32  `grid:"customer"`
	Last      string `grid:"last"`
}

type statusResponse struct {
	Balance decimal.Decimal `grid:"balance,decimal" json:"balance"`
	Order   int32           `grid:"order"           json:"order"`
	Carrier *int32          `grid:"carrier"         json:"carrier"`
	Lines   []lineStatus    `grid:"lines"           json:"lines"`
}

type lineStatus struct {
	Item      int32           `grid:"item"           json:"item"`
	Quantity  int32           `grid:"quantity"       json:"quantity"`
	Amount    decimal.Decimal `grid:"amount,decimal" json:"amount"`
	Delivered *time.Time      `grid:"delivered"      json:"delivered"`
}

type deliveryRequest struct {
	Warehouse int32 `grid:"warehouse,key"`
	Carrier   int32 `grid:"carrier"`
}

type deliveryResponse struct {
	Delivered int `grid:"delivered" json:"delivered"` // orders
}

type levelRequest struct {
	Warehouse int32 `grid:"warehouse,key"`
	District  int32 `grid:"district"`
	Threshold int32 `grid:"threshold"`
}

type levelResponse struct {
	Low int `grid:"low" json:"low"` // items
}

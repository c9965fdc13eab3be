package webshop

import (
	"context"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// Threshold selects the orders of at least a price.
type Threshold struct {
	Total decimal.Decimal `grid:"total,decimal"`
}

// Sum is a number of orders and their value.
type Sum struct {
	Orders int             `grid:"orders"`
	Total  decimal.Decimal `grid:"total,decimal"`
}

// Surcharge is an amount to add to every price.
type Surcharge struct {
	Amount decimal.Decimal `grid:"amount,decimal"`
}

// Revenue sums the orders.
var Revenue = processingunit.Scatter[Threshold, Sum]{Unit: "shop", Name: "revenue"}

// Reprice changes all prices, and returns their number.
var Reprice = processingunit.Scatter[Surcharge, int]{Unit: "shop", Name: "reprice", Writes: true}

func (s *shop) addScatters(u *processingunit.Unit) {
	Revenue.Handle(u, func(_ context.Context, tx *grid.Tx, from Threshold) (Sum, error) {
		orders, err := s.orders.In(tx).Query(grid.Where("total >= ?", from.Total))
		sum := Sum{Orders: len(orders)}
		for _, o := range orders {
			sum.Total = sum.Total.Add(decimal.RequireFromString(o.Total)) // it has matched as a number
		}
		return sum, err
	}, func(a, b Sum) Sum { return Sum{a.Orders + b.Orders, a.Total.Add(b.Total)} })

	Reprice.Handle(u, func(_ context.Context, tx *grid.Tx, by Surcharge) (int, error) {
		catalogue := s.catalogue.Space().In(tx)
		items, err := catalogue.Query(nil)
		for i := 0; i < len(items) && err == nil; i++ {
			_, err = catalogue.Change(items[i].ID, grid.AddDecimal("price", by.Amount).Min(0))
		}
		return len(items), err
	}, func(a, b int) int { return a + b })
}

package storefront

import (
	"context"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// Threshold selects the orders of at least a price.
type Threshold struct {
	Cents int `grid:"cents"`
}

// Sum is a number of orders and their value.
type Sum struct {
	Orders int `grid:"orders"`
	Cents  int `grid:"cents"`
}

// Surcharge is an amount to add to every price.
type Surcharge struct {
	Cents int `grid:"cents"`
}

// Revenue sums the orders.
var Revenue = processingunit.Scatter[Threshold, Sum]{Unit: "shop", Name: "revenue"}

// Reprice changes all prices, and returns their number.
var Reprice = processingunit.Scatter[Surcharge, int]{Unit: "shop", Name: "reprice", Writes: true}

func (s *shop) addScatters(u *processingunit.Unit) {
	Revenue.Handle(u, func(_ context.Context, tx *grid.Tx, from Threshold) (Sum, error) {
		orders, err := s.orders.In(tx).Query(grid.Where("cents >= ?", from.Cents))
		sum := Sum{Orders: len(orders)}
		for _, o := range orders {
			sum.Cents += o.Cents
		}
		return sum, err
	}, func(a, b Sum) Sum { return Sum{a.Orders + b.Orders, a.Cents + b.Cents} })

	Reprice.Handle(u, func(_ context.Context, tx *grid.Tx, by Surcharge) (int, error) {
		catalogue := s.catalogue.Space().In(tx)
		items, err := catalogue.Query(nil)
		for i := 0; i < len(items) && err == nil; i++ {
			items[i].Cents += by.Cents
			err = catalogue.Write(items[i])
		}
		return len(items), err
	}, func(a, b int) int { return a + b })
}

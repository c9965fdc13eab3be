package examples_test

import (
	"context"
	"fmt"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
)

type Wallet struct {
	ID   string          `grid:"id,key"`
	Free decimal.Decimal `grid:"free,decimal=12:2,ordered"`
}

func Example_decimals() {
	ctx := context.Background()
	g, err := grid.Open(ctx, grid.Config{})
	if err != nil {
		panic(err)
	}
	defer g.Close()
	wallets, err := grid.OpenSpace[Wallet](ctx, g, "wallets")
	if err != nil {
		panic(err)
	}
	if _, err := wallets.Write(ctx, Wallet{ID: "ann", Free: decimal.RequireFromString("0.30")}); err != nil {
		panic(err)
	}
	price := decimal.RequireFromString("0.20")
	paid, err := wallets.Change(ctx, "ann", grid.If("free < ?", decimal.New(50, 0)), grid.AddDecimal("free", price.Neg()).Min(0))
	fmt.Println(paid.Value.Free, err)
	// Output: 0.1 <nil>
}

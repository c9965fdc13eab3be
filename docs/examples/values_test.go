package examples_test

import (
	"context"
	"database/sql"
	"fmt"
	"uuid"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
)

type Invoice struct {
	_     struct{}        `grid:",declare,strict"`
	ID    uuid.UUID       `grid:"id,key"`
	Buyer uuid.UUID       `grid:"buyer,text,index"`
	Total decimal.Decimal `grid:"total,decimal,ordered"`
	Note  sql.NullString  `grid:"note,nullable"`
}

func Example_values() {
	ctx := context.Background()
	g, err := grid.Open(ctx, grid.Config{})
	if err != nil {
		panic(err)
	}
	defer g.Close()
	invoices, err := grid.OpenSpace[Invoice](ctx, g, "invoices")
	if err != nil {
		panic(err)
	}
	for _, total := range []string{"9.99", "12.50"} {
		if _, err := invoices.Write(ctx, Invoice{ID: uuid.New(), Buyer: uuid.New(), Total: decimal.RequireFromString(total)}); err != nil {
			panic(err)
		}
	}
	large, err := invoices.ReadMatch(ctx, grid.Where("total > ?", decimal.New(10, 0)), grid.ReadOptions{})
	fmt.Println(large.Total, err)
	// Output: 12.5 <nil>
}

type OrderLine struct {
	Order int64 `grid:"order_id,key"`
	No    int   `grid:"line_no,key"`
	Qty   int   `grid:"qty"`
}

func Example_keys() {
	key, err := grid.Key(OrderLine{Order: 5001, No: 3})
	fmt.Println(string(key), err)
	// Output: 5001:3 <nil>
}

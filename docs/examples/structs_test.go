package examples_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

type ProductV1 struct {
	SKU   string `grid:"sku,key"`
	Price int    `grid:"price,index"`
}

type ProductV2 struct {
	SKU     string  `grid:"sku,key"`
	Price   float64 `grid:"price,ordered"`
	Retired bool    `grid:"retired,orzero"`
	Coupon  string  `grid:"coupon"`
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func Example_changingAStruct() {
	ctx := context.Background()
	g, err := grid.Open(ctx, grid.Config{Partitions: 4})
	check(err)
	defer g.Close()
	v1, err := grid.OpenSpace[ProductV1](ctx, g, "products")
	check(err)
	_, err = v1.Write(ctx, ProductV1{SKU: "cup", Price: 8})
	check(err)
	v2, err := grid.OpenSpace[ProductV2](ctx, g, "products")
	check(err)
	for _, index := range v2.Definition().Indexes {
		fmt.Println(index.Name, index.Ordered)
	}
	_, err = grid.OpenSpace[ProductV1](ctx, g, "products") // a rollback adds nothing
	check(err)

	_, err = v2.Write(ctx, ProductV2{SKU: "pot", Price: 12, Coupon: "TEA"})
	check(err)
	err = v1.UpdateWith(ctx, "pot", func(p *ProductV1) error {
		p.Price++
		return nil
	}, grid.KeepLease())
	check(err)
	fmt.Println(v2.Read(ctx, "pot"))

	onSale, err := v2.Count(ctx, grid.Where("not retired")) // counts old entries too
	fmt.Println(onSale, err)
	check(fillCoupons(ctx, v2))
	fmt.Println(v2.Count(ctx, grid.Where("coupon = ''")))

	_, err = v2.Write(ctx, ProductV2{SKU: "pot", Price: 12.5})
	check(err)
	_, err = v1.Read(ctx, "pot")
	fmt.Println(err)
	// Output:
	// price false
	// price-2 true
	// {pot 13 false TEA} <nil>
	// 2 <nil>
	// 1 <nil>
	// space: wrong kind of value: entry "pot": field "price": 12.5 does not fit int (it is a float) (correct the value, or use a Go type that holds it)
}

func fillCoupons(ctx context.Context, v2 *grid.Space[ProductV2]) error {
	for {
		_, err := v2.ChangeMatch(ctx, grid.Where("coupon is null"), 1000, grid.Set("coupon", ""), grid.AllowScan())
		if errors.Is(err, grid.ErrNotFound) {
			return nil
		} else if err != nil {
			return err
		}
	}
}

type Purchase struct {
	ID   int       `grid:"id,key"`
	User string    `grid:"user,routing,index=recent:1"`
	At   time.Time `grid:"at,index=recent:2,ordered"`
}

func Example_pages() {
	ctx := context.Background()
	g, err := grid.Open(ctx, grid.Config{Partitions: 4})
	check(err)
	defer g.Close()
	purchases, err := grid.OpenSpace[Purchase](ctx, g, "purchases")
	check(err)
	for i := range 24 {
		_, err := purchases.Write(ctx, Purchase{ID: i, User: []string{"ada", "bob"}[i%2], At: time.Unix(int64(i), 0)})
		check(err)
	}
	mine, newest := grid.Template{"user": "ada"}, grid.QueryOptions{OrderBy: "-at", Limit: 10}
	page, err := purchases.QueryPage(ctx, mine, newest)
	fmt.Println(len(page.Values), page.Values[0].ID, err)
	newest.After = page.Next
	page, err = purchases.QueryPage(ctx, mine, newest)
	fmt.Println(len(page.Values), page.Values[0].ID, page.Next == "", err)
	// Output:
	// 10 22 <nil>
	// 2 2 true <nil>
}

package shop

import (
	"context"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/examples/shop/webshop"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/server/serve"
	"github.com/spacegrid/spacegrid/processingunit"
)

// purchase is the request of the method sell.
type purchase struct {
	Item  int    `grid:"item,routing"`
	Buyer string `grid:"buyer"`
	// Takes is how long the method waits. That stands in for computing, which more processes on the same cores
	// could not do faster.
	Takes time.Duration `grid:"takes"`
}

var sell = processingunit.Method[purchase, webshop.Page]{Unit: unitName, Name: "sell"}

// saleCommand is the program of a shop that has only the method sell.
func saleCommand() *cobra.Command {
	u := processingunit.NewWith(unitName, processingunit.Config{MethodsOnWorkers: true})
	catalogue := processingunit.View[webshop.Item](u, "catalogue", grid.ViewOptions{})
	sales := processingunit.Space[webshop.Counter](u, "sales")
	orders := processingunit.Space[webshop.Order](u, "orders")
	sell.Handle(u, func(ctx context.Context, tx *grid.Tx, p purchase) (webshop.Page, error) {
		item, err := catalogue.Read(ctx, p.Item)
		if err != nil {
			return webshop.Page{}, err
		}
		time.Sleep(p.Takes)
		sold, err := sales.In(tx).Change(p.Item, grid.Add("count", 1), grid.OrCreate())
		if err != nil {
			return webshop.Page{}, err
		}
		order := webshop.Order{Item: p.Item, Number: sold.Count, Buyer: p.Buyer, Total: item.Price.StringFixed(2)}
		return webshop.Page{Name: item.Name, Total: order.Total, Order: &order, PID: os.Getpid()}, orders.In(tx).Write(order)
	})
	return (&serve.Program{Units: []*processingunit.Unit{u}}).Command()
}

package sale

import (
	"context"
	"crypto/sha256"
	"os"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// The names of the unit and of its spaces.
const (
	Name        = "sale"
	StockSpace  = "stock"
	OrdersSpace = "orders"
)

// Stock is what remains of an item.
type Stock struct {
	Item      int64 `grid:"item,key"`
	Remaining int64 `grid:"remaining"`
}

// Order records one sale.
type Order struct {
	ID   string `grid:"id,key"`
	Item int64  `grid:"item"`
}

// Request buys one of an item.
type Request struct {
	Item  int64  `grid:"item,routing"`
	Order string `grid:"order"` // if it is empty, the method draws an id
	// Hashes is the argument of Compute. The caller calibrates it, so that all processes and builds do the same work.
	Hashes int `grid:"hashes"`
}

// Sell makes a sale, and returns the id of the process that ran the handler.
var Sell = processingunit.Method[Request, int]{Unit: Name, Name: "sell"}

// Unit returns the unit for one member or worker to deploy.
func Unit() *processingunit.Unit {
	u := processingunit.NewWith(Name, config())
	stock := processingunit.Space[Stock](u, StockSpace)
	orders := processingunit.Space[Order](u, OrdersSpace)
	pid := os.Getpid()
	Sell.HandleAcross(u, func(_ context.Context, tx *grid.Tx, r Request) (int, error) {
		s, err := stock.In(tx).Read(r.Item)
		if err != nil {
			return 0, err
		}
		Compute(r.Hashes)
		s.Remaining--
		if err := stock.In(tx).Write(s); err != nil {
			return 0, err
		}
		if r.Order == "" {
			r.Order = drawID(tx)
		}
		return pid, orders.In(tx).Write(Order{ID: r.Order, Item: r.Item})
	})
	return u
}

// Compute stands for an application's own work. It computes a chain of hashes, and allocates nothing.
func Compute(hashes int) {
	var sum [sha256.Size]byte
	for range hashes {
		sum = sha256.Sum256(sum[:])
	}
}

// Command orm is the sale of docs/orm.md, which sells the same stock as a shop's ORM.
package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/member"
	"github.com/spacegrid/spacegrid/processingunit"
)

const unitName = "sale"

// Stock is a row of the table stock.
type Stock struct {
	ID        int64 `grid:"id,key"`
	InStock   int32 `grid:"in_stock"`
	Allocated int32 `grid:"allocated"`
}

type order struct {
	ID    int64  `grid:"id,key,auto"`
	Item  int64  `grid:"item_id"`
	Email string `grid:"email"`
}

type purchase struct {
	Item  int64  `grid:"item,key"`
	Email string `grid:"email"`
}

var buy = processingunit.Method[purchase, order]{Unit: unitName, Name: "buy"}

// services stands for your payment provider and your mail server. Each function gets an idempotency key.
type services struct {
	charge, apologize func(ctx context.Context, key, email string) error
}

func main() { member.Main(newUnit(services{charge: logged("charge"), apologize: logged("apology")})) }

func logged(what string) func(ctx context.Context, key, email string) error {
	return func(ctx context.Context, key, email string) error {
		slog.Default().InfoContext(ctx, "called a service", "service", what, "key", key, "email", email)
		return nil
	}
}

func newUnit(s services) *processingunit.Unit {
	u := processingunit.New(unitName)
	stock := processingunit.TableWith[Stock](u, "stock", processingunit.Shared, processingunit.TableOptions{
		Counters: []string{"allocated"},
		Bounds:   []string{"allocated <= in_stock"},
	})
	orders := processingunit.TableWith[order](u, "orders", processingunit.GridOwns, processingunit.TableOptions{
		NewRowsOnly: true,
		KeepFor:     24 * time.Hour,
	})
	payments := processingunit.Space[order](u, "payments")

	buy.Handle(u, func(_ context.Context, tx *grid.Tx, p purchase) (order, error) {
		if _, err := stock.In(tx).Change(p.Item, grid.Add("allocated", 1)); err != nil {
			return order{}, err // grid.ErrCheck if it is sold out
		}
		o := order{Item: p.Item, Email: p.Email}
		if err := orders.In(tx).Insert(&o); err != nil {
			return order{}, err
		}
		return o, payments.In(tx).WriteAfterStored(o)
	})
	processingunit.Claim(u, payments, func(ctx context.Context, job *processingunit.Job[order]) error {
		return s.charge(ctx, job.ID(), job.Value.Email)
	}, processingunit.WorkOptions{})
	processingunit.OnRejected(u, "stock", func(ctx context.Context, _ *grid.Tx, r processingunit.Rejection) error {
		var p purchase
		if err := grid.Unmarshal(r.Request, &p); err != nil {
			return err
		}
		return s.apologize(ctx, r.ID, p.Email)
	}, processingunit.WorkOptions{})
	return u
}

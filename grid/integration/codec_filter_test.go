package integration_test

import (
	"context"
	"testing"
	"time"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
)

// Every verb that takes a filter converts it to the stored form of its fields, or refuses it.
func TestEveryFilterUsesTheStoredForm(t *testing.T) {
	type bid struct {
		ID     string          `grid:"id,key"`
		Amount decimal.Decimal `grid:"amount,number"`
		Fee    decimal.Decimal `grid:"fee"`
	}
	g, ctx := open(t, grid.Config{})
	bids := spaceOf[bid](ctx, t, g, "bids")
	for name, verb := range map[string]func(grid.Filter) error{
		"Count":      func(f grid.Filter) error { _, err := bids.Count(ctx, f); return err },
		"Aggregate":  func(f grid.Filter) error { _, err := bids.Aggregate(ctx, f, grid.Count()); return err },
		"TakeMatch":  func(f grid.Filter) error { _, err := bids.TakeMatch(ctx, f); return err },
		"ClaimMatch": func(f grid.Filter) error { _, err := bids.ClaimMatch(ctx, f, grid.ClaimOptions{}); return err },
		"Claims": func(f grid.Filter) error {
			for _, err := range bids.Claims(ctx, f, grid.ClaimOptions{Wait: time.Millisecond}) {
				return err
			}
			return context.Canceled
		},
	} {
		_, err := bids.Write(ctx, bid{name, decimal.New(1250, -2), decimal.New(11, 0)})
		wantError(t, err, nil)
		wantError(t, verb(grid.Where("amount > ?", decimal.New(10, 0))), nil)
		wantError(t, verb(grid.Where("fee > 10")), grid.ErrInvalid, `field "fee"`)
	}
	for _, column := range []grid.Column{grid.Sum("fee"), grid.Max("fee"), grid.Top(1, "fee")} {
		_, err := bids.Aggregate(ctx, nil, column)
		wantError(t, err, grid.ErrInvalid, `field "fee"`, "tag option number")
	}
}

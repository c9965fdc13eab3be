package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

func apologize(_ context.Context, _ *grid.Tx, r processingunit.Rejection) error {
	for _, w := range r.Writes {
		if w.Space == "orders" && w.Before == nil { // only a hold inserts an order
			var o Order
			if err := grid.Unmarshal(w.After, &o); err != nil {
				return err
			}
			return record("mails.txt", o.ID, o.Email, r.ID)
		}
	}
	return nil
}

var charge = func(key, token string, o Order) (accepted bool, err error) {
	if token == "declined" {
		return false, nil
	}
	return true, record("charges.txt", o.ID, o.Price, key)
}

func record(file string, order int64, what any, idempotencyKey string) error {
	f, err := os.OpenFile(file, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "%d\t%v\t%s\n", order, what, idempotencyKey)
	return errors.Join(err, f.Close())
}

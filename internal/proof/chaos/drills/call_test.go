//go:build proof

package drills

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/processingunit"
)

type booking struct {
	ID     string    `grid:"id,key"`
	Nights int64     `grid:"nights"`
	Price  string    `grid:"price,decimal=12:2"`
	Code   string    `grid:"code"`
	From   time.Time `grid:"from"`
	Paid   bool      `grid:"paid"`
	Guests []string  `grid:"guests"`
}

// hotel returns three members and a worker, whose service book leaves a delayed job, and whose service ask fails.
func hotel(t *testing.T) *stage {
	s, u := start(t, 3), processingunit.New("hotel")
	bookings, reminders := processingunit.Space[booking](u, "bookings"), processingunit.Space[mail](u, "reminders")
	processingunit.Service[booking, booking]{Unit: "hotel", Name: "book"}.Handle(u, func(ctx context.Context, b booking) (booking, error) {
		_, booked := bookings.Write(ctx, b)
		_, reminded := reminders.Write(ctx, mail{b.ID})
		return b, errors.Join(booked, reminded)
	})
	processingunit.Service[string, string]{Unit: "hotel", Name: "ask"}.Handle(u, func(_ context.Context, wish string) (string, error) {
		return "", fmt.Errorf("nobody can get %s", wish)
	})
	processingunit.Claim(u, reminders, func(ctx context.Context, job *processingunit.Job[mail]) error { return job.Snooze(ctx, time.Hour) }, processingunit.WorkOptions{})
	s.work(u)
	return s
}

// Command app is the unit "app" that the provisioner's tests run. Its service "work" waits 50 ms,
// so an instance completes 80 calls a second. Its flags make it misbehave.
package main

import (
	"context"
	"errors"
	"flag"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/member"
	"github.com/spacegrid/spacegrid/processingunit"
)

func main() {
	fault := flag.String("fault", "", "exit: end at the start; hang: never become ready; panic: in every tenth call; stuck: be unready for good once there is a file \"stuck\"")
	warmUp := flag.Duration("warm-up", 0, "how long the deployment takes")
	label := flag.String("label", "", "the answer of every call")
	var calls atomic.Int64
	u := processingunit.NewWith("app", processingunit.Config{Runs: 4, Grace: time.Second})
	u.OnReady(func(ctx context.Context) error {
		select {
		case <-time.After(*warmUp):
		case <-ctx.Done():
			return ctx.Err()
		}
		switch *fault {
		case "exit":
			return errors.New("the licence file is missing")
		case "hang":
			<-ctx.Done()
			return ctx.Err()
		}
		return nil
	})
	var stuck atomic.Bool
	u.ReadyIf(func(context.Context) error {
		if _, err := os.Stat("stuck"); stuck.Load() || err == nil && *fault == "stuck" {
			stuck.Store(true)
			return errors.New("the connection pool is broken")
		}
		return nil
	})
	// These flags add parts to the unit, which comes before member.Main parses them.
	for _, name := range []string{"hourly", "extra"} {
		if flag.Bool(name, false, "have a schedule of this name"); slices.Contains(os.Args, "--"+name) {
			processingunit.Every(u, name, "@every 1h", func(context.Context, *processingunit.Job[processingunit.Tick]) error { return nil }, processingunit.WorkOptions{})
		}
	}
	if flag.Bool("shop", false, "sell tickets"); slices.Contains(os.Args, "--shop") {
		addShop(u, label)
	}
	flag.String("holds", "", "the version of the struct of holds, one of which every call rewrites")
	useHold := addHolds(u)
	if _, err := os.Stat("earlier"); err == nil && slices.Contains(os.Args, "--print-fields") {
		os.Exit(2) // as a program of release 0.6.0 does
	}
	// The request is a time in milliseconds since 1970 before which the call does not end. With it,
	// a caller can stand in for a dependency that serves only so many calls a second.
	processingunit.Service[int64, string]{Unit: "app", Name: "work"}.Handle(u, func(ctx context.Context, notBefore int64) (string, error) {
		if *fault == "panic" && calls.Add(1)%10 == 0 {
			panic("a bad version")
		}
		time.Sleep(max(50*time.Millisecond, time.Until(time.UnixMilli(notBefore))))
		return *label, useHold(ctx)
	})
	member.Main(u)
}

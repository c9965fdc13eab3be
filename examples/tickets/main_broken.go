//go:build broken

package main

import (
	"context"
	"crypto/rand"
	"os"
	"time"

	"github.com/spacegrid/spacegrid/member"
	"github.com/spacegrid/spacegrid/processingunit"
)

// main runs the shop with the mistake that MISTAKE names, to show that the check finds it.
func main() {
	var config processingunit.Config
	step := charge
	switch os.Getenv("MISTAKE") {
	case "ack-before-work":
		step = func(ctx context.Context, job *processingunit.Job[order]) error {
			if err := job.Done(ctx, nil); err != nil {
				return err
			}
			return charge(ctx, job)
		}
	case "no-request-id":
		step = func(ctx context.Context, job *processingunit.Job[order]) error {
			return askBank(ctx, "charge", rand.Text(), job.Value)
		}
	case "no-draining":
		config.Grace = time.Nanosecond
	}
	member.Main(newShop(config, step))
}

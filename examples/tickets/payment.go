package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/url"

	"github.com/spacegrid/spacegrid/processingunit"
)

var bankAddr = flag.String("bank", "127.0.0.1:7395", "address of the bank")

var errDeclined = processingunit.Refusal("declined")

// charge may run several times. The job's ID is the same each time, so the bank charges once.
func charge(ctx context.Context, job *processingunit.Job[order]) error {
	return askBank(ctx, "charge", job.ID(), job.Value)
}

func refund(ctx context.Context, job *processingunit.Job[order]) error {
	return askBank(ctx, "refund", job.ID(), job.Value)
}

func askBank(ctx context.Context, what, id string, o order) error {
	to := url.URL{Scheme: "http", Host: *bankAddr, Path: what, RawQuery: url.Values{"order": {o.ID}, "card": {o.Card}}.Encode()}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, to.String(), http.NoBody)
	if err != nil {
		return err
	}
	req.Header.Set("Idempotency-Key", id)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return fmt.Errorf("the bank is unreachable: %w", errors.Unwrap(err)) // without the URL: it has the card, and alarms quote errors
	}
	defer res.Body.Close()
	switch res.StatusCode {
	case http.StatusOK:
		return nil
	case http.StatusPaymentRequired:
		return errDeclined
	}
	return fmt.Errorf("the bank answers %s", res.Status)
}

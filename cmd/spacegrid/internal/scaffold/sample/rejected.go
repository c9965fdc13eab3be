package main

import (
	"context"
	"log/slog"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// handleRejections gives each shared table its function for rejected transactions.
func handleRejections(u *processingunit.Unit) {
	for _, table := range []string{
		"Shows",
		"categories",
		"films",
		"payments",
		"seats",
	} {
		processingunit.OnRejected(u, table, rejected, processingunit.WorkOptions{Workers: 1})
	}
}

// rejected gets each transaction that the grid has acknowledged, and that the database has then refused, usually because SQL
// has changed one of its rows. Its entries in tables get their rows back, and its jobs of WriteAfterStored never run. So write
// every payment as such a job, and there is nothing to refund.
//
// Tell the buyer here, and undo what the transaction wrote to other spaces. r.Method and r.Request say what was asked for. What
// you write through tx commits exactly once. In a test, PauseTables and Reject of gridtest.Cluster cause a rejection.
func rejected(ctx context.Context, _ *grid.Tx, r processingunit.Rejection) error {
	for _, w := range r.Writes {
		slog.Default().WarnContext(ctx, "a write was undone", "table", w.Space, "key", string(w.Key), "method", r.Method, "reason", r.Reason)
	}
	return nil
}

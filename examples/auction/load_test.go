//go:build proof

package main

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/examples/internal/rigtest"
)

// TestUnderLoad: the bidders' receipts, the grid and PostgreSQL have the same bids, prices only
// rise, and the last bid of each lot is billed.
func TestUnderLoad(t *testing.T) {
	rigtest.Duration(t)
	program := rigtest.Build(t, ".", "")
	for _, faults := range []rigtest.Faults{rigtest.Restarts, rigtest.Kills} {
		t.Run(string(faults), func(t *testing.T) { auction(t, rigtest.New(t, faults, "bids", program)) })
	}
}

func auction(t *testing.T, r *rigtest.Rig) {
	const lots = 4
	var closes [lots]time.Time
	for i := range lots { // all but the first close under load
		name, seconds := fmt.Sprint("lot", i), int(rigtest.Duration(t).Seconds())*(6-i)/6
		r.Call("auction/open", name, map[string]any{"lot": name, "seconds": seconds}, nil)
		closes[i] = time.Now().Add(time.Duration(seconds) * time.Second)
	}
	var mu sync.Mutex
	var receipts []bid
	refusals := map[string]int{}
	r.Load(func(n int) {
		i := max(0, rand.N(3*lots)-2*lots) // most want the first
		name, late := fmt.Sprint("lot", i), time.Now().After(closes[i])
		var b bid
		refusal := r.Call("auction/bid", name, map[string]any{"lot": name, "bidder": fmt.Sprint("bidder", n), "price": 10*n + rand.N(50)}, &b)
		if late && refusal != "closed" {
			r.Wrong("bid after the closing time", b, refusal)
		}
		mu.Lock()
		defer mu.Unlock()
		if refusal == "" {
			receipts = append(receipts, b)
		} else {
			refusals[refusal]++
		}
	})
	rigtest.Await(t, "every lot is billed", func() bool { return len(rigtest.Entries[invoice](r, "invoices")) == lots })

	r.Flush()
	db, err := r.Postgres.Connect(t.Context(), "postgres")
	rigtest.Check(t, err)
	defer db.Close(t.Context())
	rows, _ := db.Query(t.Context(), "SELECT lot, number, bidder, price FROM bids ORDER BY lot, number")
	history, err := pgx.CollectRows(rows, pgx.RowToStructByPos[bid])
	rigtest.Check(t, err)
	for whose, bids := range map[string][]bid{"receipts": receipts, "grid": rigtest.Entries[bid](r, "bids")} {
		slices.SortFunc(bids, func(a, b bid) int { return cmp.Or(cmp.Compare(a.Lot, b.Lot), a.Number-b.Number) })
		if !slices.Equal(bids, history) {
			r.Wrong("PostgreSQL differs from the "+whose, len(history), len(bids))
		}
	}
	last := map[string]bid{}
	for _, b := range history {
		if before := last[b.Lot]; b.Price <= before.Price || b.Number != before.Number+1 {
			r.Wrong("bid does not top the one before", before, b)
		}
		last[b.Lot] = b
	}
	for _, x := range rigtest.Entries[invoice](r, "invoices") {
		if b := last[x.Lot]; x != (invoice{b.Lot, b.Bidder, b.Price}) {
			r.Wrong("invoice is not for the last bid", x, b)
		}
	}
	r.Report("", map[string]any{"bids": len(history), "refusals": refusals})
}

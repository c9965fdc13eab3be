//go:build proof

package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/examples/internal/rigtest"
)

// Findings that a mistake in the shop has to lead to.
const (
	unpaid       = "seat without a charge"
	chargedTwice = "charged twice"
	cutOff       = "job cut off by an orderly stop"
)

// TestUnderLoad: the buyers' receipts, the bank's file, the grid and PostgreSQL agree.
func TestUnderLoad(t *testing.T) {
	rigtest.Duration(t)
	shop, bank := rigtest.Build(t, ".", ""), rigtest.Build(t, "./bank", "")
	for _, faults := range []rigtest.Faults{rigtest.Restarts, rigtest.Kills} {
		t.Run(string(faults), func(t *testing.T) { onSale(t, shop, bank, faults, "") })
	}
}

// TestMistakesAreFound, each by the check that is there for it.
func TestMistakesAreFound(t *testing.T) {
	rigtest.Duration(t)
	shop, bank := rigtest.Build(t, ".", "broken"), rigtest.Build(t, "./bank", "")
	try := func(mistake string, faults rigtest.Faults, finding string) {
		t.Setenv("MISTAKE", mistake)
		t.Run(mistake, func(t *testing.T) { onSale(t, shop, bank, faults, finding) })
	}
	try("ack-before-work", rigtest.Kills, unpaid)
	try("no-request-id", rigtest.Kills, chargedTwice)
	try("no-draining", rigtest.Restarts, cutOff)
}

// receipt is what a buyer was told.
type receipt struct {
	Order string `json:"order"`
	Show  string `json:"show"`
	Seat  int    `json:"seat"`
	Card  string `json:"card"`
}

func onSale(t *testing.T, shop, bank string, faults rigtest.Faults, expected string) {
	const shows, seats, hold = 4, 200, 3 * time.Second
	books, bankAddr := filepath.Join(t.TempDir(), "books"), rigtest.FreeAddrs(t, 1)[0]
	flaky := map[rigtest.Faults]string{rigtest.Kills: "0.03", rigtest.Restarts: "0"}[faults]
	rigtest.Start(t, bank, "-listen", bankAddr, "-file", books, "-takes", "300ms", "-flaky", flaky).AwaitReady()
	r := rigtest.New(t, faults, "seats", shop, "--bank", bankAddr, "--hold", hold.String())
	for i := range shows {
		name := fmt.Sprint("show", i)
		r.Call("tickets/open", name, map[string]any{"show": name, "seats": seats}, nil)
	}
	var mu sync.Mutex
	receipts := map[string]receipt{}
	r.Load(func(n int) {
		x := receipt{Show: fmt.Sprint("show", n%shows)}
		if r.Call("tickets/hold", x.Show, x, &x) != "" {
			return
		}
		switch x.Card = "good"; n % 11 {
		case 0:
			return // walks away
		case 1:
			x.Card = "empty"
		case 2:
			time.Sleep(hold - 200*time.Millisecond) // too late for the bank
		}
		if r.Call("tickets/buy", x.Show, x, nil) == "" {
			mu.Lock()
			defer mu.Unlock()
			receipts[x.Order] = x
		}
	})
	var left []map[string]any
	defer func() {
		if len(left) > 0 {
			t.Logf("%d jobs are left, such as %v", len(left), left[:min(len(left), 5)])
		}
	}()
	rigtest.Await(t, "all timers and jobs are done", func() bool {
		left = append(rigtest.Entries[map[string]any](r, "tickets.release-timers"), rigtest.Entries[map[string]any](r, "payments")...)
		return len(left) == 0
	})
	for _, o := range append(rigtest.Entries[map[string]any](r, "tickets.release-timers-dead"), rigtest.Entries[map[string]any](r, "payments-dead")...) {
		r.Wrong("dead letter", o)
	}
	sold, booked := soldSeats(t, r), readBooks(t, books)
	compare(r, receipts, sold, booked["charge"], booked["refund"])
	if faults == rigtest.Restarts && len(booked["repeat"]) > 0 {
		r.Wrong(cutOff, len(booked["repeat"]))
	}
	if len(sold) == 0 || len(booked["refund"]) == 0 {
		r.Wrong("too little has happened to tell")
	}
	r.Report(expected, map[string]any{
		"receipts": len(receipts), "sold": len(sold), "charges": len(booked["charge"]), "refunds": len(booked["refund"]), "bank_repeats": len(booked["repeat"]),
	})
}

// soldSeats returns them by order, and holds them against the tickets and PostgreSQL.
func soldSeats(t *testing.T, r *rigtest.Rig) map[string]ticket {
	sold, tickets, inGrid := map[string]ticket{}, map[string]ticket{}, map[seat]bool{}
	for _, s := range rigtest.Entries[seat](r, "seats") {
		inGrid[s] = true
		if _, twice := sold[s.Order]; s.State == "sold" && !twice {
			sold[s.Order] = ticket{s.Order, s.Show, s.Number}
		} else if s.State != "free" {
			r.Wrong("seat neither free nor sold to an order of its own", s)
		}
	}
	for _, x := range rigtest.Entries[ticket](r, "tickets") {
		tickets[x.Order] = x
	}
	if !maps.Equal(sold, tickets) {
		r.Wrong("tickets differ from seats", len(tickets), len(sold))
	}
	r.Flush()
	db, err := r.Postgres.Connect(t.Context(), "postgres")
	rigtest.Check(t, err)
	defer db.Close(t.Context())
	rows, _ := db.Query(t.Context(), "SELECT show, number, state, order_id FROM seats")
	table, err := pgx.CollectRows(rows, pgx.RowToStructByPos[seat])
	rigtest.Check(t, err)
	inTable := map[seat]bool{}
	for _, s := range table {
		inTable[s] = true
	}
	if !maps.Equal(inGrid, inTable) {
		r.Wrong("PostgreSQL differs from the grid", len(table), len(inGrid))
	}
	return sold
}

// readBooks counts the bank's lines by their kind and order.
func readBooks(t *testing.T, path string) map[string]map[string]int {
	file, err := os.Open(path)
	rigtest.Check(t, err)
	defer file.Close()
	booked := map[string]map[string]int{"charge": {}, "refund": {}, "repeat": {}}
	for lines := json.NewDecoder(file); lines.More(); {
		var l map[string]string
		rigtest.Check(t, lines.Decode(&l))
		booked[l["what"]][l["order"]]++
	}
	return booked
}

func compare(r *rigtest.Rig, receipts map[string]receipt, sold map[string]ticket, charges, refunds map[string]int) {
	for id, x := range sold {
		if told := receipts[id]; x != (ticket{told.Order, told.Show, told.Seat}) {
			r.Wrong("seat without its receipt", x, told)
		}
		if charges[id] <= refunds[id] {
			r.Wrong(unpaid, x)
		}
	}
	for id, n := range charges {
		switch _, seated := sold[id]; {
		case n > 1:
			r.Wrong(chargedTwice, id)
		case receipts[id].Card != "good":
			r.Wrong("charge without a receipt", id)
		case !seated && refunds[id] == 0:
			r.Wrong("charge without a seat or a refund", id)
		}
	}
	for id, n := range refunds {
		if n > charges[id] {
			r.Wrong("refund without a charge", id)
		}
	}
	for id, x := range receipts {
		if x.Card == "good" && charges[id] == 0 {
			r.Wrong("order lost", x)
		}
	}
}

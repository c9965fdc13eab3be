// Command sample is an application on Spacegrid, in front of the tables of a database. README.md says how to run it.
package main

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"

	"github.com/spacegrid/spacegrid/member"
	"github.com/spacegrid/spacegrid/processingunit"
)

const unitName = "sample"

// countRows is a service: it runs in any process. Write to the tables in a processingunit.Method, which is a transaction.
var countRows = processingunit.Service[struct{}, map[string]int64]{Unit: unitName, Name: "count", Idempotent: true}

func main() { member.Main(newUnit()) }

// newUnit declares the application: its tables, and the functions that run next to them.
func newUnit() *processingunit.Unit {
	u := processingunit.NewWith(unitName, processingunit.Config{RefuseUnknownFields: true, MethodsOnWorkers: true})
	t := declareTables(u)
	countRows.Handle(u, t.count)
	u.HTTP("GET /{$}", http.HandlerFunc(t.showCounts))
	return u
}

func (t *tables) count(ctx context.Context, _ struct{}) (map[string]int64, error) {
	rows := map[string]int64{}
	for name, count := range t.counters() {
		n, err := count(ctx, nil)
		if err != nil {
			return nil, err
		}
		rows[name] = n
	}
	return rows, nil
}

// showCounts has no login: add yours before a route shows any rows.
func (t *tables) showCounts(w http.ResponseWriter, r *http.Request) {
	rows, err := t.count(r.Context(), struct{}{})
	if err != nil {
		slog.Default().Warn("the rows were not counted", "error", err)
		http.Error(w, "the grid is unavailable", http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(w).Encode(rows); err != nil {
		slog.Default().Warn("the page was not sent", "error", err)
	}
}

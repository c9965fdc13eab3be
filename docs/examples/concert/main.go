// Command concert is an application on Spacegrid, in front of the tables of a database. README.md says how to run it.
package main

import (
	"context"

	"github.com/spacegrid/spacegrid/member"
	"github.com/spacegrid/spacegrid/processingunit"
)

const unitName = "concert"

// countRows is a service: it runs in any process. Write to the tables in a processingunit.Method, which is a transaction.
var countRows = processingunit.Service[struct{}, map[string]int64]{Unit: unitName, Name: "count", Idempotent: true}

func main() { member.Main(newUnit()) }

// newUnit declares the application: its tables, and the functions that run next to them.
func newUnit() *processingunit.Unit {
	u := processingunit.NewWith(unitName, processingunit.Config{RefuseUnknownFields: true, MethodsOnWorkers: true, WaitForDatabase: true})
	t := declareTables(u)
	addSale(u, t)
	countRows.Handle(u, t.count)
	countRows.Route(u, "GET /{$}", nil) // it has no login: add yours before a route shows any rows
	// This describes the typed routes to anyone, so that other languages can generate clients.
	u.HTTP("GET /openapi.json", u.OpenAPI())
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

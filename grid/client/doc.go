// Package client is the Go API of Spacegrid for programs that only connect to a grid. Unlike package
// grid, it links neither raft nor a storage engine, so programs are less than half the size.
//
//	g, err := client.Dial(ctx, "127.0.0.1:7381")
//	if err != nil { … }
//	defer g.Close()
//
//	seats, err := client.OpenSpace[Seat](ctx, g, "seats")
//	_, err = seats.Write(ctx, Seat{ID: "A1"})
//	_, err = seats.Change(ctx, "A1", client.If("buyer = ''"), client.Set("buyer", "ada"))
//
// It is a subset of package grid, with the same names, behaviour and guarantees. That package
// documents them in full, along with the struct tags. Errors, filters, mutations, options and events
// are the same values and types in both. To move a program here, change its import:
//
//	import grid "github.com/spacegrid/spacegrid/grid/client"
//
// [Method] and [Service] are the calling side of the types in package processingunit.
//
// # What only package grid has
//
// Embedded members, transactions, batches, claims, aggregates other than Count, views, scatters, locks,
// channels, data structures, untyped entries and administration. For a change of several entries, call
// a handler.
package client

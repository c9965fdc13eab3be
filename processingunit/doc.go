// Package processingunit hosts application code beside the data that it works on. A [Unit]
// has spaces, and functions that are called in one of four ways:
//
//   - a [Method] answers a request, as one transaction on the leader of its partition;
//   - [Claim] works off the entries of a space, each as a [Job], perhaps in [Steps];
//   - [Every] runs on a schedule, in one process of all;
//   - [Watch] hears of the changes of a space, in one process of all.
//
// Package member makes a program of units, and gridtest deploys them in a test.
//
//	var Sell = processingunit.Method[Order, Seat]{Unit: "tickets", Name: "sell"}
//
//	u := processingunit.New("tickets")
//	seats := processingunit.Space[Seat](u, "seats")
//	Sell.Handle(u, func(ctx context.Context, tx *grid.Tx, o Order) (Seat, error) {
//		return seats.In(tx).Change(o.Seat, grid.If("buyer = ''"), grid.Set("buyer", o.Buyer))
//	})
//	member.Main(u)
//
//	seat, err := Sell.Call(ctx, g, Order{Seat: "A1", Buyer: "ann"})
//
// # Promises
//
// What a handler reads is validated when its transaction commits; what it writes
// takes effect together with its response, in one log record, exactly once for
// each request. A handler may be run several times and must therefore have no
// effect but through its transaction.
//
// Requests that want the same entry wait for each other on the member that leads its
// partition, in the order of their coming, and are agreed on hundreds at a time. Only when
// 16,384 wait already is the next one refused, with grid.ErrLineFull.
//
// A job runs at least once. What it does through [Job.Done] takes effect once.
//
// # What it does not do
//
// The transaction of a handler has one partition: the keys it uses share a {tag} or are the
// routing key itself.
//
// A member does not give the partitions that it leads away because it lacks a unit:
// requests for them fail with grid.ErrUnknownHandler. A member that leaves closes its
// grid, which hands them over, and needs no [Unit.Drain] before.
//
// Go cannot end a goroutine or bound its memory. Code that runs out of time is abandoned,
// and keeps its place among the runs of its unit until it returns.
package processingunit

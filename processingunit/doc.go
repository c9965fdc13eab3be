// Package processingunit runs application code next to the data that it works on. A [Unit] declares
// spaces and these kinds of functions:
//
//   - A [Method] handles a request as one transaction, which may read, write and search any space. It runs
//     on a member, and with Config.MethodsOnWorkers also on workers.
//   - A [Service] or a route of [Unit.HTTP] handles a request on any instance, member or worker.
//     [Method.Route] and [Service.Route] add a route that calls the function with JSON.
//     A [WaitingRoom] lets visitors queue for routes.
//   - [Claim] consumes a space as a job queue. Each entry is a [Job], optionally a saga of [Steps].
//     [OnDead] gets those that die.
//   - A [Timer] calls a method later. A transaction sets, moves or cancels it.
//   - [Every] runs on a schedule, in one process at a time.
//   - [Watch] receives the changes of a space, in one process at a time.
//
// A [Table] is a space that is connected to a table of a database.
//
// A unit also declares what else its functions use: a [Structure], a [Lock], a [RateLimit], and calls with
// [Method.From]. [Unit.WorkerRules] derives from the declarations what a worker needs in a secured grid.
//
// Package member turns units into a program, and package gridtest deploys them in a test.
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
// # Guarantees
//
// A handler's reads are validated when its transaction commits. Its writes commit together with its
// response, exactly once per request, wherever it has run. A handler may be run several times, so it
// must have no side effects except through its transaction.
//
// Requests for the same entry wait in a per-key queue on the partition's leader. They are served in
// arrival order and committed in batches of hundreds. A request is rejected, with grid.ErrLineFull,
// only if 16,384 are already queued.
//
// A service is not a transaction. It runs at most once for a call, unless it is Idempotent.
//
// A job runs at least once. What it does through [Job.Done] takes effect exactly once.
//
// # Limitations
//
// A handler may use 4,096 keys and 8 MiB. A call that uses several raft groups takes a two-phase commit.
// Keys that share a {tag} are always in one group, and so are the request's key and those from grid.Tx.NewUUID.
//
// A member that lacks a unit still leads its partitions, and requests for them fail with
// grid.ErrUnknownHandler. To shut a member down, close its grid, which transfers leadership. There
// is no need to call [Unit.Drain] first.
//
// Go cannot kill a goroutine or limit its memory. Code that times out is abandoned, and counts
// against its unit's concurrency limit until it returns.
package processingunit

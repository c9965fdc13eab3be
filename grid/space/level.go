package space

// Level says what the members of a grid decide and write. They agree on one for all of
// them, and raise it when the last one runs a program that knows it: a program knows every
// level up to [NewestLevel], and at each decides and writes exactly as those did for which
// it was the newest. So members of two releases side by side keep equal state, and a log
// that is read again has the outcome that it had.
//
// Whatever changes a decision of Apply, a limit or a byte that is kept or sent asks the
// level first.
type Level uint8

// The levels, and what each allows beyond the one before. A line stays as it was released.
const (
	// LevelFirst is what version 0.1.0-dev decides and writes.
	LevelFirst Level = 0
	// LevelFields lets the control state, definitions and changes have numbered fields, and
	// a replica ends at a command that it cannot read instead of refusing it.
	LevelFields Level = 1

	// LevelRows lets a command check an entry by its content, with OpCheckValue: so calls of
	// handlers that use one entry are proposed together, each over what those before it leave.
	LevelRows Level = 2

	// LevelExact lets MutAdd add to floats, an OpAck be prepared, and calls have request ids.
	// A new leader skips the time that leases have missed without one, with OpClock.
	LevelExact Level = 3

	// LevelManaged lets the control state say who may do what, which members are away and
	// which copies are under way, and lets a partition change its group. A claim is settled
	// only under the name of its own space. Waiters have owners, and OpDismiss ends their waits.
	LevelManaged Level = 4

	// LevelPacked lets the leader of a group compress the entries of its log.
	LevelPacked Level = 5

	// LevelParties lets a client send calls of handlers for one entry in one request.
	LevelParties Level = 6

	// LevelAtomic lets a command be Isolated.
	LevelAtomic Level = 7

	// LevelOrigins lets a space be replicated or eventual, and lets a partition commit writes that
	// began outside its log, each exactly once.
	LevelOrigins Level = 8

	// LevelSnapshots lets a transaction commit in its home partition with one command, and in steps.
	// It also lets readers take a snapshot of all partitions at one moment.
	LevelSnapshots Level = 9

	// LevelStructures lets an entry be a list, set, sorted set, map or stream, whose elements change
	// one by one. It also brings publish/subscribe, rate limits, ordered queries and the history of jobs.
	LevelStructures Level = 10

	// LevelOperations lets the control state hold a target number of members, and lets calls of
	// handlers carry a trace context.
	LevelOperations Level = 11

	// LevelStrict makes changes and clears by filter wait for locked matches instead of skipping them, and lets
	// a clear end at an order number. An eventual space keeps expired entries for writes that arrive late.
	// Changes of bits in one value share a copy, and count once against the budget of their command. A hash
	// that loses its last field is removed at once in any space.
	LevelStrict Level = 12

	// LevelOnePhase lets a transaction whose partitions share a raft group commit with one log entry, and lets
	// a grid keep one group while every member holds all data.
	LevelOnePhase Level = 13

	// LevelDecimal lets a space declare decimal fields, and lets predicates, mutations, orders and aggregates
	// be exact on them.
	LevelDecimal Level = 14

	// LevelOrdered lets a space record the commit order of its changes for a sink that writes whole transactions,
	// and limit the values of its fields to what the columns of a table can hold. It also lets a reader be altered,
	// and a sink keep a backlog of only its own spaces.
	LevelOrdered Level = 15

	// LevelEviction lets a space evict entries at its memory limit, and lets the grid store what a Redis dump brings.
	LevelEviction Level = 16

	// LevelJobs lets a transaction wake and delay entries, and lets an exhausted entry become a dead letter although
	// the dead-letter space has its key.
	LevelJobs Level = 17

	// LevelMethods lets a call of a handler commit in several partitions under its caller's identity, and lets a
	// transaction validate a query that has an order and a limit.
	LevelMethods Level = 18

	// LevelTables lets the entries of a table that the grid owns get back what the database has made of their rows.
	LevelTables Level = 19

	// LevelGroups lets a grid keep as few raft groups as spread its data, and lets a call of a handler commit across
	// groups under its caller's identity.
	LevelGroups Level = 20

	// LevelSharedTables lets a reader follow a table that the grid writes, and lets SQL write such a table too.
	// It also lets a planned switch of sites carry claims over.
	LevelSharedTables Level = 21

	// LevelSharedCalls lets calls of handlers share one commit across groups, each under its caller's identity.
	// It also lets the changelog describe claims and delays, and indexes a catalog of many function libraries.
	LevelSharedCalls Level = 22

	// LevelConstraints lets a space have constraints, a key of several fields, and the types of SQL for dates,
	// times of day, UUIDs and enums.
	LevelConstraints Level = 23

	// LevelColumns lets a space mark fields as columns of a table. Their filters, orders and extremes then treat null,
	// floats, arrays, collations and all years as SQL does, or are refused.
	LevelColumns Level = 24

	// LevelIndexChecks lets a transaction validate a search by an index with one check for all partitions of a group. It
	// also lets a call ask for the recorded outcome of a request id without running, and a write carry a note for a reader's sink.
	LevelIndexChecks Level = 25

	// levelCounters lets a shared table have counters, and lets a reader correct them.
	levelCounters = LevelIndexChecks

	// NewestLevel is the highest one that this program knows.
	NewestLevel = LevelIndexChecks
)

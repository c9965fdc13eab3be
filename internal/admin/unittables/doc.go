// Package unittables connects the tables that a unit declares with a reader of the unit's name.
//
// Every process that deploys such a unit publishes its declarations in the space [Space], under a lease: see [Join]. On the
// members that have a database, a [Keeper] compares them with the catalog, adds or alters the reader, and publishes its
// answers with the catalog. So a worker needs no connection, a member starts while the database is away, and a table stays
// while any running version declares it. The entries are JSON:
//
//	UNIT/member/ID, UNIT/worker/ID   the declarations of an instance
//	UNIT/state                       the unit's tables, their columns, and the answers to instances that are being deployed
//
// In a secured grid, a worker may write only the keys of workers, and those never alter the reader.
package unittables

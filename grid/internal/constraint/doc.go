// Package constraint checks the constraints that span entries, inside a transaction that the caller commits. It does no
// I/O of its own. The transaction validates all that a check has read, so the checks are serializable with it.
//
// # Unique values
//
// A search for a value would visit every partition. Instead each value has a reservation: an entry of
// private.ReservationSpace whose key is a hash of the value, and which names the entry that holds it. A write that sets a
// unique value reads and writes its reservation, so two such writes conflict.
//
// A reservation counts only while its holder still has the value. So deletes, takes and expiry need not touch it, and
// package verifier removes the stale ones later. Until that package has reserved the values of the entries that are older
// than a constraint, a write also searches the space. Two entries of a reader's space may have one value, if the database has
// refused one of them. That package then hands the reservation to the other when its holder gives up the value.
//
// # Foreign keys
//
// The write of a child reads its parent. The removal of a parent searches its children, in all partitions.
//
// # Routed tables
//
// A constraint that includes the routing column stays in one partition. Its reservations have that value as their {tag}, a parent is
// read by its tagged key, and the search for children fixes the routing field.
package constraint

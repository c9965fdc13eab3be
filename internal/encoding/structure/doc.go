// Package structure implements lists, sets, sorted sets, maps and streams as pure values.
//
// In a partition, a structure is an ordinary entry, its root, whose value is a few bytes: see [Structure.Root].
// Versions, leases, locks and WATCH work on the root. The elements are kept beside it, in a persistent
// B+tree. A [Structure] is immutable, so snapshots, readers and transactions share it in O(1).
//
// Every kind is a set of elements, each an ID and a value:
//
//	kind        ID                                         value
//	List        a position, which sorts in list order      the item
//	Set         the member                                 empty
//	SortedSet   the member                                 its score: see Score
//	Map         the field's name                           canonical msgpack, as in an entry of fields
//	Stream      an entry, group, consumer or pending entry: see stream.go
//
// A [Request] reads or modifies one structure, and runs on an [Editor]. It takes effect completely or is
// refused. Requests carry their own time and random seed, so the same requests on the same structure
// always have the same outcome: replicas agree, and a transaction can commit the requests that it has tried
// out. An editor records each modification as an [Edit], which becomes a change for watches and sinks.
// A [Builder] puts a structure together from edits, or from stored elements.
//
// A key without an entry counts as an empty structure of any kind. A structure ends with its last
// element, unless it is a stream.
package structure

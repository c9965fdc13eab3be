// Package timers stores and fires the timers of a unit's method.
//
// A timer is a plain entry with a due time and a request, in a [Queue] with an ordered index on that time. It is never
// claimed, so a transaction can always replace or remove it, and it is replicated, stored and backed up like any entry.
//
// On each member a [Poller] reads the timers that are about to be due in the partitions which that member leads. It calls
// a handler for each, which removes the timer with [Queue.Take] and runs the method in the same transaction. That
// transaction alone decides: a call does nothing unless the entry is unchanged and due. Pollers therefore need no lease, a
// stale or repeated call is harmless, and a new leader takes over as soon as it is elected.
//
// A failed attempt moves the due time ahead, and the last one moves the entry to the queue's dead-letter space. Package
// jobs lists and manages both. Package processingunit has the API for applications.
package timers

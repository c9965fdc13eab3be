// Package locks implements locks, semaphores and leader election as a ticket queue, like the lock
// recipes of ZooKeeper and etcd. Package grid exports it, and every port goes through that.
//
// A contender writes a ticket: an ordinary entry with a lease, in the partition of the lock's name.
// The tickets of a name, in the order in which they were written, are its queue. A ticket holds the
// lock if it is among the first n, where n is the smallest number of permits that it or a ticket
// before it asks for. Removing a ticket releases the lock.
//
// The guarantees follow from those of entries:
//
//   - Tickets only leave from before a ticket, and never arrive there. So a ticket that holds the lock
//     in any committed state, however old, holds it until the ticket is removed. Waiters can therefore
//     watch the queue on any replica.
//   - The fencing token is the version of the ticket's first write. Versions grow in the order of the
//     queue, also over failovers, moves and cold starts.
//   - The ticket of a dead process expires, and a name without tickets has no state.
//
// [Client] is the entry point. queue.go has the format of tickets and the rule above, acquire.go the
// life of one ticket, and feed.go the change streams that wake waiters.
package locks

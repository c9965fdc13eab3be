package hotkey

import (
	"github.com/spacegrid/spacegrid/grid/internal/keylock"
	"github.com/spacegrid/spacegrid/grid/space"
)

// A queue takes turns with the transactions of clients through the leader's advisory locks. A batch that
// would write a locked key is not proposed. The next batch locks that key before its handlers run, and so
// do the following ones for as long as others want the key.

// contend makes the queue's next batch lock a key.
func (sc *Scheduler) contend(kq *keyQueue, k keylock.Key) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if kq = kq.current(); kq.contended == nil {
		kq.contended = map[keylock.Key]keylock.Mode{}
	}
	kq.contended[k] = keylock.Exclusive
}

// lock blocks until it has the contended keys of a queue, and returns the owner of the locks. That is zero
// if there are no such keys.
func (sc *Scheduler) lock(kq *keyQueue) (owner space.TxnID, keys map[keylock.Key]keylock.Mode) {
	sc.mu.Lock()
	keys, kq.contended = kq.contended, nil
	sc.mu.Unlock()
	if keys == nil {
		return owner, nil
	}
	owner.Number = sc.arrivals.Add(1)     // no client has session 0
	_ = kq.l.Acquire(sc.ctx, owner, keys) // if it fails, so will the batch
	return owner, keys
}

// unlock releases the locks of a batch, and keeps the keys contended for which others were waiting.
func (r *callBatch) unlock() {
	if r.locked == nil {
		return
	}
	locks := r.queue.l.Locks()
	locks.Release(r.owner)
	for k := range r.locked {
		if locks.Blocked(r.owner, k.Space, []byte(k.Key), keylock.Exclusive) {
			r.sc.contend(r.queue, k)
		}
	}
}

// blocked reports whether the batch writes keys that others have locked, and marks those as contended.
func (r *callBatch) blocked() (some bool) {
	locks := r.queue.l.Locks()
	if locks.Len() == 0 {
		return false
	}
	for k := range r.overlay.entries {
		if locks.Blocked(r.owner, k.space, []byte(k.key), keylock.Write) {
			r.sc.contend(r.queue, keylock.Key{Space: k.space, Key: k.key})
			some = true
		}
	}
	if some {
		for k := range r.locked {
			r.sc.contend(r.queue, k)
		}
	}
	return some
}

// blockedKey returns a key that ops write and that a transaction has locked, if there is one.
func blockedKey(locks *keylock.Table, ops []space.Op) queueKey {
	for i := 0; i < len(ops) && locks.Len() > 0; i++ {
		if o := &ops[i]; (o.Code == space.OpWrite || o.Code == space.OpTake || o.Code == space.OpStructure) && locks.Blocked(space.TxnID{}, o.Space, o.Key, keylock.Write) {
			return keyOfOp(o)
		}
	}
	return queueKey{}
}

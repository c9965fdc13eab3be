package keylock_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/keylock"
	"github.com/spacegrid/spacegrid/grid/space"
)

func owner(n uint64) space.TxnID { return space.TxnID{Session: 1, Number: n} }

func keys(mode keylock.Mode, names ...string) map[keylock.Key]keylock.Mode {
	all := map[keylock.Key]keylock.Mode{}
	for _, name := range names {
		all[keylock.Key{Space: 1, Key: name}] = mode
	}
	return all
}

// grants waits for requests in the background, and returns a function that lists the granted ones by index.
func grants(ctx context.Context, requests ...*keylock.Request) func() string {
	granted := make([]byte, len(requests))
	for i, r := range requests {
		granted[i] = '-'
		go func() {
			if r.Wait(ctx) {
				granted[i] = '+'
			}
		}()
	}
	return func() string {
		synctest.Wait()
		return string(granted)
	}
}

// Requests are granted in arrival order, those of one shared mode together, and none overtakes a waiter.
func TestRequestsAreGrantedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table keylock.Table
		granted := grants(t.Context(),
			table.Request(owner(1), keys(keylock.Read, "a")),
			table.Request(owner(2), keys(keylock.Read, "a")),
			table.Request(owner(3), keys(keylock.Exclusive, "a", "b")),
			table.Request(owner(4), keys(keylock.Write, "b")),
			table.Request(owner(5), keys(keylock.Write, "b", "a")),
			table.Request(owner(6), keys(keylock.Read, "a")),
			table.Request(owner(7), keys(keylock.Exclusive, "c")))
		for n, want := range []string{"++----+", "++----+", "+++---+", "+++++-+", "+++++-+", "+++++++"} {
			if table.Release(owner(uint64(n))); granted() != want {
				t.Fatalf("after %d releases: %s, want %s", n, granted(), want)
			}
		}
	})
}

// A lock keeps others from its key, but not its owner, for whom a shared lock allows no write.
func TestBlocked(t *testing.T) {
	var table keylock.Table
	defer table.Request(owner(1), keys(keylock.Exclusive, "a")).Release()
	defer table.Request(owner(2), keys(keylock.Write, "a")).Release()
	defer table.Request(owner(3), keys(keylock.Read, "b")).Release()
	defer table.Request(owner(4), keys(keylock.Read, "b")).Release()
	for _, x := range []struct {
		owner   uint64
		key     string
		mode    keylock.Mode
		blocked bool
	}{
		{1, "a", keylock.Write, false}, {2, "a", keylock.Write, true}, {9, "a", keylock.Read, true},
		{9, "b", keylock.Read, false}, {3, "b", keylock.Write, true}, {9, "c", keylock.Exclusive, false},
	} {
		if table.Blocked(owner(x.owner), 1, []byte(x.key), x.mode) != x.blocked {
			t.Errorf("%+v: the opposite", x)
		}
	}
}

// The lock of a dead owner ends with its lease, and a waiter that gives up leaves nothing behind.
func TestLocksExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table keylock.Table
		table.Request(owner(1), keys(keylock.Exclusive, "a"))
		short, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		began := time.Now()
		if table.Request(owner(2), keys(keylock.Exclusive, "a")).Wait(short) {
			t.Fatal("a lock is granted twice")
		}
		last := table.Request(owner(3), keys(keylock.Exclusive, "a"))
		if !last.Wait(t.Context()) || time.Since(began) != keylock.Lease {
			t.Fatalf("the lock was free after %v", time.Since(began))
		}
		if last.Release(); table.Len() != 0 {
			t.Fatalf("%d requests are left", table.Len())
		}
	})
}

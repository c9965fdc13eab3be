package cluster

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// put writes an entry on the fast path if possible, and on the regular path otherwise. It reports
// which one it used.
func put(t *testing.T, n *localNode, d *directAccess, id space.ID, key, value string) (direct bool) {
	t.Helper()
	ops := []space.Op{{Code: space.OpWrite, Space: id, Key: []byte(key), Value: []byte(value)}}
	if n.Direct(d) {
		defer d.Close()
		results := make([]space.Result, 1)
		if d.Do(at(n.Router(), key), ops, results) {
			if results[0].Code != space.OK {
				t.Errorf("%s: %v", key, results[0].Code)
			}
			return true
		}
	}
	return false
}

// Members that join a single member get every acknowledged write, logged or not, including those
// made while they join. The first join turns the fast path off.
func TestJoiningMembersHaveWhatWasWrittenDirectly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 1, NodeConfig{})
		g.start("a")
		g.ready()
		n := g.nodes["a"]
		id := defaultSpace(t, n.Router())
		stop, wg := make(chan struct{}), sync.WaitGroup{}
		const writers = 4
		var direct, logged, last [writers]int
		for w := range writers {
			wg.Go(func() {
				var d directAccess
				for i := 1; ; i++ {
					select {
					case <-stop:
						return
					case <-time.After(time.Millisecond):
					}
					key, value := fmt.Sprint("w", w, "-", i%50), fmt.Sprint(i)
					if put(t, n, &d, id, key, value) {
						direct[w]++
					} else {
						write(t, n.Router(), id, key, value)
						logged[w]++
					}
					last[w] = i
				}
			})
		}
		time.Sleep(time.Second)
		g.start("b", "c")
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		time.Sleep(time.Second)
		var d directAccess
		if put(t, n, &d, id, "k", "v") {
			t.Error("a member among others applies what they do not hear of")
		}
		close(stop)
		wg.Wait()
		g.agree()
		g.crash("a")
		r := g.nodes["b"].Router()
		for w := range writers {
			if direct[w] == 0 || logged[w] == 0 {
				t.Errorf("writer %d: %d writes were direct, %d went through the log", w, direct[w], logged[w])
			}
			for i := last[w]; i > max(0, last[w]-50); i-- {
				if v, _ := read(t, r, id, fmt.Sprint("w", w, "-", i%50)); v != fmt.Sprint(i) {
					t.Errorf("writer %d: %d was acknowledged, the others have %q", w, i, v)
				}
			}
		}
	})
}

// The fast path and the log behave the same: leases expire, claims hide entries, new and dropped
// spaces are handled, and a blocked caller gets its entry.
func TestDirectAndLoggedAreOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := alone(t, NodeConfig{})
		r := n.Router()
		id := defaultSpace(t, r)
		var d directAccess
		if !put(t, n, &d, id, "a", "1") {
			t.Fatal("a lone member in memory does not apply directly")
		}
		if v, _ := read(t, r, id, "a"); v != "1" {
			t.Errorf("a written directly is %q for everybody", v)
		}
		write(t, r, id, "a", "2")
		get := func(key string) (string, bool) {
			var found Found
			if !n.Direct(&d) {
				t.Fatal("the member is not alone any more")
			}
			defer d.Close()
			ok := d.Get(&Get{Partition: at(r, key), Space: id, Key: []byte(key)}, &found)
			return string(found.Entry.Value), ok
		}
		if v, ok := get("a"); !ok || v != "2" {
			t.Errorf("a is %q, %v", v, ok)
		}
		one(t, r, "leased", space.Op{Code: space.OpWrite, Space: id, Key: []byte("leased"), Value: []byte("v"), Lease: time.Second})
		if v, ok := get("leased"); !ok || v != "v" {
			t.Errorf("a leased entry is %q, %v", v, ok)
		}
		time.Sleep(time.Second)
		if v, ok := get("leased"); ok && v != "" {
			t.Errorf("after its lease it is %q", v)
		}
		if put(t, n, &d, 99, "a", "1") {
			t.Error("a write into no space was carried out directly")
		}

		// A command blocks on the regular path for an entry that is written on the fast path.
		got := make(chan space.Reply)
		go func() {
			c := &Call{Partition: at(r, "job"), Ops: []space.Op{{Code: space.OpTake, Space: id, Key: []byte("job"), Wait: time.Minute, Flags: space.FlagReturn}}}
			r.Wait(t.Context(), c)
			got <- c.Reply
		}()
		time.Sleep(time.Second)
		if !put(t, n, &d, id, "job", "dig") {
			t.Error("a write that somebody waits for is not carried out directly")
		}
		if reply := <-got; reply.Err() != nil || string(reply.Results[0].Entries[0].Value) != "dig" {
			t.Errorf("who waited got %+v", reply)
		}
	})
}

// A single member with a data directory reads its acknowledged writes on the fast path, and never
// writes around its log. Once other members could lead, reads need a quorum check.
func TestALoneMemberWithAFolderReadsDirectly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 1, NodeConfig{Dir: "data"})
		g.start("a")
		g.ready()
		n := g.nodes["a"]
		r := n.Router()
		id := defaultSpace(t, r)
		var d directAccess
		get := func(key string) (string, bool) {
			if !n.Direct(&d) {
				return "", false
			}
			defer d.Close()
			var found Found
			ok := d.Get(&Get{Partition: at(r, key), Space: id, Key: []byte(key)}, &found)
			return string(found.Entry.Value), ok
		}
		for _, want := range []string{"1", "2"} {
			write(t, r, id, "k", want)
			if v, ok := get("k"); !ok || v != want {
				t.Errorf("after %s was written it reads %q, %v", want, v, ok)
			}
		}
		if put(t, n, &d, id, "k", "3") {
			t.Error("a write has gone past the log")
		}
		one(t, r, "leased", space.Op{Code: space.OpWrite, Space: id, Key: []byte("leased"), Value: []byte("v"), Lease: time.Second})
		time.Sleep(time.Second)
		if v, ok := get("leased"); ok && v != "" {
			t.Errorf("after its lease it is %q", v)
		}
		g.start("b", "c")
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		for _, n = range g.nodes {
			for i := range 50 {
				if _, ok := get(fmt.Sprint(i)); ok {
					t.Fatalf("%s reads without asking the others", n.Name())
				}
			}
		}
	})
}

package integration_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/reader"
)

// vault is a space with a memory limit on three members, and what it has to hold.
type vault struct {
	*trio
	ctx  context.Context
	want map[string]string
}

const (
	vaultLimit   = 512 << 10
	vaultEntries = 6_000 // of some 150 bytes: twice the limit
)

func openVault(t *testing.T, change ...func(*grid.Config)) *vault {
	// Few changes are kept, so that a new store cannot follow from the first on. Writes wait
	// for room as long as the stores of a slow machine take.
	tune := func(n *cluster.NodeConfig) { n.RetentionBytes, n.HoldBackWait = 64<<10, time.Minute }
	x := newTrio(t, append(change, func(c *grid.Config) { c.Tune = tune })...)
	// The timeout only ends a test that hangs. Under the race detector on a busy machine, one takes minutes.
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	t.Cleanup(cancel)
	v := &vault{trio: x, ctx: ctx, want: map[string]string{}}
	def := space.Definition{Name: "vault", Shape: space.ShapeBytes, MemoryLimit: vaultLimit}
	if _, err := x.members[0].CreateSpace(ctx, def); err != nil {
		t.Fatal(err)
	}
	return v
}

// fill writes entries from one number to another through a member.
func (v *vault) fill(member, from, to int) {
	v.t.Helper()
	for from < to {
		var ops []space.Op
		for ; from < to && len(ops) < 500; from++ {
			key := fmt.Sprint("key", from)
			v.want[key] = strings.Repeat(fmt.Sprint(from, " "), 20)
			ops = append(ops, space.Op{Code: space.OpWrite, Key: []byte(key), Value: []byte(v.want[key])})
		}
		for _, r := range v.run(member, ops) {
			if r.Code != space.OK {
				v.t.Fatal(r.Code)
			}
		}
	}
}

// run carries out operations one by one.
func (v *vault) run(member int, ops []space.Op) []space.Result {
	v.t.Helper()
	g := v.members[member]
	def, err := g.Describe(v.ctx, "vault")
	if err != nil {
		v.t.Fatal(err)
	}
	b := g.NewBatch()
	for _, o := range ops {
		o.Space = def.ID
		b.Do(o)
	}
	if err := g.Run(v.ctx, b); err != nil {
		v.t.Fatal(err)
	}
	results := make([]space.Result, len(ops))
	for i := range ops {
		r, err := b.Result(i)
		var refused *space.Error
		if err != nil && !errors.As(err, &refused) {
			v.t.Fatal(err)
		} else if err != nil {
			r.Code = refused.Code
		}
		results[i] = r
	}
	return results
}

// holds compares every entry that is to be there, as read through a member.
func (v *vault) holds(member int) {
	v.t.Helper()
	g := v.members[member]
	def, err := g.Describe(v.ctx, "vault")
	if err != nil {
		v.t.Fatal(err)
	}
	b := g.NewBatch()
	var keys []string
	check := func() {
		if err := g.Run(v.ctx, b); err != nil {
			v.t.Fatal(err)
		}
		for i, key := range keys {
			if e, err := b.Entry(i); err != nil || string(e.Value) != v.want[key] {
				v.t.Fatalf("%s through member %d is %q, %v", key, member, e.Value, err)
			}
		}
		b.Reset()
		keys = keys[:0]
	}
	for key := range v.want {
		b.Get(def.ID, []byte(key))
		if keys = append(keys, key); len(keys) == 400 {
			check()
		}
	}
	check()
}

// spaceUse is what Inspect("spaces") tells of the vault.
type spaceUse struct {
	Name     string `json:"name"`
	Entries  int    `json:"entries"`
	Archived int    `json:"archived"`
	Memory   int64  `json:"memory_bytes"`
	Hits     uint64 `json:"hits"`
	Misses   uint64 `json:"misses"`
}

func (v *vault) use(member int) spaceUse {
	v.t.Helper()
	b, err := v.members[member].Inspect(v.ctx, grid.MemberID(v.configs[member].Name), "spaces")
	var all []spaceUse
	if err == nil {
		err = json.Unmarshal(b, &all)
	}
	if err != nil {
		v.t.Fatal(err)
	}
	for _, u := range all {
		if u.Name == "vault" {
			return u
		}
	}
	return spaceUse{}
}

// settles waits until every member has everything and is within the limit.
func (v *vault) settles() {
	v.t.Helper()
	for i := range v.members {
		u := v.use(i)
		for begun := time.Now(); u.Memory > vaultLimit || u.Archived == 0 || u.Entries != len(v.want); u = v.use(i) {
			if time.Since(begun) > time.Minute {
				v.t.Fatalf("member %d has %+v, and %d entries are to be there", i, u, len(v.want))
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
}

// TestASpaceLargerThanItsMemory: a space with a memory limit keeps to it and holds every
// entry all the same, through every member, whatever is done with those in the archive;
// also on a member that has lost its store, and after a start from stores alone.
func TestASpaceLargerThanItsMemory(t *testing.T) {
	t.Parallel()
	v := openVault(t)
	v.fill(0, 0, vaultEntries)
	v.settles()
	for i := range v.members {
		v.holds(i)
	}
	v.change()
	v.holds(1)

	const lost = 2
	v.stop(lost)
	if err := os.RemoveAll(filepath.Join(v.configs[lost].Dir, "store")); err != nil {
		t.Fatal(err)
	}
	v.fill(0, vaultEntries, vaultEntries+100)
	if err := v.start(lost); err != nil {
		t.Fatal(err)
	}
	v.ready(lost)
	v.stored(lost)
	v.holds(lost)
	for i := range v.members {
		v.stop(i)
	}
	v.stores(lost)

	for i := range v.members {
		if err := os.RemoveAll(filepath.Join(v.configs[i].Dir, "raft")); err != nil {
			t.Fatal(err)
		}
	}
	for i := range v.members {
		if err := v.start(i); err != nil {
			t.Fatal(err)
		}
	}
	for i := range v.members {
		v.ready(i)
	}
	v.settles()
	v.holds(0)
}

// change does to archived entries what may be done by key.
func (v *vault) change() {
	v.t.Helper()
	var ops []space.Op
	for i := range 300 {
		key := fmt.Sprint("key", i*19)
		o := space.Op{Key: []byte(key)}
		switch i % 4 {
		case 0:
			o.Code, o.Mode, o.Value = space.OpWrite, space.ModeInsert, []byte("not this")
		case 1:
			o.Code, o.Flags = space.OpTake, space.FlagReturn
		case 2:
			o.Code, o.Mutations = space.OpChange, []space.Mutation{{Code: space.MutAppend, Arg: []byte("+")}}
		case 3:
			o.Code, o.Mode, o.Value = space.OpWrite, space.ModeInsert, []byte("new")
			o.Key = fmt.Append(nil, "new", i)
			key = string(o.Key)
		}
		ops = append(ops, o)
		r := v.run(i%3, ops[i:])[0]
		switch i % 4 {
		case 0:
			if r.Code != space.CodeExists {
				v.t.Fatalf("an insert over %s: %v", key, r.Code)
			}
		case 1:
			if r.Code != space.OK || string(r.Entries[0].Value) != v.want[key] {
				v.t.Fatalf("%s is taken as %+v", key, r)
			}
			delete(v.want, key)
			if r := v.run(i%3, ops[i:])[0]; r.Code != space.CodeNotFound {
				v.t.Fatalf("%s is taken again: %v", key, r.Code)
			}
		case 2:
			v.want[key] += "+"
		case 3:
			v.want[key] = "new"
		}
	}
}

// stores compares what a stopped member's store holds.
func (v *vault) stores(member int) {
	v.t.Helper()
	s, err := store.Open(store.Config{Dir: filepath.Join(v.configs[member].Dir, "store"), ReadOnly: true, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		v.t.Fatal(err)
	}
	defer func() {
		if err := s.Close(); err != nil {
			v.t.Error(err)
		}
	}()
	got := map[string]string{}
	for p := range space.PartitionID(v.configs[member].Partitions) {
		_, err := reader.New(s).Scan(v.ctx, p, func(_ space.ID, e space.Entry) error {
			got[string(e.Key)] = string(e.Value)
			return nil
		})
		if err != nil {
			v.t.Fatal(err)
		}
	}
	for key, want := range v.want {
		if got[key] != want {
			v.t.Fatalf("the store of member %d has %q under %s, want %q", member, got[key], key, want)
		}
	}
	if len(got) != len(v.want) {
		v.t.Fatalf("the store of member %d has %d entries, want %d", member, len(got), len(v.want))
	}
}

// TestAQueryCanIncludeTheArchive: with the option a query yields every entry of a space with a
// memory limit that is there all the while exactly once, through every member, while
// others are brought back, archived, written and removed; and nothing that does not pass.
func TestAQueryCanIncludeTheArchive(t *testing.T) {
	t.Parallel()
	v := openVault(t)
	v.fill(0, 0, vaultEntries)
	v.settles()
	ctx, stop := context.WithCancel(v.ctx)
	var unrest sync.WaitGroup
	unrest.Go(func() { v.stir(ctx) })
	for i := range 6 {
		v.queried(i%3, grid.QueryOptions{Archive: true})
	}
	stop()
	unrest.Wait()
	for i := range v.members {
		v.queried(i, grid.QueryOptions{Archive: true, Local: true})
	}
	n := 0
	for _, err := range v.members[1].Query(v.ctx, "vault", nil, grid.QueryOptions{Archive: true, Limit: 3000}) {
		if err != nil {
			t.Fatal(err)
		}
		n++
	}
	if n != 3000 {
		t.Errorf("of %d entries with a limit of 3000 come %d", vaultEntries, n)
	}
}

// stir has entries come back from the archive and others go there, until ctx ends.
func (v *vault) stir(ctx context.Context) {
	g := v.members[0]
	def, err := g.Describe(ctx, "vault")
	b := g.NewBatch()
	for i := 0; err == nil && ctx.Err() == nil; i++ {
		b.Reset()
		for j := range 100 {
			b.Get(def.ID, fmt.Append(nil, "key", (i/2*100+j)%vaultEntries)) // what is read twice comes back
			key := fmt.Append(nil, "other", (i*100+j)%2000)
			b.Do(space.Op{Code: space.OpWrite, Space: def.ID, Key: key, Value: make([]byte, 100)})
			b.Do(space.Op{Code: space.OpTake, Space: def.ID, Key: fmt.Append(nil, "other", (i*100+j+1000)%2000)})
		}
		err = g.Run(ctx, b)
	}
	if ctx.Err() == nil {
		v.t.Error(err)
	}
}

// queried compares what a query through a member yields with every entry that is to be
// there.
func (v *vault) queried(member int, o grid.QueryOptions) {
	v.t.Helper()
	seen := map[string]bool{}
	for e, err := range v.members[member].Query(v.ctx, "vault", nil, o) {
		key := string(e.Key)
		want, lasting := v.want[key]
		switch {
		case err != nil:
			v.t.Fatal(err)
		case seen[key]:
			v.t.Fatalf("%s comes twice", key)
		case lasting && string(e.Value) != want:
			v.t.Fatalf("%s is %q", key, e.Value)
		}
		seen[key] = true
	}
	for key := range v.want {
		if !seen[key] {
			v.t.Fatalf("%s is missing among %d entries through member %d", key, len(seen), member)
		}
	}
}

// BenchmarkArchiveReads reads single entries of three members by key, of a space with a
// memory limit and of one without, and tells what that costs all of them.
func BenchmarkArchiveReads(b *testing.B) {
	const entries = 4 * vaultEntries
	for _, limit := range []int64{0, vaultLimit} {
		b.Run(fmt.Sprint("limit=", limit), func(b *testing.B) {
			x := newTrio(b)
			def, err := x.members[0].CreateSpace(b.Context(), space.Definition{Name: "vault", Shape: space.ShapeBytes, MemoryLimit: limit})
			if err != nil {
				b.Fatal(err)
			}
			v := &vault{trio: x, ctx: b.Context(), want: map[string]string{}}
			v.fill(0, 0, entries)
			if limit > 0 {
				v.settles()
			}
			begun := processorTime(b)
			b.SetParallelism(32)
			b.ResetTimer()
			b.RunParallel(func(pb *testing.PB) {
				batch := x.members[0].NewBatch()
				for pb.Next() {
					batch.Reset()
					batch.Get(def.ID, fmt.Append(nil, "key", rand.IntN(entries)))
					if err := x.members[0].Run(b.Context(), batch); err != nil {
						b.Error(err)
						return
					}
				}
			})
			b.ReportMetric(float64((processorTime(b)-begun).Microseconds())/float64(b.N), "cpu-µs/op")
		})
	}
}

// processorTime is what this process has used.
func processorTime(b *testing.B) time.Duration {
	var use syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &use); err != nil {
		b.Fatal(err)
	}
	return time.Duration(use.Utime.Nano() + use.Stime.Nano())
}

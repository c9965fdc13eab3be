package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/harness"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// changeLine is a line of GET /v1/changes.
type changeLine struct {
	Op        string `json:"op"`
	Space     string `json:"space"`
	Partition int    `json:"partition"`
	Seq       uint64 `json:"seq"`
	Key       string `json:"key"`
	Value     struct {
		N int `json:"n"`
	} `json:"value"`
	Reason string `json:"reason"`
	Cursor string `json:"cursor"`
}

// written is one write as its writer, and as a reader of changes, knows it.
type written struct {
	space, key string
	version    uint64
	n          int
}

// truth is what writers were told has been done.
type truth struct {
	mu  sync.Mutex
	all map[written]bool
}

// counter is an entry of the test.
type counter struct {
	ID string `grid:"id,key"`
	N  int    `grid:"n"`
}

// write writes counters into a space, one after the other, until ctx ends. What has
// failed or is unknown is not part of the truth.
func (x *truth) write(ctx context.Context, to *grid.Space[counter], writer int) {
	for n := 0; ctx.Err() == nil; n++ {
		c := counter{ID: fmt.Sprintf("w%d-%d", writer, n%50), N: n}
		if v, err := to.Write(ctx, c); err == nil {
			x.mu.Lock()
			x.all[written{to.Definition().Name, c.ID, uint64(v), n}] = true
			x.mu.Unlock()
		}
	}
}

// changeReader is a client that keeps what lies before the cursors that it gets, and
// goes on from the last one whatever becomes of a connection.
type changeReader struct {
	t      *testing.T
	cursor string
	seen   map[written]int
	last   map[int]uint64 // Seq by partition
	resets map[string]int // by reason
	// present is what there was in snapshots: versions by space and key.
	present map[[2]string]uint64
}

// read follows changes at an address until the answer or its connection ends.
func (r *changeReader) read(addr, query string) (lines int, err error) {
	req, err := http.NewRequestWithContext(r.t.Context(), http.MethodGet, "http://"+addr+"/v1/changes?"+query+"&cursor="+r.cursor, http.NoBody)
	if err != nil {
		return 0, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		b, err := io.ReadAll(resp.Body)
		return 0, errors.Join(fmt.Errorf("%s: %s", resp.Status, b), err)
	}
	var since []changeLine
	for in := bufio.NewReader(resp.Body); ; {
		text, err := in.ReadBytes('\n')
		if err != nil {
			return lines, nil // what came since the last cursor comes again
		}
		var c changeLine
		if err := json.Unmarshal(text, &c); err != nil {
			return lines, fmt.Errorf("%w in %s", err, text)
		}
		if since = append(since, c); c.Cursor != "" {
			for i := range since {
				r.keep(&since[i])
			}
			lines += len(since)
			since, r.cursor = since[:0], c.Cursor
		}
	}
}

func (r *changeReader) keep(c *changeLine) {
	w := written{c.Space, c.Key, c.Seq, c.Value.N}
	switch c.Op {
	case "written", "updated":
		r.seen[w]++
		// Definitions of spaces have numbers too, and no line.
		if at := r.last[c.Partition]; c.Seq <= at {
			r.t.Errorf("partition %d: change %d follows %d", c.Partition, c.Seq, at)
		}
		r.last[c.Partition] = c.Seq
	case "snapshot":
		r.present[[2]string{c.Space, c.Key}] = c.Seq
	case "reset":
		r.resets[c.Reason]++
	}
}

// Whoever follows the changes of a grid over HTTP gets each of them once and in order,
// though the member that it reads from is killed and it goes on at another one; and
// when the grid has started from its stores, it is told to begin again, and with what.
func TestChangesOverAKillAndAColdStart(t *testing.T) {
	t.Parallel()
	busyCluster.Lock()
	t.Cleanup(busyCluster.Unlock)
	binary, err := exec.LookPath("spacegrid") // which is this test, see TestMain
	if err != nil {
		t.Fatal(err)
	}
	ctx := t.Context()
	l, err := lab.Open(ctx, lab.Config{
		Folder: t.TempDir(), Binary: binary, Members: 3, Groups: 3, Doors: true, DiskBytes: harness.NoDisks,
		Flags: []string{"--durability", "disk", "--partitions", "16"},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := l.End(); err != nil {
			t.Error(err)
		}
	}()
	start := func() *grid.Grid {
		t.Helper()
		if err := errors.Join(l.StartAll(), l.AwaitSettled(ctx)); err != nil {
			t.Fatal(err)
		}
		g, err := l.Connect(ctx)
		if err != nil {
			t.Fatal(err)
		}
		return g
	}
	g := start()
	defer func() { _ = g.Close() }()
	var spaces []*grid.Space[counter]
	for _, name := range []string{"orders", "seats"} {
		s, err := grid.OpenSpace[counter](ctx, g, name)
		if err != nil {
			t.Fatal(err)
		}
		spaces = append(spaces, s)
	}

	r := &changeReader{t: t, seen: map[written]int{}, last: map[int]uint64{}, resets: map[string]int{}, present: map[[2]string]uint64{}}
	const query = "spaces=orders,seats"
	if _, err := r.read(l.Door("http", 0), query+"&wait=0s"); err != nil || r.cursor == "" {
		t.Fatalf("no cursor to begin with: %v", err)
	}
	told := truth{all: map[written]bool{}}
	writing, stop := context.WithCancel(ctx)
	defer stop()
	var writers sync.WaitGroup
	for i := range 4 {
		writers.Go(func() { told.write(writing, spaces[i%len(spaces)], i) })
	}
	killed := make(chan struct{})
	go func() {
		defer close(killed)
		time.Sleep(3 * time.Second)
		l.Member(0).Kill()
	}()
	first, err := r.read(l.Door("http", 0), query)
	if err != nil {
		t.Fatal(err)
	}
	<-killed

	// The writers go on for three seconds, and for longer if nothing has been read since the kill.
	second := 0
	for since := time.Now(); time.Since(since) < 3*time.Second || second == 0 && time.Since(since) < time.Minute; {
		lines, err := r.read(l.Door("http", 1), query+"&limit=1000&wait=1s")
		if err != nil {
			t.Fatal(err)
		}
		second += lines - 1 // without the end
	}
	stop()
	writers.Wait()

	// The third member may lag, so it is read until it has sent every acknowledged write, and then nothing more.
	missing := func() bool {
		for w := range told.all {
			if r.seen[w] == 0 {
				return true
			}
		}
		return false
	}
	for since, lines := time.Now(), 0; (lines != 1 || missing()) && time.Since(since) < time.Minute; {
		if lines, err = r.read(l.Door("http", 2), query+"&wait=1s"); err != nil {
			t.Fatal(err)
		}
	}
	if first == 0 || second == 0 || len(told.all) == 0 {
		t.Fatalf("%d lines before the kill, %d after it, %d writes: this proves nothing", first, second, len(told.all))
	}
	for w := range told.all {
		if r.seen[w] != 1 {
			t.Errorf("%+v was written and seen %d times", w, r.seen[w])
		}
	}
	if len(r.resets) > 0 {
		t.Errorf("resets: %v", r.resets)
	}
	t.Logf("%d writes acknowledged, %d seen; %d lines before the kill and %d after it", len(told.all), len(r.seen), first, second)

	if err := errors.Join(l.Member(0).Start(), l.AwaitWhole(ctx)); err != nil {
		t.Fatal(err)
	}
	if _, err := l.AwaitPump(ctx, time.Minute); err != nil {
		t.Fatal(err)
	}
	_ = g.Close()
	if err := l.StopAll(); err != nil {
		t.Fatal(err)
	}
	for _, m := range l.All() {
		if err := m.RemoveLogs(); err != nil {
			t.Fatal(err)
		}
	}
	g = start()
	if _, err := r.read(l.Door("http", 0), query+"&wait=0s"); err != nil {
		t.Fatal(err)
	}
	if len(r.resets) != 1 || r.resets["history"] != g.Partitions() {
		t.Errorf("after a cold start the resets are %v", r.resets)
	}
	want := 0
	for _, name := range []string{"orders", "seats"} {
		for e, err := range g.Query(ctx, name, nil, grid.QueryOptions{}) {
			if err != nil {
				t.Fatal(err)
			}
			want++
			if has := r.present[[2]string{name, string(e.Key)}]; has != uint64(e.Version) {
				t.Errorf("%s/%s is of version %d, in the snapshot of %d", name, e.Key, e.Version, has)
			}
		}
	}
	if want == 0 || len(r.present) != want {
		t.Errorf("%d entries in the snapshot, %d in the grid", len(r.present), want)
	}
}

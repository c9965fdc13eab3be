package postgres_test

import (
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
)

type note struct {
	ID   int    `grid:"id,key"`
	Text string `grid:"text"`
}

func (s *shop) sink() grid.SinkStatus {
	s.Helper()
	b, err := s.g.Inspect(s.bounded(), s.g.Members()[0].ID, "sinks")
	s.must(err)
	var all []grid.SinkStatus
	s.must(json.Unmarshal(b, &all))
	return all[slices.IndexFunc(all, func(x grid.SinkStatus) bool { return x.Sink == "shop" })]
}

// While its database is down, a required sink neither counts nor keeps nor holds back the writes to other spaces.
// Its own are held back at the limit, and all arrive without a resync.
func TestOutageConcernsOnlyTheSinksSpaces(t *testing.T) {
	t.Parallel()
	const limit, size = 512 << 10, 4 << 10
	var own postgrestest.Shared
	t.Cleanup(func() { _ = own.Close() }) // the server may be stopped
	server, config := own.Server(t), grid.Config{Tune: func(n *cluster.NodeConfig) {
		n.RetentionBytes, n.BacklogBytes, n.HoldBackWait = limit/4, limit, -1
	}}
	s := openShop(t, server, "CREATE TABLE notes (id int PRIMARY KEY, text text); INSERT INTO notes VALUES (0, 'deleted')", config)
	s.read("{table: notes, owner: grid}")
	s.must(s.g.FlushSink(s.bounded(), "shop"))
	notes, other, text, before := spaceOf[note](s, "notes"), spaceOf[note](s, "other"), strings.Repeat("x", size), s.sink()
	s.must(server.Stop())
	writeOthers := func() {
		t.Helper()
		for i := range 3 * limit / size {
			_, err := other.Write(s.bounded(), note{i, text})
			s.must(err)
			time.Sleep(2 * time.Millisecond) // backpressure is updated four times a second
		}
	}
	writeOthers()
	if st := s.sink(); st.BacklogChanges != 0 || st.LagMillis != 0 {
		t.Errorf("without changes of its own: %+v", st)
	}
	version, err := other.Write(s.bounded(), note{ID: 1})
	s.must(err)
	s.must(s.g.WaitDurable(s.bounded(), space.PartitionOf([]byte("1"), s.g.Partitions()), version))

	_, err = notes.Delete(s.bounded(), 0)
	s.must(err)
	written := 0
	for ; err == nil && written < 4*limit/size; time.Sleep(5 * time.Millisecond) {
		if _, err = notes.Write(s.bounded(), note{written + 1, text}); err == nil {
			written++
		}
	}
	if !errors.Is(err, grid.ErrHeldBack) || written < limit/size/2 {
		t.Errorf("after %d writes of its own: %v", written, err)
	}
	writeOthers()
	if st := s.sink(); st.BacklogChanges != uint64(written+1) {
		t.Errorf("after %d changes of its own: %+v", written+1, st)
	}

	s.must(server.Restart())
	s.wantInTable("SELECT concat(min(id), ' ', count(*)) FROM notes", "1 "+strconv.Itoa(written))
	if st := s.sink(); st.BacklogChanges != 0 || st.Resyncs != before.Resyncs || st.Durable-before.Durable != uint64(written+1) {
		t.Errorf("in the end: %+v, from %+v", st, before)
	}
}

// endSessions ends all other sessions of the database, and waits until they are gone.
func (s *shop) endSessions() {
	s.Helper()
	s.sql("SELECT count(pg_terminate_backend(pid, 10000)) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()")
}

// A database that has ended the sessions, and takes new ones, fails no look-up.
func TestLookUpAfterLostConnections(t *testing.T) {
	t.Parallel()
	s := newShop(t, "CREATE TABLE notes (id int PRIMARY KEY, text text); INSERT INTO notes SELECT generate_series(1, 9), 'x'; CREATE TABLE others AS TABLE notes; ALTER TABLE others ADD PRIMARY KEY (id)")
	s.read("{table: notes, owner: grid, load: on-miss}, {table: others, load: on-miss}")
	for id := 1; id <= 3; id++ {
		for _, name := range []string{"notes", "others"} {
			got, err := spaceOf[note](s, name).Read(s.bounded(), id)
			if s.must(err); got.Text != "x" {
				t.Errorf("%s has %+v", name, got)
			}
			s.endSessions()
		}
	}
}

// While the database is away, the host cannot tell what migrations and cascades have done. A wait for the reader then ends with
// a difference, also after a restart of the grid.
func TestWaitDuringAnOutage(t *testing.T) {
	t.Parallel()
	var own postgrestest.Shared
	t.Cleanup(func() { _ = own.Close() }) // the server may be stopped
	server, config := own.Server(t), grid.Config{Dir: t.TempDir()}
	configureOwned(&config)
	g, err := grid.Open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	o := newWritten(t, g, server.NewDatabase(t), `CREATE TABLE parents (id int PRIMARY KEY); INSERT INTO parents VALUES (1);
		CREATE TABLE t (id int PRIMARY KEY, n int, parent int); INSERT INTO t VALUES (1, 1, 1)`, "{table: parents, owner: grid}, {table: t, owner: grid}")
	t.Cleanup(func() { o.must(o.g.Close()) })
	o.flush()
	o.sql("ALTER TABLE t ALTER n TYPE bigint USING n * 100, ADD FOREIGN KEY (parent) REFERENCES parents ON DELETE SET NULL")
	o.must(server.Stop())
	o.mentions(o.wait(), "the database cannot be read")
	o.must(server.Restart())
	o.settle()
	o.wantEntry("1", `{"id":1,"n":100,"parent":1}`)

	o.commit("parents 1")
	o.flush()
	o.must(server.Stop())
	o.must(g.Close())
	o.g, err = grid.Open(t.Context(), config)
	o.must(err)
	o.mentions(o.wait(), "the database cannot be read")
	o.must(server.Restart())
	o.settle()
	o.wantEntry("1", `{"id":1,"n":100,"parent":null}`)
}

package postgres_test

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/reader/postgres"
)

// A cold start ends all delays, but its jobs go on waiting, and then follow their verdicts. The verdicts of a restored grid's jobs
// have been carried out by the original, so they wait for an operator, where the alarm sees them.
func TestJobWaitsOverARestartAndARestore(t *testing.T) {
	t.Parallel()
	dsn, original, restored := postgres.Shared.Server(t).NewDatabase(t), grid.Config{Dir: t.TempDir()}, grid.Config{Dir: t.TempDir()}
	configureOwned(&original)
	configureOwned(&restored)
	s := &till{owned: newWritten(t, openWith(t, original), dsn, tillSchema, tablesOfTill("shared"))}

	s.must(s.unit(false).Deploy(s.bounded(), s.g))
	reopen := func(config grid.Config) {
		s.must(s.g.Close())
		s.g = openWith(t, config)
		s.must(s.g.Ready(s.bounded()))
		s.must(s.unit(false).Deploy(s.bounded(), s.g))
	}
	s.pause(true)
	s.order(tillRequest{ID: 1})
	s.order(tillRequest{ID: 2})
	s.sql("INSERT INTO t VALUES (2, 50)")
	var saved bytes.Buffer
	s.must(s.g.Backup(s.bounded(), &saved))

	reopen(original)
	s.want("", "1 2")
	s.pause(false)
	s.converge()
	s.want("1", "")

	_, err := store.RestoreWith(t.Context(), filepath.Join(restored.Dir, "store"), func([]byte) (int, error) { return restored.Partitions, nil },
		func(to *store.Store) error { return backup.Restore(t.Context(), &saved, to, "") })
	s.must(err)
	reopen(restored)
	s.want("", "1 2")
	s.pause(false)
	_, err = manage.ResumeReader(s.bounded(), s.g, s.name, manage.Side{Keep: source.OwnerGrid})
	s.must(err)
	s.order(tillRequest{ID: 3})
	s.converge()
	s.want("3", "1 2")
	s.wantUnstored()
	s.must(errors.Join(s.queue().Release(s.bounded(), []byte("1")), s.queue().Cancel(s.bounded(), []byte("2"))))
	s.want("1 3", "")
	s.remove()
}

// wantUnstored waits until the overview has a job that waits for the tables.
func (s *till) wantUnstored() {
	s.Helper()
	s.eventually("a waiting job in the overview", func() bool {
		v, err := s.g.Node().Monitor().View(s.bounded())
		return err == nil && slices.ContainsFunc(v.Queues, func(q overview.Queue) bool {
			return q.Name == "payments" && q.Unstored != nil && q.Unstored.Reader == s.name
		})
	})
}

// A database that is set back loses a verdict together with its rows. Neither that job runs, nor one whose transaction the
// stopped sink has not written, when the operator keeps the database.
func TestJobWaitsWhenTheDatabaseIsSetBack(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t, "wal_level = logical", "fsync = off")
	t.Cleanup(func() { _ = server.Close() })
	s := &till{owned: newWritten(t, openSingle(t), server.NewDatabase(t), tillSchema, tablesOfTill("shared"))}
	s.must(s.unit(false).Deploy(s.bounded(), s.g))
	s.must(server.Stop())
	restore, err := server.Save()
	s.must(errors.Join(err, server.Restart()))
	// The host gets none of these verdicts, as if it had been slow.
	s.sql(`CREATE FUNCTION hide() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.build = 1; RETURN NEW; END';
		CREATE TRIGGER hide BEFORE INSERT ON spacegrid.stage FOR EACH ROW WHEN (NEW.partition = -2) EXECUTE FUNCTION hide()`)
	s.order(tillRequest{ID: 1})
	s.order(tillRequest{ID: 3})
	s.converge()
	s.wantRow("SELECT count(*) FROM spacegrid.stage WHERE partition = -2", "2")
	s.eventually("the replicated watermarks", s.watermarksAreReplicated)
	s.must(server.Stop())
	s.order(tillRequest{ID: 1, Amount: 1, Unpaid: true})
	s.order(tillRequest{ID: 2})
	s.must(errors.Join(restore(), server.Restart()))
	s.dropSlots("true")
	s.eventually("the alarm", func() bool { return strings.Contains(s.status().Trouble, "choose a side") })
	_, err = manage.ResumeReader(s.bounded(), s.g, s.name, manage.Side{Keep: source.OwnerDatabase})
	s.must(err)
	s.order(tillRequest{ID: 4})
	s.converge()
	// The partition of order 2 has lost nothing, so its sink may have written it before the operator has chosen.
	if s.sql("SELECT count(*) FROM t WHERE id = 2") == "0" {
		s.want("4", "1 2 3")
	} else {
		s.must(ignoreNotFound(s.queue().Release(s.bounded(), []byte("2"))))
		s.want("2 4", "1 3")
	}
	s.wantRow("SELECT count(*) FROM t WHERE id IN (1, 3)", "0")
}

func ignoreNotFound(err error) error {
	if errors.Is(err, grid.ErrNotFound) {
		return nil
	}
	return err
}

// A note fits beside the defaults of a new row, however long their names are.
func TestNoteBesideManyDefaults(t *testing.T) {
	t.Parallel()
	schema := tillSchema
	for i := range 50 {
		schema += fmt.Sprintf("; ALTER TABLE t ADD c%062d int DEFAULT 0", i)
	}
	s := &till{owned: onSingle(t, schema, tablesOfTill("shared"))}
	s.must(s.unit(false).Deploy(s.bounded(), s.g))
	long := tillRequest{Key: strings.Repeat("k", 850), ID: 1, Amount: 101}
	_, err := tillOrder.CallOnce(s.bounded(), s.g, "long", long)
	s.must(err)
	if r := s.rejection("long"); r.Method != "order" || r.Request == nil {
		t.Errorf("the rejection is of method %q, with a request of %d bytes", r.Method, len(r.Request))
	}
	s.remove()
}

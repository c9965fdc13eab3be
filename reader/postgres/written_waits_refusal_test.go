package postgres_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// visitSchema has several things that can refuse a row with an error in which PostgreSQL names none of them.
const visitSchema = `
CREATE FUNCTION vetted(note text) RETURNS boolean LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN IF note = 'odd' THEN RAISE 'odd note'; END IF; RETURN true; END $$;
CREATE TABLE t (id int PRIMARY KEY, first int, last int, guest text, note text, length interval, pause interval,
	CONSTRAINT no_overlap EXCLUDE USING gist (int4range(first, last, '[]') WITH &&) WHERE (first IS NOT NULL));
CREATE FUNCTION validate() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
	IF NEW.guest = 'banned' THEN RAISE 'the guest is banned'; END IF;
	IF NEW.guest = 'zero' THEN NEW.first = 1 / (NEW.id - NEW.id); END IF;
	IF NEW.guest = 'skip' THEN RETURN NULL; END IF;
	RETURN NEW; END $$;
CREATE FUNCTION late() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN IF NEW.guest = 'late' THEN RAISE 'too late'; END IF; RETURN NULL; END $$;
CREATE TRIGGER validated BEFORE INSERT OR UPDATE ON t FOR EACH ROW EXECUTE FUNCTION validate();
CREATE CONSTRAINT TRIGGER at_commit AFTER INSERT ON t INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION late()`

func (o *owned) tryWrite(key, value string) error {
	return o.g.Transact(o.bounded(), func(tx *grid.Tx) error { return tx.Write("t", o.entry(key, value)) })
}

// A refusal names what has caused it, or nothing if several things may have.
func TestARefusalNamesItsCause(t *testing.T) {
	t.Parallel()
	o := onSingle(t, visitSchema, "{table: t, owner: grid, wait: true}")
	o.must(o.tryWrite("1", `{"first": 1, "last": 2}`))
	err := o.tryWrite("2", `{"first": 2, "last": 3}`)
	if o.wantError(err, grid.ErrDuplicate, `exclusion constraint "no_overlap"`); strings.Contains(fmt.Sprint(err), "unique") {
		t.Errorf("an exclusion constraint is called unique: %v", err)
	}
	const backwards = `{"first": 9, "last": 8}`
	refuses := func(name, value, message string) {
		t.Helper()
		err := o.tryWrite("2", value)
		o.wantViolation(err, grid.ErrCheck, name)
		o.mentions(fmt.Sprint(err), message)
	}
	refuses("validated", `{"first": 5, "last": 6, "guest": "banned"}`, "the guest is banned")
	refuses("validated", `{"first": 5, "last": 6, "guest": "zero"}`, "22012")
	refuses("at_commit", `{"first": 5, "last": 6, "guest": "late"}`, "too late")
	refuses("pause", `{"first": 5, "last": 6, "length": "1 day", "pause": "soon"}`, "22007")
	refuses("no_overlap", backwards, "22000")

	o.sql("ALTER TABLE t ADD CONSTRAINT vetted_note CHECK (vetted(note))")
	o.wait()
	refuses("vetted_note", `{"first": 5, "last": 6, "note": "odd"}`, "odd note")
	refuses("unnamed", backwards, "22000")
	o.converge()
}

// A caller is not told that a row is stored which a trigger has skipped.
func TestASkippedRowIsRefused(t *testing.T) {
	t.Parallel()
	o := onSingle(t, visitSchema+"; INSERT INTO t (id, guest) VALUES (1, 'ann')", "{table: t, owner: grid, wait: true}")
	for _, err := range []error{o.tryWrite("2", `{"guest": "skip"}`), o.change("1", grid.Set("guest", "skip"))} {
		o.wantViolation(err, grid.ErrCheck, "validated")
		o.mentions(fmt.Sprint(err), "has skipped")
	}
	o.converge()
	o.wantRow("SELECT string_agg(guest, ' ') FROM t", "ann")
}

// While SQL has locked a slot, its buyers delay no other booking, even one that shares a counter with them. They get the slot
// if SQL gives it up in time.
func TestALockedSlotDelaysNoOther(t *testing.T) {
	t.Parallel()
	eachHotel(t, func(h *hotel, _ *gridtest.Cluster) {
		conn, err := pgx.Connect(h.Context(), h.dsn)
		h.must(err)
		defer conn.Close(h.Context())
		inSQL := func(format string, args ...any) {
			_, err := conn.Exec(h.Context(), fmt.Sprintf(format, args...))
			h.must(err)
		}
		slot := 0
		// scene locks a new slot, and books another once its buyers have met the lock. It reports whether that was answered first.
		scene := func(givesUp bool) (first bool, answers []error) {
			slot += 10
			inSQL("BEGIN; INSERT INTO t VALUES (%d, %[1]d, %[1]d)", slot)
			routes, asked := []func(stay) error{h.call, h.transact, h.write}, h.waits()
			answers = make([]error, len(routes))
			var answered atomic.Bool
			var buyers sync.WaitGroup
			for i, route := range routes {
				buyers.Go(func() {
					answers[i] = route(stay{slot + 1 + i, slot, slot, "ann"})
					answered.Store(true)
				})
			}
			h.eventually("the buyers wait", func() bool { return h.waits() >= asked+uint64(len(routes)) || answered.Load() })
			h.must(h.call(stay{slot + 5, slot + 5, slot + 5, "bob"}))
			if first = !answered.Load(); !givesUp {
				buyers.Wait()
			}
			inSQL("ROLLBACK")
			buyers.Wait()
			return first, answers
		}
		// A scene is repeated if the machine has stalled for as long as a buyer waits. A shorter stall can end a leadership, and
		// with it an attempt, whose call then cannot know that it has had no effect.
		h.eventually("the other booking is answered first", func() bool {
			first, answers := scene(false)
			for _, err := range answers {
				if errors.Is(err, grid.ErrIndeterminate) {
					first = false
					continue
				}
				h.wantError(err, grid.ErrUnavailable, "has locked", "nothing was changed")
			}
			return first
		})
		h.eventually("one buyer gets the slot, and the others its refusal", func() bool {
			_, answers := scene(true)
			var booked, refused int
			for _, err := range answers {
				if err == nil {
					booked++
				} else if errors.Is(err, grid.ErrDuplicate) {
					refused++
				}
			}
			return booked == 1 && refused == len(answers)-1
		})
		h.wantBookings(h.count("receipts"))
	})
}

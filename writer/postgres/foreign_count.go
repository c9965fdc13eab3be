package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
)

// Counting foreign rows scans the mapped tables, so it is rationed.
const (
	// countDutyCycle is the pause after a count, as a multiple of the count's duration.
	countDutyCycle = 200
	// minCountPause and maxCountPause bound that pause.
	minCountPause = 5 * time.Second
	maxCountPause = time.Hour
	// quickCount is the duration up to which a count is repeated on every request.
	quickCount = 250 * time.Millisecond
	// heldRowsAge is how long the count of all rows is reused: every partition asks for it.
	heldRowsAge = time.Minute
)

// rowCensus caches the row counts that warnings and errors quote.
type rowCensus struct {
	// counting is a semaphore with one slot, held during a count of foreign rows.
	counting chan struct{}

	mu struct {
		sync.Mutex
		warnings []string      // replaced, never changed
		took     time.Duration // by the last count of foreign rows
		held     int64         // all rows of the sink
		heldErr  error
		heldAt   time.Time
	}
}

// ForeignRowWarnings returns one message for each mapped table that had rows which the sink
// did not write when they were last counted. It gives their number and a command that loads
// them. It does not block. Rows are counted in the background from the writer's first call
// on, for at most 0.5 % of the time or once an hour, and by CountForeignRows.
// An ordered writer also warns of fields that no column takes, of rows that it has overwritten, and of a resync
// of tables with triggers.
func (w *Writer) ForeignRowWarnings() []string {
	w.census.mu.Lock()
	defer w.census.mu.Unlock()
	all := slices.Concat(w.census.mu.warnings, w.unmapped.warnings(), w.diverged.warnings(), w.overwritten.warnings(time.Now()))
	if w.overwrote.Load() {
		all = append(all, "a resync has written whole entries in no order, so columns that triggers compute may be wrong (compute them again in SQL)")
	}
	return all
}

// CountForeignRows updates what ForeignRowWarnings returns, and blocks until that is done or
// ctx ends. It does nothing if the last count found no rows and took more than 250 ms. If the
// count fails, the earlier warnings stay.
func (w *Writer) CountForeignRows(ctx context.Context) {
	w.census.mu.Lock()
	skip := w.census.mu.took > quickCount && len(w.census.mu.warnings) == 0
	w.census.mu.Unlock()
	if !skip {
		w.countForeign(ctx)
	}
}

// watchForeign counts foreign rows periodically until the writer is closed.
func (w *Writer) watchForeign() {
	for {
		took := w.countForeign(w.life)
		select {
		case <-w.life.Done():
			return
		case <-time.After(min(max(took*countDutyCycle, minCountPause), maxCountPause)):
		}
	}
}

// countForeign counts the foreign rows and returns how long the tables were scanned. It
// never checks or creates tables, which a paused sink must leave alone.
func (w *Writer) countForeign(ctx context.Context) (took time.Duration) {
	select {
	case w.census.counting <- struct{}{}:
		defer func() { <-w.census.counting }()
	case <-ctx.Done():
		return 0
	}
	c := w.checked()
	if c == nil {
		return 0
	}
	var warnings []string
	var err error
	if slices.ContainsFunc(c.layouts(), func(l *layout) bool { return l.foreignRows == foreignWarn }) {
		err = w.begin(ctx, "READ ONLY", func(tx pgx.Tx) (err error) {
			began := time.Now()
			warnings, err = c.foreignWarnings(ctx, tx)
			took = time.Since(began)
			return err
		})
	}
	if err != nil && took > w.cfg.StatementTimeout/2 {
		w.log.Warn("postgres: rows that the sink did not write could not be counted in time", "sink", w.cfg.Name, "error", err)
	}
	w.census.mu.Lock()
	before := w.census.mu.warnings
	w.census.mu.took = took
	if err == nil { // any other failure is reported by the calls that feed the sink
		w.census.mu.warnings = warnings
	}
	w.census.mu.Unlock()
	for _, text := range warnings[min(len(before), len(warnings)):] {
		w.log.Warn("postgres: "+text, "sink", w.cfg.Name)
	}
	return took
}

// foreignWarnings returns a warning for each mapped table with unstamped rows, unless its
// mapping says what to do with them.
func (c *catalog) foreignWarnings(ctx context.Context, tx pgx.Tx) ([]string, error) {
	var warnings []string
	for _, name := range slices.Sorted(maps.Keys(c.mapped)) {
		l := c.mapped[name]
		if l.foreignRows != foreignWarn {
			continue
		}
		var n int64
		if err := tx.QueryRow(ctx, l.count(l.unstamped())).Scan(&n); err != nil {
			return nil, err
		}
		if n > 0 {
			warnings = append(warnings, fmt.Sprintf("table %s has %s that the sink did not write. Such a row stays until an entry with its key overwrites it. "+
				"Set foreign_rows to keep or delete in the mapping, or load the rows into the grid: %s", l.table, rowsText(n), l.loadCommand(name, l.unstamped())))
		}
	}
	return warnings, nil
}

// heldRows returns how many rows the sink has in all its tables.
func (c *rowCensus) heldRows(s *session) (int64, error) {
	c.mu.Lock()
	n, err, fresh := c.mu.held, c.mu.heldErr, time.Since(c.mu.heldAt) < heldRowsAge
	c.mu.Unlock()
	if fresh {
		return n, err
	}
	counts := []string{s.shared.count("t.sink = " + s.sql.sink)}
	for _, l := range s.mapped {
		if l.existing == nil {
			counts = append(counts, l.count(l.stamped()))
		}
	}
	err = s.tx.QueryRow(s.ctx, "SELECT ("+strings.Join(counts, ") + (")+")").Scan(&n)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.held, c.mu.heldErr, c.mu.heldAt = n, err, time.Now()
	return n, err
}

package postgres

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
)

// Writer writes the changes of partitions into a database. All methods may be
// called concurrently.
type Writer struct {
	friendAccess
	friendMethods

	cfg  Config
	log  *slog.Logger
	pool *pgxpool.Pool

	life     context.Context // ends with Close
	end      context.CancelFunc
	watching sync.WaitGroup
	server   atomic.Pointer[string] // which one answered last, nil before the first
	pooled   atomic.Bool            // a pooler stands before it

	exchanger   exchanger
	census      rowCensus
	unmapped    unmappedFields
	diverged    divergences
	overwritten overwrittenRows
	aliased     sync.Map // see followsAliases
	// overwrote says that a resync has updated rows, and that some table has triggers.
	overwrote atomic.Bool

	held atomic.Pointer[heldSet] // nil while a transaction has it, and after one has failed
	// places is what the last ordered batch has left for the next one, or nil.
	places        atomic.Pointer[placesCache]
	prepared      sync.Map // the statements of ordered batches that are prepared, as keys
	preparedCount atomic.Int64

	// mu is held while the tables are checked: whoever comes meanwhile needs what
	// comes of it.
	mu struct {
		sync.Mutex
		ready  *catalog // nil until the tables have been checked
		digest []byte   // of the last catalog, nil before the first
		closed bool
	}
}

var (
	_ datapump.Sink        = (*Writer)(nil)
	_ datapump.Resyncer    = (*Writer)(nil)
	_ datapump.DeadLetters = (*Writer)(nil)
)

// catalog is what a writer knows of its database once the tables have been
// checked. It does not change.
type catalog struct {
	sink    int16
	grid    int                // partitions of the grid, 0 if nobody has said
	letters alphabet           // of the database
	shared  *layout            // of all spaces that are not mapped
	mapped  map[string]*layout // by the name of the space
	digest  []byte             // of what determines the rows
	settled int64              // how often letters had been settled at the check
	sql     statements
	// For an ordered sink: the mapped tables with their partitions, the result of traitsStamp, and whether a mapped table
	// has deferrable triggers.
	family           []uint32
	traitsStamp      string
	deferredTriggers bool
}

// layout returns where the entries of a space rest, given its name.
func (c *catalog) layout(name string) *layout {
	if l := c.mapped[name]; l != nil {
		return l
	}
	return c.shared
}

// layouts returns every layout once.
func (c *catalog) layouts() []*layout {
	all := []*layout{c.shared}
	for _, name := range slices.Sorted(maps.Keys(c.mapped)) {
		all = append(all, c.mapped[name])
	}
	return all
}

// Open returns a writer. It does not connect: a database that is down, or not as
// it has to be, fails the first call, as it would fail a later one, and Check.
func Open(cfg Config) (*Writer, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	for i := range cfg.Mappings {
		err = errors.Join(err, cfg.Mappings[i].Validate())
	}
	if err != nil {
		return nil, err
	}
	w := &Writer{cfg: cfg, log: cfg.Logger, exchanger: exchanger{asked: make(chan struct{}, 1)}}
	w.friendMethods = friend.MethodsOf(optionalMethods{w})
	w.census.counting = make(chan struct{}, 1)
	if w.pool, err = w.newPool(); err != nil {
		return nil, err
	}
	w.life, w.end = context.WithCancel(context.Background())
	return w, nil
}

// Close ends the connections; it waits for the calls that are under way. It is
// safe to call twice.
func (w *Writer) Close() error {
	w.mu.Lock()
	w.mu.closed = true
	w.mu.Unlock()
	w.end()
	w.watching.Wait()
	w.pool.Close()
	return nil
}

// Check connects, creates the missing tables unless Config.CheckOnly is set, and
// checks all of them. It fails with a *SchemaError if one is not as it has to be.
// Every other call does the same before its first work.
func (w *Writer) Check(ctx context.Context) error {
	w.forget()
	_, err := w.catalog(ctx)
	return err
}

// forget makes the next call check the tables again.
func (w *Writer) forget() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.ready = nil
}

// checked returns what the writer knows of the database, nil if it has to be checked.
func (w *Writer) checked() *catalog {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.ready
}

// catalog returns what the writer knows of the database, after checking it if
// that has not been done.
func (w *Writer) catalog(ctx context.Context) (*catalog, error) {
	c, anew, err := w.check(ctx)
	if anew {
		w.setBack("a table was recreated")
	}
	return c, err
}

// check does what catalog says and reports whether the tables are others than when they
// were last checked.
func (w *Writer) check(ctx context.Context) (c *catalog, anew bool, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.closed {
		return nil, false, ErrClosed
	}
	if w.mu.ready != nil {
		return w.mu.ready, false, nil
	}
	modes := ""
	if w.cfg.ReadOnly {
		modes = "READ ONLY"
	}
	err = w.begin(ctx, modes, func(tx pgx.Tx) (err error) {
		c, err = w.prepare(ctx, tx)
		return err
	})
	if err != nil {
		return nil, false, explain(err)
	}
	first := w.mu.digest == nil
	if first && w.cfg.OnSetBack != nil {
		settled := c.settled
		w.watching.Go(func() { w.watch(settled) })
	}
	if first && len(c.mapped) > 0 {
		w.watching.Go(w.exchanges)
	}
	if first && len(c.mapped) > 0 && !w.cfg.ReadOnly {
		w.watching.Go(w.watchForeign)
	}
	anew = !first && !bytes.Equal(w.mu.digest, c.digest)
	w.mu.ready, w.mu.digest = c, c.digest
	return c, anew, nil
}

// prepare creates and checks the tables and finds the writer's number.
func (w *Writer) prepare(ctx context.Context, tx pgx.Tx) (*catalog, error) {
	if _, err := tx.Exec(ctx, "SELECT pg_advisory_xact_lock($1)", int64(schemaLock)); err != nil {
		return nil, err
	}
	if err := w.checkKept(ctx, tx); err != nil {
		return nil, err
	}
	relations := ownRelations(w.cfg.Schema, w.cfg.Journal)
	if w.sharesRows() {
		relations = append(relations, sharedRelations(w.cfg.Schema)...)
	}
	for _, r := range relations {
		if err := r.ensure(ctx, tx, !w.cfg.CheckOnly); err != nil {
			return nil, err
		}
	}
	schema := quote(w.cfg.Schema)
	if err := w.checkFormat(ctx, tx, schema); err != nil {
		return nil, err
	}
	c := &catalog{mapped: map[string]*layout{}}
	var encoding string
	if err := tx.QueryRow(ctx, "SELECT current_setting('server_encoding')").Scan(&encoding); err != nil {
		return nil, err
	}
	c.letters = alphabetOf(encoding)
	if err := w.number(ctx, tx, schema, c); err != nil {
		return nil, err
	}
	c.shared = sharedLayout(w.cfg.Schema, c.sink)
	for i := range w.cfg.Mappings {
		m := &w.cfg.Mappings[i]
		l, err := m.layout(c.sink)
		if err != nil {
			return nil, err
		}
		if (m.follow || m.shared || m.omit != nil || m.newRows) && !w.adoptsSettings() && !w.cfg.ReadOnly {
			return nil, &SchemaError{Table: m.Table, Problem: "follow, shared, omit and new_rows need the ordered sink of a reader", Hint: "add a reader for the table"}
		}
		if c.mapped[m.Space] = l; l.existing != nil {
			l.existing.ofReader, l.existing.space = w.cfg.Where != nil, w.aliasedSpace(m.Space)
		}
	}
	var wrong error // with any of the tables
	for _, l := range c.layouts() {
		for i := range l.columns {
			l.columns[i].letters = c.letters
		}
		var err error
		if l.existing != nil {
			err = l.bind(ctx, tx, w.cfg.ReadOnly)
		} else {
			r := l.relation()
			err = r.ensure(ctx, tx, !w.cfg.CheckOnly)
		}
		if _, ok := errors.AsType[*SchemaError](err); ok {
			wrong = joinErrors(wrong, err)
			continue
		}
		if err != nil {
			return nil, err
		}
		if l.existing != nil {
			continue
		}
		if err := tx.QueryRow(ctx, "SELECT to_regclass($1)::oid", l.table.quoted()).Scan(&l.oid); err != nil {
			return nil, err
		}
	}
	if wrong != nil {
		return nil, wrong
	}
	c.sql, c.digest = newStatements(schema, c.sink), c.contentDigest(w.cfg.Content)
	if w.cfg.ReadOnly {
		return c, nil
	}
	if err := tx.QueryRow(ctx, c.sql.settled).Scan(&c.settled); err != nil {
		return nil, err
	}
	for _, step := range []func(context.Context, pgx.Tx, *catalog) error{w.checkPlaces, w.noteRecreated, w.claimMapped, w.tellOutdated, w.readTraits} {
		if err := step(ctx, tx, c); err != nil {
			return nil, err
		}
	}
	return c, w.warn(ctx, tx)
}

// checkFormat refuses tables of another version of the writer.
func (w *Writer) checkFormat(ctx context.Context, tx pgx.Tx, schema string) error {
	var version int
	err := tx.QueryRow(ctx, "SELECT version FROM "+schema+".format").Scan(&version)
	if errors.Is(err, pgx.ErrNoRows) {
		if w.cfg.ReadOnly {
			return nil // nobody has written anything, and there is no sink either
		}
		_, err = tx.Exec(ctx, "INSERT INTO "+schema+".format VALUES ($1)", schemaFormat)
		return err
	}
	if err == nil && version != schemaFormat {
		return &SchemaError{
			Table: w.cfg.Schema + ".format", Problem: fmt.Sprintf("the tables have the format %d, this writer knows %d", version, schemaFormat),
			Hint: "use the version of the program that wrote them, or another schema",
		}
	}
	return err
}

// number finds the number of the sink, or gives it one.
func (w *Writer) number(ctx context.Context, tx pgx.Tx, schema string, c *catalog) error {
	var partitions *int
	name := c.letters.spell(w.cfg.Name)
	err := tx.QueryRow(ctx, "SELECT id, partitions FROM "+schema+".sink WHERE name = $1", name).Scan(&c.sink, &partitions)
	if partitions != nil {
		c.grid = *partitions
	}
	switch {
	case errors.Is(err, pgx.ErrNoRows) && w.cfg.ReadOnly:
		return w.noSink(ctx, tx, schema)
	case errors.Is(err, pgx.ErrNoRows):
		return tx.QueryRow(ctx, "INSERT INTO "+schema+".sink (name, partitions) VALUES ($1, NULLIF($2, 0)) RETURNING id",
			name, w.cfg.Partitions).Scan(&c.sink)
	case err != nil || w.cfg.Partitions == 0:
		return err
	case partitions == nil:
		_, err := tx.Exec(ctx, "UPDATE "+schema+".sink SET partitions = $2 WHERE id = $1", c.sink, w.cfg.Partitions)
		return err
	case *partitions != w.cfg.Partitions:
		return &SchemaError{
			Table:   w.cfg.Schema + ".sink",
			Problem: fmt.Sprintf("the sink %q holds a grid of %d partitions, not %d", w.cfg.Name, *partitions, w.cfg.Partitions),
			Hint:    "start the grid with that number, or give the sink another name",
		}
	}
	return nil
}

// checkPlaces refuses a configuration under which a space moves out of a mapped table
// that nobody has on record, as those are that were written by earlier versions: its
// rows there could not be removed. The sink of a reader leaves the rows of its former tables, whose
// records a removed reader of the same name has released.
func (w *Writer) checkPlaces(ctx context.Context, tx pgx.Tx, c *catalog) error {
	if w.adoptsSettings() {
		return nil
	}
	rows, err := tx.Query(ctx, c.sql.places)
	if err != nil {
		return err
	}
	type rests struct{ Name, Relation string }
	all, err := pgx.CollectRows(rows, pgx.RowToStructByPos[rests])
	if err != nil {
		return err
	}
	for _, x := range all {
		want := c.layout(x.Name).table.String()
		if x.Relation == want || x.Relation == c.shared.table.String() {
			continue
		}
		var unknown bool
		if err := tx.QueryRow(ctx, c.sql.placeUnknown, parseTable(x.Relation).quoted()).Scan(&unknown); err != nil {
			return err
		}
		if unknown {
			return &SchemaError{
				Table: x.Relation, Problem: fmt.Sprintf("the sink %q keeps space %q there, and its configuration says %s", w.cfg.Name, x.Name, want),
				Hint: "map the space as before until the sink works again, so that this version knows the table, and change the mapping then",
			}
		}
	}
	return nil
}

// warn tells an operator of settings under which a crash of the server loses what
// it has acknowledged.
func (w *Writer) warn(ctx context.Context, tx pgx.Tx) error {
	var fsync, synchronous string
	err := tx.QueryRow(ctx, "SELECT current_setting('fsync'), current_setting('synchronous_commit')").Scan(&fsync, &synchronous)
	if err != nil {
		return err
	}
	if fsync == "off" || synchronous == "off" {
		w.log.Warn("postgres: a crash of the server will lose acknowledged changes", "sink", w.cfg.Name,
			"fsync", fsync, "synchronous_commit", synchronous)
	}
	return nil
}

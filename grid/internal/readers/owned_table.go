package readers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// errSampled ends a scan after its first page.
var errSampled = errors.New("the sample is complete")

// ownedTable is the state of one table of ownedTables.
type ownedTable struct {
	*ownedTables
	database *database
	from     source.Rereader
	index    int

	record  *columnsRecord // nil until the first has been read or made
	stored  space.Seq      // the version of its entry, or 0
	version string         // of the catalog when it was last compared
	// enforced is what every partition is known to have as column rules, and tooLarge says that it lacks the defaults.
	enforced columnrule.Table
	tooLarge bool

	policy   *rereadPolicy // nil if it has to be made anew
	rereader *rereader     // nil unless one is needed
	stop     context.CancelFunc
}

func (t *ownedTable) definition() (*space.Definition, error) {
	name := t.database.tables[t.index].Space
	def, ok := t.router.State().Space(name)
	if !ok || def.Source.Number != t.reader.Number {
		return nil, fmt.Errorf("space %q does not belong to this reader", name)
	}
	return def, nil
}

// step compares the table with its record, unless version is empty because the database is away. It then updates the
// space's rules, and the rereader's plan. The report is that of the rereader, from before.
func (t *ownedTable) step(ctx context.Context, version string, round uint64) (report rereadReport, err error) {
	if t.rereader != nil {
		report = t.rereader.lastReport()
	}
	var problem error
	if version != "" && version != t.version {
		if problem = t.compare(ctx); problem == nil {
			t.version = version
		}
	}
	if t.record == nil {
		return rereadReport{round: round}, problem
	}
	if t.policy != nil && report.migrated == t.policy && t.policy.migrating() {
		err = t.finishMigration(ctx)
	}
	if err == nil && len(t.record.Added) > 0 {
		err = t.forgetFilled(ctx)
	}
	if err == nil {
		err = t.enforce(ctx)
	}
	if err == nil {
		err = t.plan(ctx, round)
	}
	if err != nil {
		return report, err
	}
	if t.rereader == nil {
		report = rereadReport{round: round}
	}
	if t.tooLarge {
		report.differences = append(slices.Clone(report.differences), fmt.Sprintf(
			"table %s has more defaults than its space can keep, so additions to fields that have not come back start from nothing (map fewer columns)", t.database.tables[t.index].Name))
	}
	return report, problem
}

// compare reads the table from the catalog, and stores what follows from that.
func (t *ownedTable) compare(ctx context.Context) error {
	now, err := t.from.DescribeOwned(ctx, t.index)
	if errors.Is(err, source.ErrTablesChanged) {
		return err
	} else if err != nil {
		return databaseError{err}
	}
	if t.record == nil {
		if err := t.recall(ctx); err != nil {
			return err
		}
	}
	if t.record == nil {
		return t.store(ctx, &columnsRecord{Table: *now})
	}
	next, doubtful, err := t.record.next(now, t.from.Widens)
	if err != nil {
		return databaseError{err}
	}
	if t.database.tables[t.index].Shared && t.router.State().Level >= space.LevelIndexChecks {
		next.noteAdded(&t.record.Table)
	}
	if len(doubtful) > 0 {
		different, err := t.sample(ctx)
		if err != nil {
			return err
		}
		for _, name := range doubtful {
			if slices.Contains(different, name) || slices.Contains(different, anyField) {
				next.replace(name)
			}
		}
	}
	if now.Version != t.record.Table.Version && len(next.Reread) > 0 {
		t.policy = nil // entries that have been read already may be outdated again
	}
	return t.store(ctx, next)
}

// sample returns the fields in which some of the first entries differ from their rows, although the sink has written them.
func (t *ownedTable) sample(ctx context.Context) ([]string, error) {
	def, err := t.definition()
	if err != nil {
		return nil, err
	}
	var keys [][]byte
	err = scan(ctx, t.router, def.ID, nil, func(entries []space.Entry) error {
		for i := range entries {
			keys = append(keys, entries[i].Key)
		}
		if len(keys) >= pageEntries {
			return errSampled
		}
		return nil
	})
	if err != nil && !errors.Is(err, errSampled) && !errors.Is(err, errLoading) {
		return nil, err
	}
	found, err := t.from.Reread(ctx, t.reader.Name, t.index, def.ID, keys)
	if err != nil {
		return nil, databaseError{err}
	}
	if len(keys) > 0 && len(found.Watermarks) < len(t.router.State().Table) {
		return []string{anyField}, nil
	}
	entries, err := readEntries(ctx, t.router, def.ID, keys)
	if err != nil {
		return nil, err
	}
	var pairs []source.Pair
	for i, key := range keys {
		written := entries[i].Version <= found.Watermarks[space.PartitionOf(key, len(t.router.State().Table))].Seq
		if row, ok := found.Rows[string(key)]; ok && row.Err == nil && entries[i].Version != 0 && written && !found.Held[string(key)] {
			pairs = append(pairs, source.Pair{Entry: entries[i].Value, Row: row.Value})
		}
	}
	d, err := t.database.Compare(ctx, t.index, pairs)
	if err != nil {
		return nil, databaseError{err}
	}
	return slices.Concat(d.Fields...), nil
}

func (t *ownedTable) finishMigration(ctx context.Context) error {
	fields := t.record.Reread
	if err := t.store(ctx, t.record.delivered()); err != nil {
		return err
	}
	if err := t.enforce(ctx); err != nil {
		return err
	}
	if err := t.store(ctx, t.record.finished()); err != nil {
		return err
	}
	t.log.Info("columns have been read again", "table", t.database.tables[t.index].Name, "columns", fields)
	return nil
}

// forgetFilled ends the rule of the added columns whose fill has ended, as the stored tableRecord shows.
func (t *ownedTable) forgetFilled(ctx context.Context) error {
	def, err := t.definition()
	if err != nil {
		return err
	}
	entries, err := readEntries(ctx, t.router, def.Source.State, [][]byte{t.recordKey(kindTable, def.ID)})
	if err != nil || entries[0].Version == 0 {
		return err
	}
	layout, err := decodeRecord(entries[0].Value)
	if err != nil {
		return fmt.Errorf("the record of the layout of space %s: %w", def.Name, err)
	}
	next := t.record.clone()
	next.Added = slices.DeleteFunc(next.Added, func(name string) bool {
		_, known := layout.columns[name]
		return known && !slices.Contains(layout.unfilled, name)
	})
	if len(next.Added) == len(t.record.Added) {
		return nil
	}
	return t.store(ctx, next)
}

// enforce gives the space the rules of the record, and returns once every partition has them.
func (t *ownedTable) enforce(ctx context.Context) error {
	def, err := t.definition()
	if err != nil {
		return err
	}
	want := *def
	private.Space.SetColumnRules(&want.Source, columnrule.NewTable(t.record.Table.Version, t.record.columns(true)))
	if t.tooLarge = private.Space.ValidateAt(&want, t.router.State().Level) != nil; t.tooLarge {
		private.Space.SetColumnRules(&want.Source, columnrule.NewTable(t.record.Table.Version, t.record.columns(false)))
	}
	if err := private.Space.ValidateAt(&want, t.router.State().Level); err != nil {
		return databaseError{fmt.Errorf("the sink waits, because the space has no room for the state of the columns (map fewer, or turn enforce off): %w", err)}
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	rules := private.Space.ColumnRules(&want.Source)
	if private.Space.ColumnRules(&def.Source) != rules {
		t.enforced = columnrule.Table{}
		if _, err := t.router.Control(ctx, &control.SetLimits{Space: def.ID, Reader: t.reader.Number, Columns: rules}); err != nil {
			return err
		}
	}
	if t.enforced == rules {
		return nil
	}
	if err := t.awaitColumns(ctx, &want); err != nil {
		return err
	}
	t.enforced = rules
	return nil
}

// plan starts, updates or stops the rereader.
func (t *ownedTable) plan(ctx context.Context, round uint64) error {
	if next := policyOf(t.record, t.database.tables[t.index].Follow); t.policy == nil || !t.policy.equal(next) {
		t.policy = next
	}
	plan := rereadPlan{t.policy, round}
	switch {
	case t.policy.idle() && t.rereader != nil:
		t.stop()
		t.rereader = nil
	case t.policy.idle():
	case t.rereader != nil:
		t.rereader.setPlan(plan)
	default:
		def, err := t.definition()
		if err != nil {
			return err
		}
		x := t.newRereader(t.database, t.from, t.index, def, t.wake)
		x.setPlan(plan)
		ctx, t.stop = context.WithCancel(ctx)
		if t.rereader = x; t.policy.follows {
			t.addFollowed(x)
		}
		t.rereading.Go(func() { x.loop(ctx) })
	}
	return nil
}

// awaitColumns blocks until every partition has the column rules of a definition.
func (t *ownedTable) awaitColumns(ctx context.Context, def *space.Definition) error {
	var calls []*cluster.Call
	for p, at := range newPositions(len(t.router.State().Table)) {
		calls = append(calls, &cluster.Call{Partition: space.PartitionID(p), Ops: []space.Op{private.Space.CheckColumnsOp(def, []byte(at.tag))}})
	}
	for {
		t.router.Do(ctx, slices.Clone(calls))
		calls = slices.DeleteFunc(calls, func(c *cluster.Call) bool { return c.Err == nil && c.Reply.Err() == nil })
		if len(calls) == 0 {
			return nil
		}
		for _, c := range calls {
			*c = cluster.Call{Partition: c.Partition, Ops: c.Ops}
		}
		if !backoff.Pause(ctx, minRereadPause) {
			return fmt.Errorf("partition %d lacks the definition of space %s: %w", calls[0].Partition, def.Name, ctx.Err())
		}
	}
}

// recordKey returns the key of a record of a space, which is in partition 0.
func (t *ownedTable) recordKey(kind string, id space.ID) []byte {
	return fmt.Appendf(nil, "%s%d/%s/%d", newPositions(len(t.router.State().Table))[0].tag, t.reader.Number, kind, id)
}

// recall reads the stored record, if there is one.
func (t *ownedTable) recall(ctx context.Context) error {
	def, err := t.definition()
	if err != nil {
		return err
	}
	entries, err := readEntries(ctx, t.router, def.Source.State, [][]byte{t.recordKey(kindColumns, def.ID)})
	if err != nil {
		return err
	}
	t.stored = entries[0].Version
	if t.stored == 0 || private.Space.ColumnRules(&def.Source) == (columnrule.Table{}) { // the latter is from an earlier time with this reader
		return nil
	}
	text, _, _ := msgp.ReadString(field(entries[0].Value, "record"))
	record := new(columnsRecord)
	if err := json.Unmarshal(text, record); err != nil {
		return fmt.Errorf("the record of the columns of space %s: %w", def.Name, err)
	}
	t.record = record
	return nil
}

// store replaces the record by compare-and-set, which fences other hosts. After an error the record is read anew.
func (t *ownedTable) store(ctx context.Context, next *columnsRecord) error {
	def, err := t.definition()
	if err != nil {
		return err
	}
	text, err := json.Marshal(next)
	if err != nil {
		return err
	}
	value, err := msgp.AppendValue(nil, map[string]any{"reader": t.reader.Number, "kind": kindColumns, "space_id": uint64(def.ID), "record": string(text)})
	if err != nil {
		return err
	}
	op := space.Op{Code: space.OpPutRow, Space: def.Source.State, Kind: space.KindFields, Key: t.recordKey(kindColumns, def.ID), Value: value, Match: t.stored}
	if t.stored == 0 {
		op.Mode = space.ModeInsert
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	call := &cluster.Call{Ops: []space.Op{op}}
	if t.router.Do(ctx, []*cluster.Call{call}); call.Err == nil {
		call.Err = call.Reply.Err()
	}
	if call.Err != nil {
		t.record, t.version = nil, ""
		return fmt.Errorf("store the columns of space %s: %w", def.Name, call.Err)
	}
	t.record, t.stored = next, call.Reply.Results[0].Version
	return nil
}

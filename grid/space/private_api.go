package space

import (
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/counter"
	"github.com/spacegrid/spacegrid/internal/encoding/sortbound"
	"github.com/spacegrid/spacegrid/internal/encoding/sqlrule"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
	"github.com/spacegrid/spacegrid/internal/encoding/waitrule"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
)

// privateAPI is what the rest of this module may use of this package, and applications may not. Callers know it as
// private.Space, in internal/entry/private. Each method is documented at the function or field to which it leads.
type privateAPI struct{}

type friendAccess = friend.Access[privateAPI]

var _ friendAccess = Partition{}.friendAccess

var privatePredicate = friend.Of[*predicate.Predicate]()

// The two parts of Definition.Validate.

func (privateAPI) ValidateSettings(d *Definition) error   { return d.validateSettings() }
func (privateAPI) ValidateConditions(d *Definition) error { return d.validateConditions() }

// Wide definitions, and the limits of each level.

func (privateAPI) LevelWide() Level                            { return levelWide }
func (privateAPI) IsWide(d *Definition) bool                   { return d.isWide() }
func (privateAPI) Narrowed(d *Definition) Definition           { return d.narrowed() }
func (privateAPI) ValidateAt(d *Definition, level Level) error { return d.validateAt(level) }

func (privateAPI) NewLimitsAt(list []Limit, level Level) (Limits, error) {
	return newLimits(list, maxLimitsBytes(level))
}

// Names of fields and keys.

func (privateAPI) StoredName(d *Definition, name string) string  { return d.storedName(name) }
func (privateAPI) StoredNames(d *Definition) func(string) string { return d.storedName }
func (privateAPI) Declares(d *Definition, name string) bool      { return d.declares(name) }
func (privateAPI) AddAliases(d *Definition, list []Alias)        { d.addAliases(list) }
func (privateAPI) KeyNames(d *Definition) []string               { return d.keyNames() }
func (privateAPI) StoredKey(d *Definition, key []byte) []byte    { return d.storedKey(key) }

// Routed tables.

func (privateAPI) LevelRoutedTables() Level                            { return levelRoutedTables }
func (privateAPI) IsRoutedTable(d *Definition) bool                    { return d.isRoutedTable() }
func (privateAPI) IdentifyingNames(d *Definition) []string             { return d.identifyingNames() }
func (privateAPI) ReferredKey(d *Definition, fields []string) []string { return d.referredKey(fields) }
func (privateAPI) RoutedKey(d *Definition, routing, own []byte) []byte {
	return d.routedKey(routing, own)
}

// Types of SQL, and fields that are marked as columns.

func (privateAPI) HasSQLTypes(d *Definition) bool                   { return d.hasSQLTypes() }
func (privateAPI) SQLType(d *Definition, path string) string        { return d.sqlTypeAt(path) }
func (privateAPI) HasColumns(d *Definition) bool                    { return d.hasColumns() }
func (privateAPI) Column(d *Definition, path string) sqltype.Column { return d.column(path) }
func (privateAPI) Unmarked(d *Definition) *Definition               { return d.unmarked() }
func (privateAPI) SQLOrder(s *Sort) *sortbound.SQLOrder             { return &s.sql }

func (privateAPI) BindColumns(d *Definition, p *predicate.Predicate) (*predicate.Predicate, error) {
	return d.bindColumns(p)
}

// Tables that the grid owns.

func (privateAPI) ColumnRules(s *Source) columnrule.Table       { return s.columns }
func (privateAPI) SetColumnRules(s *Source, t columnrule.Table) { s.columns = t }
func (privateAPI) CheckColumnsOp(d *Definition, key []byte) Op  { return d.checkColumnsOp(key) }

func (privateAPI) UndoLease(d *Definition, o *Op) { d.undoLease(o) }

func (privateAPI) PatchOp(d *Definition, e *Entry, patches []columnrule.Patch) Op {
	return d.patchOp(e, patches)
}

func (privateAPI) CheckLimits(d *Definition, limits []Limit, key, fields []byte) error {
	return d.checkLimits(limits, key, KindFields, fields)
}

func (privateAPI) Completed(d *Definition, before, value []byte) []byte {
	return d.completed(before, value)
}

func (privateAPI) Mutate(d *Definition, key []byte, kind Kind, value []byte, ms []Mutation) ([]byte, error) {
	return d.mutate(key, kind, value, ms)
}

// Writes that wait for the database.

func (privateAPI) Waits(s *Source) waitrule.Set       { return s.waits }
func (privateAPI) SetWaits(s *Source, w waitrule.Set) { s.waits = w }
func (privateAPI) WriteMark(d *Definition) uint64     { return d.writeMark() }

// Counters of shared tables.

func (privateAPI) LevelCounters() Level                 { return levelCounters }
func (privateAPI) Counters(s *Source) counter.Set       { return s.counters }
func (privateAPI) SetCounters(s *Source, c counter.Set) { s.counters = c }
func (privateAPI) CounterFields(d *Definition) []string { return d.counterFields() }

func (privateAPI) CorrectionOp(d *Definition, e *Entry, corrections []counter.Correction, patches []columnrule.Patch) Op {
	return d.correctionOp(e, corrections, patches)
}

func (privateAPI) RestoreOp(d *Definition, e *Entry, corrections []counter.Correction, row []byte) Op {
	return d.restoreOp(e, corrections, row)
}

// The rules of tables.

func (privateAPI) LevelRules() Level                 { return levelRules }
func (privateAPI) HasRules(d *Definition) bool       { return d.hasRules() }
func (privateAPI) Rules(s *Source) sqlrule.Set       { return s.rules }
func (privateAPI) SetRules(s *Source, r sqlrule.Set) { s.rules = r }

// Constraints.

func (privateAPI) SameRule(a, b *Constraint) bool                      { return a.sameRule(b) }
func (privateAPI) NumberOf(c *Constraint) uint64                       { return c.number }
func (privateAPI) SetNumber(c *Constraint, number uint64)              { c.number = number }
func (privateAPI) LimitNamed() LimitRule                               { return limitNamed }
func (privateAPI) SpansEntries(c *Constraint) bool                     { return c.spansEntries() }
func (privateAPI) UniqueOn(d *Definition, fields []string) *Constraint { return d.uniqueOn(fields) }
func (privateAPI) CheckConstraint(d *Definition, c *Constraint) error  { return d.checkConstraint(c) }
func (privateAPI) ConstraintNumber(d *Definition) uint64               { return d.constraintNumber() }
func (privateAPI) NeedsTransaction(d *Definition, o *Op) bool          { return d.needsTransaction(o) }
func (privateAPI) ProbeConstraints(d *Definition) Op                   { return d.probeConstraints() }
func (privateAPI) Unchecked(r *Result) bool                            { return r.unchecked() }

func (privateAPI) ParseCondition(d *Definition, text string) (*predicate.Predicate, error) {
	return d.parseCondition(text)
}

func (privateAPI) EntryChecks(d *Definition) (violation func(spaceName string, key, before, fields []byte) *Error) {
	return d.entryChecks().violation
}

func (privateAPI) Because(e *ConstraintError, format string, args ...any) *Error {
	return e.because(format, args...)
}

func (privateAPI) ConstraintName(l *Limit, spaceName string, kind ConstraintKind) string {
	return l.constraintName(spaceName, kind)
}

// Errors about a key or a value that does not fit its type or column.

func (privateAPI) IsUnfit(e *Error) bool { return e.unfit }

func (privateAPI) Unfit(e *Error) *Error {
	e.unfit = true
	return e
}

// Claims and delays.

func (privateAPI) EditsClaim(c *Change) bool          { return c.editsClaim() }
func (privateAPI) Delayed(p *Partition) bool          { return p.delayed() }
func (privateAPI) NewClaimSet() *claimSet             { return new(claimSet) }
func (privateAPI) CarriedClaims(claims []byte) []byte { return carriedClaims(claims) }

func (privateAPI) NextDeadlineIn(p *Partition, selected func(ID) bool) Time {
	return p.nextDeadlineIn(selected)
}

func (privateAPI) EncodeClaims(p *Partition, after Seq, size int) (claims []byte, next Seq) {
	return p.encodeClaims(after, size)
}

func (privateAPI) EncodeSnapshotClaims(s *Snapshot, id ID, after Seq, size int) (claims []byte, next Seq) {
	return s.encodeClaims(id, after, size)
}

// Tables of which only a part is in memory.

func (privateAPI) LevelNewRows() Level { return levelNewRows }
func (privateAPI) MarkDrawn(o *Op)     { o.Limit = drawnKey }

func (privateAPI) NewRowsOnly(s *Source) bool          { return s.newRows }
func (privateAPI) SetNewRowsOnly(s *Source, only bool) { s.newRows = only }
func (privateAPI) UnloadOp(d *Definition, e *Entry) Op { return d.unloadOp(e) }

// Transactions.

func (privateAPI) UseScratch(p *Participant, s *Scratch)           { p.scratch = s }
func (privateAPI) SharedResponse(call *Command, respond *Op) Op    { return sharedResponse(call, respond) }
func (privateAPI) CountMutations(fields []byte, ms []Mutation) int { return countMutations(fields, ms) }

// Changelogs.

func (privateAPI) ReadSpace(l *Changelog, dst []Change, id ID, after, through Seq, maxBytes int) ([]Change, Seq, error) {
	return l.readSpace(dst, id, after, through, maxBytes)
}

// Searches of a whole group.

func (privateAPI) FormGroup(partitions []*Partition, edits locker) { formGroup(partitions, edits) }
func (privateAPI) CountCheck(o *Op, partitions, index, matches int) {
	countCheck(o, partitions, index, matches)
}
func (privateAPI) Counts(o *Op) bool { return o.counts() }
func (privateAPI) AppendCheckResults(dst []byte, p *Partition) []byte {
	return p.appendCheckResults(dst)
}

func (privateAPI) SearchGroup(p *Partition, partitions int, id ID, template, condition []byte, hidden bool) (found []Entry, index int, ok bool) {
	return p.searchGroup(partitions, id, template, condition, hidden)
}

// WithinBound returns the test by which a check with this bound decides whether an entry counts.
func (privateAPI) WithinBound(encoded []byte) func(*Entry) bool {
	bound, _ := parseBound(encoded, NewestLevel) // a partition refuses a malformed one
	return bound.withinBound
}

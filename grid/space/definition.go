package space

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
)

// Bounds of definitions and entries. They are part of the state machine: a
// command beyond them is refused by every replica alike.
const (
	MaxKeyBytes     = 1024    // a key has 1 to MaxKeyBytes bytes
	MaxValueBytes   = 1 << 20 // records are rewritten whole, so a value stays small
	MaxNameBytes    = 128     // the name of a space, an index, a field or a sink
	MaxIndexes      = 16      // indexes of one space; each costs a tree insert per write
	MaxIndexFields  = 8       // fields of one compound index
	MaxFields       = 256     // declared fields of one space, below level 25
	MaxSpaces       = 4096    // spaces of a grid
	MaxSinks        = 16      // sinks of a grid
	MaxOps          = 4096    // operations of one command
	MaxCommandBytes = 8 << 20 // one encoded command
	MaxAttempts     = 1 << 16 // claims of one entry that are counted
)

// MaxCommitOps replaces MaxOps, from LevelOnePhase on, for a command that prepares or commits a transaction. With keys
// of usual lengths, such a command reaches MaxCommandBytes first.
const MaxCommitOps = MaxCommandBytes / 32

// DefaultScanLimit is the number of entries a template without a usable index
// may examine in one partition when the definition does not say otherwise.
const DefaultScanLimit = 10_000

// Shape says what the entries of a space look like.
type Shape uint8

// The shapes of a space.
const (
	ShapeAny    Shape = iota // each entry is either bytes or fields, as its Kind says
	ShapeFields              // every entry is a msgpack map of named fields
	ShapeBytes               // every entry is opaque bytes
)

// String returns the word used in listings and in JSON.
func (s Shape) String() string {
	switch s {
	case ShapeAny:
		return "any"
	case ShapeFields:
		return "fields"
	case ShapeBytes:
		return "bytes"
	}
	return fmt.Sprintf("shape(%d)", uint8(s))
}

// ParseShape reads the word that String writes.
func ParseShape(s string) (Shape, error) {
	for _, x := range []Shape{ShapeAny, ShapeFields, ShapeBytes} {
		if s == x.String() {
			return x, nil
		}
	}
	return 0, &Error{Code: CodeInvalid, Detail: fmt.Sprintf("unknown shape %q", s), Hint: "use any, fields or bytes"}
}

// Kind says how the value of one entry is to be read.
type Kind uint8

// The kinds of a value.
const (
	KindBytes  Kind = iota // opaque bytes
	KindFields             // a canonical msgpack map whose keys are strings

	// From LevelStructures on, an entry may be a structure. Its value then only counts its elements.

	KindList      // items in the order given
	KindSet       // distinct members
	KindSortedSet // distinct members, ordered by a score
	KindMap       // fields, like KindFields, but of any number
	KindStream    // entries ordered by time, and consumer groups
)

// Definition is what a grid knows of a space. It reaches partitions by command,
// so that every replica works under the same definition.
type Definition struct {
	ID    ID
	Name  string
	Shape Shape
	// Key names the field that clients take an entry's key from when they
	// write an entry without one. Empty: keys are given or generated.
	// Package grid refuses a value whose field says another key, and fills in one
	// that is missing; the state machine itself does not look at it.
	Key string
	// KeyFields replaces Key for a key of several fields. Their texts are separated by colons in it, and a
	// backslash escapes a colon or a backslash. It needs LevelConstraints.
	KeyFields []string
	// Constraints are checked for every write. They need LevelConstraints.
	Constraints []Constraint
	// Aliases are the other names of renamed fields. They need LevelConstraints.
	Aliases []Alias
	// Indexes are over one field or several each.
	Indexes []Index
	// Fields declares fields and their types, so that a template or a predicate
	// that could match nothing is refused: see CheckFilter. Package grid converts
	// what is written to these types where nothing is lost, and refuses the rest;
	// entries that are there already stay. Empty: nothing is known of the fields. If all are
	// decimals or have an SQL type, filters may name other fields too.
	Fields []Field
	// Lease is granted when a write asks for none. 0 is forever.
	Lease time.Duration
	// ScanLimit bounds what a template without a usable index may examine in
	// one partition. 0 is DefaultScanLimit, negative is no limit.
	ScanLimit int
	// Group names the field whose value orders takes and claims: of the entries
	// that have the same value only the oldest is handed out, and none while a
	// claim on one of them lasts. That holds within a partition: name the same
	// field as Routing for it to hold over the space. Empty: entries are independent.
	Group string
	// Routing names the field whose text is the {tag} of every key, so that
	// entries with the same value lie in one partition. A write whose key says
	// otherwise is refused. Empty: keys alone decide.
	Routing string
	// ClaimLease is how long a claim lasts that asks for no time of its own. 0
	// is DefaultClaimLease.
	ClaimLease time.Duration
	// MaxAttempts is how many claims of an entry may end without an ack. After
	// the last one the entry moves to the space DeadLetter, which must have the
	// same shape and no memory limit, under its key. 0 is no limit.
	MaxAttempts int
	DeadLetter  ID
	// MemoryLimit is how many bytes the entries of the space may take in the memory
	// of each replica of the grid, about. Those that were not asked for lately rest in
	// the stores alone then, and come back when they are asked for by key. Filters
	// and the snapshots of watches have what is in memory, and nothing can be taken,
	// claimed, changed or cleared by a filter. Entries with a lease always stay in
	// memory: a space that is full of them takes no writes until some end. 0 is no limit; otherwise a grid refuses less
	// than LeastMemoryLimit. That is what happens by default: Evict chooses otherwise.
	MemoryLimit int64
	// Evict says what happens at MemoryLimit. With any policy but EvictToArchive, all entries are in memory and
	// the space works as one without a limit does. Without a limit, no policy deletes anything.
	Evict Eviction
	// SharedLimit says that MemoryLimit is for all spaces together that have this set. CONFIG SET maxmemory sets it on the
	// Redis databases, and altering the limit or the policy of one of them clears it there.
	SharedLimit bool
	// Mode says which processes hold the entries. It is fixed when the space is created. Any mode
	// but Partitioned needs LevelOrigins.
	Mode Distribution
	// MaxSize bounds the bytes that a replicated or eventual space takes in a view. Beyond it,
	// writes that would grow the space are refused. 0 is DefaultMaxSize.
	MaxSize int64
	// OfflineFor is how long a member of a secured grid that has lost the control group keeps
	// serving an eventual space, by the last permissions that it knows. 0 is DefaultOfflineFor. If
	// negative, the member refuses users after ten seconds, as it does for other spaces.
	OfflineFor time.Duration
	// Collisions and Origins are set by the grid when it creates an eventual space. They name the
	// space that journals the writes that lost, and the one that records which writes are committed.
	Collisions, Origins ID
	// LargeHashes lets the Redis port keep a hash of more than 512 fields or 64 KiB as a map, whose
	// writes cost the same at any size but whose fields filters do not see. It has no effect while the
	// space has indexes or declared fields. Otherwise a hash becomes a map only beyond MaxValueBytes.
	// It needs LevelStructures.
	LargeHashes bool
	// Together keeps all keys of the space in one partition, so that any transaction on them is one command.
	// That is the partition of the space's name, taken as a key. One leader then serves the whole space, and
	// it cannot outgrow a member. It is fixed when the space is created, and needs LevelStructures.
	Together bool
	// Source is set by the grid while a reader fills the space.
	Source Source
	// Extra are numbered fields that later programs know. They are kept as they are, from
	// LevelFields on.
	Extra []byte
}

// DefaultClaimLease is how long a claim lasts when neither it nor the space says
// otherwise.
const DefaultClaimLease = 30 * time.Second

// Index finds the entries that have given values in all of Fields. An entry that
// lacks one of the fields is not in the index. A field may be a path through
// nested maps, with dots.
type Index struct {
	Name   string
	Fields []string
	// Ordered lets the last field also serve comparisons, ranges and prefixes,
	// and entries be found in its order; the fields before it serve equality.
	Ordered bool
}

// Field declares one field of the entries of a space.
type Field struct {
	// Path leads to the field, with dots through nested maps. A name that has a
	// dot in it is written in double quotes.
	Path string
	Type predicate.Type
	// Precision and Scale are those of a predicate.Decimal: it has at most Precision digits, up to
	// MaxDecimalDigits, of which exactly Scale follow the point. If both are 0, it keeps the scale that it
	// is written with. A decimal is stored as text such as "12.50", and needs LevelDecimal.
	Precision, Scale uint8
	// SQL makes a field of the types String, Time, List or Any compare as a type of SQL does. It is "date", "uuid",
	// "timeofday", "enum(low|high)" or another type of docs/entries.md, and needs LevelConstraints. Values, keys and the
	// constants of filters are converted to the form in which PostgreSQL prints them, or refused.
	SQL string
	// Column marks the field as a column of a table, and needs LevelColumns. An order then takes null, and an entry that
	// lacks the field, for the greatest value, and what could differ from SQL is refused. It is "plain", or says more
	// about the column, as "real" and "collated" do: see docs/entries.md.
	Column string
}

// Sink is a place that wants every change, as the partitions know it.
//
// Deprecated: It is internal to the grid.
type Sink struct {
	ID   SinkID
	Name string
	// Required sinks hold the changelog: nothing is trimmed before they have it.
	Required bool
}

// SinkID names a sink inside a grid; it is never reused.
type SinkID uint16

// StoreSink is the embedded store that every replica feeds by itself.
const StoreSink SinkID = 1

// Validate reports what is wrong with d, or nil. A grid accepts a valid definition from [Definition.Level] on.
func (d *Definition) Validate() error {
	if err := d.validateSettings(); err != nil {
		return err
	}
	return d.validateConditions()
}

// validateSettings is Validate for all but the conditions of constraints, so it does not link their parser into a program.
func (d *Definition) validateSettings() error {
	if problem := d.settingsProblem(); problem != "" {
		return &Error{Code: CodeInvalid, Detail: fmt.Sprintf("space %q: %s", d.Name, problem)}
	}
	return nil
}

func (d *Definition) settingsProblem() string {
	switch {
	case d.Name == "" || len(d.Name) > MaxNameBytes:
		return fmt.Sprintf("a name has 1 to %d bytes", MaxNameBytes)
	case !nameOK(d.Name):
		return "a name has letters, digits, '_', '-', '.' only and begins with a letter or digit"
	case d.Shape > ShapeBytes:
		return fmt.Sprintf("unknown shape %d", d.Shape)
	case d.Lease < 0, d.ClaimLease < 0:
		return "a lease must not be negative"
	case d.ClaimLease > MaxClaimLease:
		return fmt.Sprintf("a claim lasts at most %v", MaxClaimLease)
	case d.MaxAttempts < 0 || d.MaxAttempts > MaxAttempts:
		return fmt.Sprintf("the attempts are 0 (no limit) to %d", MaxAttempts)
	case d.MaxAttempts > 0 && (d.DeadLetter == 0 || d.DeadLetter == d.ID):
		return "a limit on attempts needs another space for what exceeds it"
	case len(d.Extra) > 0 && !extraOK(d.Extra):
		return fmt.Sprintf("its numbered fields do not read, or have more than %d bytes", MaxExtraBytes)
	case d.distributionProblem() != "":
		return d.distributionProblem()
	case d.evictionProblem() != "":
		return d.evictionProblem()
	case d.Together && (d.Mode != Partitioned || d.Routing != "" || d.Archives() || d.DeadLetter != 0):
		return "a space whose keys are kept together has no other mode, routing field, dead letters, or memory limit without an eviction policy"
	case d.MemoryLimit < 0:
		return "a memory limit must not be negative"
	case d.Archives() && d.Group != "":
		return "a space whose entries are handed out in order has no memory limit: all of a group have to be there"
	case len(d.Group) > MaxNameBytes, len(d.Routing) > MaxNameBytes:
		return fmt.Sprintf("a field name has at most %d bytes", MaxNameBytes)
	case len(d.Indexes) > MaxIndexes:
		return fmt.Sprintf("at most %d indexes", MaxIndexes)
	case len(d.Key) > MaxNameBytes:
		return fmt.Sprintf("the key field's name has at most %d bytes", MaxNameBytes)
	case d.Shape == ShapeBytes && (len(d.Indexes) > 0 || d.Key != "" || d.Group != "" || d.Routing != "" || len(d.Fields) > 0):
		return "a space of opaque bytes has no fields to declare, index or take keys from"
	case d.sizeProblem(limitsAt(NewestLevel)) != "":
		return d.sizeProblem(limitsAt(NewestLevel))
	case d.aliasProblem() != "":
		return d.aliasProblem()
	case d.constraintProblem() != "":
		return d.constraintProblem()
	}
	declared := make(map[string]bool, len(d.Fields))
	for _, f := range d.Fields {
		switch {
		case f.Path == "" || len(f.Path) > MaxNameBytes:
			return fmt.Sprintf("the path of a declared field has 1 to %d bytes", MaxNameBytes)
		case f.Type > predicate.Decimal:
			return fmt.Sprintf("field %s has the unknown type %d", f.Path, f.Type)
		case f.sqlTypeProblem() != "":
			return fmt.Sprintf("field %s: %s", f.Path, f.sqlTypeProblem())
		case f.markProblem() != "":
			return fmt.Sprintf("field %s: %s", f.Path, f.markProblem())
		case d.decimalProblem(f) != "":
			return fmt.Sprintf("field %s: %s", f.Path, d.decimalProblem(f))
		case declared[f.Path]:
			return fmt.Sprintf("field %s is declared twice", f.Path)
		}
		declared[f.Path] = true
	}
	for i, x := range d.Indexes {
		if x.Name == "" || len(x.Name) > MaxNameBytes || !nameOK(x.Name) {
			return fmt.Sprintf("index %d needs a name of letters and digits", i+1)
		}
		if len(x.Fields) == 0 || len(x.Fields) > MaxIndexFields {
			return fmt.Sprintf("index %q has 1 to %d fields", x.Name, MaxIndexFields)
		}
		for j, f := range x.Fields {
			if slices.Contains(strings.Split(f, "."), "") || len(f) > MaxNameBytes || slices.Contains(x.Fields[:j], f) {
				return fmt.Sprintf("index %q: field names are not empty, not longer than %d bytes and not repeated", x.Name, MaxNameBytes)
			}
		}
		for _, y := range d.Indexes[:i] {
			if y.Name == x.Name {
				return fmt.Sprintf("two indexes are named %q", x.Name)
			}
			if y.Ordered == x.Ordered && slices.Equal(y.Fields, x.Fields) {
				return fmt.Sprintf("index %q repeats index %q", x.Name, y.Name)
			}
		}
	}
	return ""
}

// Clone returns a copy that shares nothing with d.
func (d *Definition) Clone() Definition {
	c := *d
	c.Indexes = make([]Index, len(d.Indexes))
	for i, x := range d.Indexes {
		c.Indexes[i] = Index{Name: x.Name, Fields: slices.Clone(x.Fields), Ordered: x.Ordered}
	}
	c.Fields = slices.Clone(d.Fields)
	c.KeyFields, c.Constraints = slices.Clone(d.KeyFields), cloneConstraints(d.Constraints)
	c.Aliases, c.Extra = slices.Clone(d.Aliases), slices.Clone(d.Extra)
	return c
}

func (d *Definition) scanLimit() int {
	switch {
	case d.ScanLimit == 0:
		return DefaultScanLimit
	case d.ScanLimit < 0:
		return int(^uint(0) >> 1)
	}
	return d.ScanLimit
}

func nameOK(s string) bool {
	for i := range len(s) {
		c := s[i]
		switch {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9':
		case i > 0 && (c == '_' || c == '-' || c == '.'):
		default:
			return false
		}
	}
	return true
}

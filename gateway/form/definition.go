package form

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

// Definition is the JSON representation of a space's definition.
type Definition struct {
	Name      string  `json:"name"`
	Shape     string  `json:"shape,omitempty"`      // any, fields or bytes; default any
	Key       string  `json:"key,omitempty"`        // the field that holds the key
	Indexes   []Index `json:"indexes,omitempty"`    // on fields of the entries
	Fields    []Field `json:"fields,omitempty"`     // declared fields
	Lease     string  `json:"lease,omitempty"`      // granted by default; none is forever
	ScanLimit int     `json:"scan_limit,omitempty"` // 0 is the default, negative is none
	Group     string  `json:"group,omitempty"`      // the field by which entries are handed out in order
	Routing   string  `json:"routing,omitempty"`    // the field whose text is the {tag} of every key
	// KeyFields replaces Key for a key of several fields.
	KeyFields   []string     `json:"key_fields,omitempty"`
	Constraints []Constraint `json:"constraints,omitempty"`
	// Together keeps all keys in one partition.
	Together bool `json:"together,omitempty"`
	// LargeHashes lets the Redis port keep a large hash as a map.
	LargeHashes bool `json:"large_hashes,omitempty"`
	// ClaimLease is how long a claim lasts that asks for no time of its own.
	ClaimLease  string `json:"claim_lease,omitempty"`
	MaxAttempts int    `json:"max_attempts,omitempty"`
	DeadLetter  string `json:"dead_letter,omitempty"` // the name of a space of the same shape
	// MemoryLimit is how many bytes the entries may take in memory; the others are kept in the
	// stores. 0 is no limit.
	MemoryLimit int64 `json:"memory_limit,omitempty"`
	// Evict is what happens at that limit: archive (the default, which descriptions leave out), noeviction, or a policy
	// that deletes entries, such as allkeys-lru.
	Evict string `json:"evict,omitempty"`
	// SharedLimit says that the limit is for all Redis databases together.
	SharedLimit bool `json:"shared_limit,omitempty"`
	// Mode is partitioned (the default, which descriptions leave out), replicated or eventual.
	Mode string `json:"mode,omitempty"`
	// MaxSize bounds a replicated or eventual space, in bytes; default 256 MiB.
	MaxSize int64 `json:"max_size,omitempty"`
	// OfflineFor is how long a member of a secured grid that is cut off keeps serving an eventual
	// space; default 15m. With 0 it stops after ten seconds, as it does for other spaces.
	OfflineFor string `json:"offline_for,omitempty"`
	// Consistency is what this kind of space promises; it cannot be chosen. An eventual space has none.
	Consistency string `json:"consistency,omitempty"`
	// Warning says where the space does less than it seems to; only from Describe, and when
	// it is created.
	Warning string `json:"warning,omitempty"`
}

// Index is the JSON representation of an index.
type Index struct {
	Name    string   `json:"name,omitempty"` // default: the fields, joined by a point
	Fields  []string `json:"fields"`
	Ordered bool     `json:"ordered,omitempty"` // serves ranges of the last field too
	// Building is how much of the entries is in an index that does not serve yet,
	// from 0 to 1; only in descriptions.
	Building *float64 `json:"building,omitempty"`
}

// Field is the JSON representation of a declared field.
type Field struct {
	Path string `json:"path"`
	Type string `json:"type,omitempty"` // default any
	// Precision is the number of digits of a decimal, and Scale how many of them follow the point. A decimal
	// without a precision has any scale.
	Precision int `json:"precision,omitempty"`
	Scale     int `json:"scale,omitempty"`
	// SQL is the type of SQL that the field compares as, such as "uuid" or "enum(low|high)". Type is then that of its
	// stored values, and may be left out.
	SQL string `json:"sql,omitempty"`
	// Column marks the field as a column of a table: "plain", or a kind such as "real" or "collated".
	Column string `json:"column,omitempty"`
}

// TypeName returns the type as commands take it, such as "int" or "decimal(12,2)".
func (f Field) TypeName() string {
	if f.Precision == 0 && f.Scale == 0 {
		return cmp.Or(f.SQL, f.Type)
	}
	return fmt.Sprintf("%s(%d,%d)", f.Type, f.Precision, f.Scale)
}

// consistencyOf returns the Consistency of a mode. The released schema allows only one value, so an
// eventual space has none.
func consistencyOf(mode space.Distribution) string {
	if mode == space.Eventual {
		return ""
	}
	return "linearizable"
}

// DefinitionOf converts a definition to its JSON representation. Describe also adds the progress of
// indexes that are being built.
func DefinitionOf(g *grid.Grid, d *space.Definition) Definition {
	out := Definition{
		Name: d.Name, Shape: d.Shape.String(), Key: d.Key, ScanLimit: d.ScanLimit, Group: d.Group, Routing: d.Routing,
		Lease: leaseText(d.Lease), ClaimLease: leaseText(d.ClaimLease), MaxAttempts: d.MaxAttempts, Consistency: consistencyOf(d.Mode),
		MemoryLimit: d.MemoryLimit, MaxSize: d.SizeLimit(), Together: d.Together, LargeHashes: d.LargeHashes,
		KeyFields: d.KeyFields, Constraints: ConstraintsOf(d),
	}
	if d.Evict != space.EvictToArchive {
		out.Evict, out.SharedLimit = d.Evict.String(), d.SharedLimit
	}
	if d.Mode != space.Partitioned {
		out.Mode = d.Mode.String()
	}
	if d.Mode == space.Eventual {
		out.OfflineFor = max(0, cmp.Or(d.OfflineFor, space.DefaultOfflineFor)).String()
	}
	for _, x := range d.Indexes {
		out.Indexes = append(out.Indexes, Index{Name: x.Name, Fields: x.Fields, Ordered: x.Ordered})
	}
	for _, f := range d.Fields {
		out.Fields = append(out.Fields, Field{Path: f.Path, Type: f.Type.String(), Precision: int(f.Precision), Scale: int(f.Scale), SQL: f.SQL, Column: f.Column})
	}
	if d.DeadLetter != 0 {
		out.DeadLetter = g.SpaceName(d.DeadLetter)
	}
	return out
}

// Describe is like DefinitionOf, but includes the build progress of indexes.
func Describe(ctx context.Context, g *grid.Grid, d *space.Definition) (Definition, error) {
	out := DefinitionOf(g, d)
	out.Warning = declared.Warning(d, g.Partitions())
	building, err := g.Building(ctx, d)
	if err != nil {
		return out, err
	}
	for _, b := range building {
		for i := range out.Indexes {
			if out.Indexes[i].Name == b.Index {
				out.Indexes[i].Building = new(b.Done)
			}
		}
	}
	return out, nil
}

func leaseText(d time.Duration) string {
	if d <= 0 {
		return ""
	}
	return d.String()
}

// Parse validates and returns the definition, and resolves its dead-letter space.
func (d *Definition) Parse(ctx context.Context, g *grid.Grid) (space.Definition, error) {
	out := space.Definition{Name: d.Name, Key: d.Key, ScanLimit: d.ScanLimit, Group: d.Group, Routing: d.Routing, MaxAttempts: d.MaxAttempts, MemoryLimit: d.MemoryLimit}
	out.Together, out.LargeHashes, out.SharedLimit = d.Together, d.LargeHashes, d.SharedLimit
	err := d.parseMode(&out)
	if err != nil {
		return out, err
	}
	if d.Evict != "" {
		if out.Evict, err = space.ParseEviction(d.Evict); err != nil {
			return out, err
		}
	}
	if d.Shape != "" {
		if out.Shape, err = space.ParseShape(d.Shape); err != nil {
			return out, err
		}
	}
	if out.Lease, err = parseLease(d.Lease); err != nil {
		return out, err
	}
	if out.ClaimLease, err = parseLease(d.ClaimLease); err != nil {
		return out, err
	}
	out.Indexes, out.KeyFields = indexes(d.Indexes), d.KeyFields
	if out.Constraints, err = ParseConstraints(d.Name, d.Constraints); err != nil {
		return out, err
	}
	if out.Fields, err = fields(d.Fields); err != nil {
		return out, err
	}
	if d.DeadLetter != "" {
		if out.DeadLetter, err = g.DeadLetterSpace(ctx, d.DeadLetter, out.Shape); err != nil {
			return out, err
		}
	}
	err = out.Validate()
	return out, err
}

// parseMode fills in the mode and its settings. A setting that equals its default is stored as the
// default, so that a space can be created again from its description without a conflict.
func (d *Definition) parseMode(out *space.Definition) (err error) {
	if d.Mode != "" {
		if out.Mode, err = space.ParseDistribution(d.Mode); err != nil {
			return err
		}
	}
	if d.Consistency != "" && d.Consistency != consistencyOf(out.Mode) {
		return refuse("leave it out: spaces are linearizable unless their mode is eventual", "unknown consistency")
	}
	if out.Mode == space.Partitioned || d.MaxSize != space.DefaultMaxSize {
		out.MaxSize = d.MaxSize
	}
	out.OfflineFor, err = parseOfflineFor(d.OfflineFor)
	if out.Mode == space.Eventual && out.OfflineFor == space.DefaultOfflineFor {
		out.OfflineFor = 0
	}
	return err
}

// parseOfflineFor returns a value for space.Definition, in which 0 is the default and an explicit 0
// is therefore negative.
func parseOfflineFor(text string) (time.Duration, error) {
	if text == "" {
		return 0, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		return 0, refuse("write 15m or 2h, or 0 for the ten seconds of other spaces", "the offline time %q is not a duration of 0 or more", text)
	}
	return cmp.Or(d, -1), nil
}

func indexes(list []Index) []space.Index {
	var out []space.Index
	for _, x := range list {
		name := x.Name
		if name == "" {
			name = strings.Join(x.Fields, ".")
		}
		out = append(out, space.Index{Name: name, Fields: x.Fields, Ordered: x.Ordered})
	}
	return out
}

func fields(list []Field) ([]space.Field, error) {
	var out []space.Field
	for _, f := range list {
		if (f.Precision != 0 || f.Scale != 0) && f.Type != predicate.Decimal.String() {
			return nil, refuse(`write "type": "decimal", or leave them out`, "field %s has a precision or scale, but the type %q", f.Path, f.Type)
		}
		field, err := ParseField(f.Path, f.TypeName())
		if err == nil && f.SQL != "" && f.Type != "" {
			field.Type, err = ParseType(f.Type)
		}
		if err != nil {
			return nil, err
		}
		field.SQL = cmp.Or(f.SQL, field.SQL) // the definition's validation refuses a wrong one
		field.Column = cmp.Or(f.Column, field.Column)
		out = append(out, field)
	}
	return out, nil
}

// ParseType reads the name of a declared field's type. Empty is any.
func ParseType(word string) (predicate.Type, error) {
	if word == "" {
		return predicate.Any, nil
	}
	var names []string
	for t := predicate.Any; t <= predicate.Decimal; t++ {
		if t.String() == word {
			return t, nil
		}
		names = append(names, t.String())
	}
	return 0, refuse("use "+strings.Join(names, ", ")+", decimal(12,2), date, timeofday, uuid, enum(low|high)", "unknown type %q of a field", word)
}

// parseLease reads a duration; none and forever are 0.
func parseLease(text string) (time.Duration, error) {
	if text == "" || text == "forever" {
		return 0, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, refuse("write 30s, 5m or forever", "the lease %q is no positive duration", text)
	}
	return d, nil
}

// Alteration is the JSON representation of a change to a space's definition. Omitted fields stay
// unchanged.
type Alteration struct {
	AddIndexes  []Index  `json:"add_indexes"`
	DropIndexes []string `json:"drop_indexes"`
	AddFields   []Field  `json:"add_fields"`
	DropFields  []string `json:"drop_fields"`
	ClaimLease  *string  `json:"claim_lease"`  // empty: the default
	MaxAttempts *int     `json:"max_attempts"` // 0: no limit
	DeadLetter  *string  `json:"dead_letter"`  // empty: none
	MemoryLimit *int64   `json:"memory_limit"` // 0: no limit
	MaxSize     *int64   `json:"max_size"`     // 0: the default
	OfflineFor  *string  `json:"offline_for"`  // empty: the default; see Definition
	Lease       *string  `json:"lease"`        // empty: none
	LargeHashes *bool    `json:"large_hashes"`
	Evict       *string  `json:"evict"`
	// AddConstraints need the name of their space: see ParseConstraints. Parse leaves them out.
	AddConstraints  []Constraint `json:"add_constraints"`
	DropConstraints []string     `json:"drop_constraints"`
}

// Parse returns the alteration.
func (a *Alteration) Parse() (grid.Alteration, error) {
	out := grid.Alteration{AddIndexes: indexes(a.AddIndexes), DropIndexes: a.DropIndexes, DropFields: a.DropFields, MaxAttempts: a.MaxAttempts, DeadLetter: a.DeadLetter, MemoryLimit: a.MemoryLimit, MaxSize: a.MaxSize, LargeHashes: a.LargeHashes}
	out.DropConstraints = a.DropConstraints
	var err error
	if out.AddFields, err = fields(a.AddFields); err != nil {
		return out, err
	}
	if a.Lease != nil {
		lease, err := parseLease(*a.Lease)
		if err != nil {
			return out, err
		}
		out.Lease = &lease
	}
	if a.Evict != nil {
		policy, err := space.ParseEviction(*a.Evict)
		if err != nil {
			return out, err
		}
		out.Evict = &policy
	}
	if a.ClaimLease != nil {
		lease, err := parseLease(*a.ClaimLease)
		if err != nil {
			return out, err
		}
		out.ClaimLease = &lease
	}
	if a.OfflineFor != nil {
		offline, err := parseOfflineFor(*a.OfflineFor)
		if err != nil {
			return out, err
		}
		out.OfflineFor = &offline
	}
	return out, nil
}

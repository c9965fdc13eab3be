package postgres

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	yaml "go.yaml.in/yaml/v3"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/counter"
	"github.com/spacegrid/spacegrid/internal/entry/rejected"
)

const (
	loadAll    = "all"
	loadOnMiss = "on-miss"
	// maxTables limits the tables of one reader, whose catalog entries are polled.
	maxTables = 256
	// maxNameBytes is the longest identifier that PostgreSQL does not truncate.
	maxNameBytes = 63
)

// config is a reader's YAML.
type config struct {
	// DSN says where members find the connection string: env:NAME or file:path.
	DSN string `yaml:"dsn"`
	// Publication names one that exists, which the reader neither creates nor drops.
	Publication string        `yaml:"publication,omitempty"`
	Tables      []tableConfig `yaml:"tables"`
}

// tableConfig maps a table to a space. Check fills in Key, Indexes and the types of listed
// Columns from the catalog, and the grid stores the result. Without Columns, the table's current ones are mapped.
type tableConfig struct {
	Table       string         `yaml:"table"`
	Space       string         `yaml:"space"`
	Owner       source.Owner   `yaml:"owner"`
	Follow      bool           `yaml:"follow,omitempty"`
	Enforce     bool           `yaml:"enforce,omitempty"`
	Constraints bool           `yaml:"constraints,omitempty"` // implies Enforce
	Load        string         `yaml:"load,omitempty"`
	Lease       time.Duration  `yaml:"lease,omitempty"`
	Where       string         `yaml:"where,omitempty"`
	Key         []string       `yaml:"key,flow"`
	Columns     []columnConfig `yaml:"columns,omitempty"`
	// SQLColumns names the columns of a shared table that only SQL updates.
	SQLColumns []string `yaml:"sql_columns,flow,omitempty"`
	// Counters names the columns of a shared table to which both sides add, and Bounds compares them with their limits.
	Counters []string      `yaml:"counters,flow,omitempty"`
	Bounds   []string      `yaml:"bounds,flow,omitempty"`
	Indexes  []indexConfig `yaml:"indexes"` // nil takes the table's; an empty list is none
	// Wait has a write wait for the database if only that checks a constraint about it, unless Accept names the constraint.
	Wait   bool     `yaml:"wait,omitempty"` // implies Constraints
	Accept []string `yaml:"accept,flow,omitempty"`
	// Routing names a column of the key. Rows with the same value in it share a partition.
	Routing string `yaml:"routing,omitempty"`
	// Omit names columns that are neither read nor written.
	Omit []string `yaml:"omit,flow,omitempty"`
	// KeepFor is how long a stored entry stays in memory after its last write, with load: new-rows. 0 is forever.
	KeepFor time.Duration `yaml:"keep_for,omitempty"`
	// LocalReads lets the units that declare it read the table from a view, without validation.
	LocalReads bool `yaml:"local_reads,omitempty"`
	// IDReserve is nil for defaultIDReserve.
	IDReserve *int `yaml:"id_reserve,omitempty"`

	quoted   string      // Table, for a statement
	counters counter.Set // of Counters and Bounds
}

type columnConfig struct {
	Name string `yaml:"name"`
	Type string `yaml:"type"`
}

type indexConfig struct {
	Name    string   `yaml:"name"`
	Fields  []string `yaml:"fields"`
	Ordered bool     `yaml:"ordered,omitempty"`
}

// parseConfig reads settings and fills in the defaults that need no database. Its error lists
// every problem.
func parseConfig(text string) (*config, error) {
	c := new(config)
	d := yaml.NewDecoder(strings.NewReader(text))
	d.KnownFields(true)
	if err := d.Decode(c); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if err := d.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return nil, errors.New("there is more than one document")
	}
	var p problems
	if from, name, _ := strings.Cut(c.DSN, ":"); from != "env" && from != "file" || name == "" {
		p.addf("dsn says where the members find the connection string: env:NAME or file:path")
	}
	if len(c.Publication) > maxNameBytes {
		p.addf("the name of a publication has at most %d bytes", maxNameBytes)
	}
	if len(c.Tables) == 0 || len(c.Tables) > maxTables {
		p.addf("tables lists 1 to %d tables", maxTables)
	}
	for i := range c.Tables {
		t := &c.Tables[i]
		if t.Table == "" {
			p.addf("item %d of tables has no table", i+1)
			continue
		}
		name, err := pgtable.ParseName(t.Table)
		if p.add(err); err != nil {
			continue
		}
		t.quoted = name.Sanitize()
		t.Space, t.Owner = cmp.Or(t.Space, pgtable.SpaceName(t.Table)), cmp.Or(t.Owner, source.OwnerDatabase)
		t.Constraints = t.Constraints || t.Wait
		t.validate(&p)
		t.validateIDReserve(&p)
		t.parseCounters(&p)
		if slices.ContainsFunc(c.Tables[:i], func(u tableConfig) bool { return u.Space == t.Space }) {
			p.addf("table %s: space %s is used twice; give each table its own", t.Table, t.Space)
		}
	}
	for i := range c.Tables {
		// A rejected transaction is undone in all its tables, which takes following.
		t := &c.Tables[i]
		t.Follow = t.Follow || !t.followed() && c.shares()
	}
	return c, p.err()
}

func (t *tableConfig) validate(p *problems) {
	if t.Owner != source.OwnerDatabase && t.Owner != source.OwnerGrid && !t.shared() {
		p.addf("table %s: owner is database, grid or shared, not %q", t.Table, t.Owner)
	}
	if t.Follow && t.followed() {
		p.addf("table %s: follow needs owner: grid, because a table that the database owns is always followed", t.Table)
	}
	if len(t.SQLColumns) > 0 && !t.shared() {
		p.addf("table %s: sql_columns needs owner: shared", t.Table)
	}
	if queue := rejected.Queue(t.Space); t.shared() && len(queue.Name+"-dead") > space.MaxNameBytes {
		p.addf("table %s: the name of its space is too long for the queue %s; set space to a shorter one", t.Table, queue.Name)
	}
	if t.Enforce && t.followed() {
		p.addf("table %s: enforce needs owner: grid, because other spaces take no writes", t.Table)
	}
	if t.Constraints && t.followed() {
		p.addf("table %s: constraints needs owner: grid or shared, because other spaces take no writes", t.Table)
	}
	if t.Load != "" && t.Load != loadAll && t.Load != loadOnMiss && !t.newRowsOnly() {
		p.addf("table %s: load is all, on-miss or new-rows, not %q", t.Table, t.Load)
	}
	t.validateNewRows(p)
	t.validateLocalReads(p)
	if t.Lease < 0 || t.Lease > 0 && t.Load != loadOnMiss {
		p.addf("table %s: lease is a positive duration, and needs load: on-miss", t.Table)
	}
	def := space.Definition{Name: t.Space, Shape: space.ShapeFields, Indexes: t.spaceIndexes()}
	if err := def.Validate(); err != nil {
		p.addf("table %s: %w", t.Table, err)
	}
}

// followed reports whether the entries come from the replication stream, because the database owns the table.
func (t *tableConfig) followed() bool { return t.Owner == source.OwnerDatabase }

// streamed reports whether the table is in the replication stream, whoever owns it.
func (t *tableConfig) streamed() bool { return t.followed() || t.Follow }

func (t *tableConfig) enforces() bool { return t.Enforce || t.Constraints }

func (t *tableConfig) shared() bool { return t.Owner == source.OwnerShared }

func (t *tableConfig) spaceIndexes() []space.Index {
	var indexes []space.Index
	for _, x := range t.Indexes {
		indexes = append(indexes, space.Index{Name: cmp.Or(x.Name, strings.Join(x.Fields, "_")), Fields: x.Fields, Ordered: x.Ordered})
	}
	return indexes
}

// follows reports whether the reader needs logical replication.
func (c *config) follows() bool {
	return slices.ContainsFunc(c.Tables, func(t tableConfig) bool { return t.streamed() })
}

// followsWritten reports whether the reader follows a table that its sink writes.
func (c *config) followsWritten() bool {
	return slices.ContainsFunc(c.Tables, func(t tableConfig) bool { return t.Follow })
}

func (c *config) shares() bool {
	return slices.ContainsFunc(c.Tables, func(t tableConfig) bool { return t.shared() })
}

// format returns the settings as YAML, with one line for each column and index.
func (c *config) format() (string, error) {
	var root yaml.Node
	if err := root.Encode(c); err != nil {
		return "", err
	}
	const itemDepth = 4 // tables, a table, its columns or indexes, one of them
	setFlowStyle(&root, itemDepth)
	var out strings.Builder
	e := yaml.NewEncoder(&out)
	e.SetIndent(2)
	err := errors.Join(e.Encode(&root), e.Close())
	return out.String(), err
}

func setFlowStyle(n *yaml.Node, depth int) {
	if depth == 0 && n.Kind == yaml.MappingNode {
		n.Style = yaml.FlowStyle
	}
	for _, child := range n.Content {
		setFlowStyle(child, depth-1)
	}
}

// problems collects errors, so that a user sees all of them at once, one a line.
type problems []error

func (p *problems) addf(format string, args ...any) { *p = append(*p, fmt.Errorf(format, args...)) }

func (p *problems) add(err error) {
	if err != nil {
		*p = append(*p, err)
	}
}

func (p *problems) err() error { return errors.Join(*p...) }

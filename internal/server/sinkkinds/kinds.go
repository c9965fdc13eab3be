// Package sinkkinds has the kinds of sinks that every member program knows, and reads their
// settings.
package sinkkinds

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	yaml "go.yaml.in/yaml/v3"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/filter"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
	"github.com/spacegrid/spacegrid/writer/postgres"
)

// Postgres is the kind of sinks that are databases of PostgreSQL.
const Postgres = "postgres"

// All are the kinds of sinks that the members of a cluster know. A database
// gets every change: the writer folds those of an entry by itself, and its journal is
// of all of them.
func All(cluster string) map[string]grid.SinkKind {
	return withBrokers(map[string]grid.SinkKind{
		Postgres:   {EveryChange: true, Ordered: orderedPostgres, Open: openPostgres},
		kindWriter: {Open: openWriter(cluster, nil)},
	}, cluster, nil)
}

// Check reports what is wrong with the settings of a sink before the cluster is
// asked to agree on it. Kinds of other programs are for their members to judge.
func Check(kind, config string) error {
	var err error
	switch kind {
	case Postgres:
		err = checkPostgres(config)
	case kindWriter:
		_, _, err = parseWriter(config)
	default:
		if Hosted(kind) {
			_, _, err = parseBroker(kind, config)
		}
	}
	if err != nil {
		return fmt.Errorf("settings of kind %s: %w", kind, err)
	}
	return nil
}

// Known reports whether a kind is one of All.
func Known(kind string) bool { return kind == Postgres || kind == kindWriter || Hosted(kind) }

// SetsForeignRows reports whether settings use foreign_rows, which members of release 0.4.6
// and older refuse to read.
func SetsForeignRows(kind, config string) bool {
	if kind != Postgres {
		return false
	}
	s, err := parsePostgres(config)
	return err == nil && slices.ContainsFunc(s.Mappings, func(m mappingSettings) bool { return m.ForeignRows != "" })
}

// UsesExistingTables reports whether settings use existing or delete_on, which members below
// space.LevelOrigins refuse to read.
func UsesExistingTables(kind, config string) bool {
	if kind != Postgres {
		return false
	}
	s, err := parsePostgres(config)
	return err == nil && slices.ContainsFunc(s.Mappings, func(m mappingSettings) bool { return m.Existing || m.DeleteOn != nil })
}

// TellsClearFromDelete reports whether a sink may keep the row of a cleared entry of a space, and delete that of a deleted one.
// Settings that do not read count as such, because a grid hides them from most users.
func TellsClearFromDelete(kind, config, spaceName string) bool {
	if kind != Postgres {
		return false
	}
	s, err := parsePostgres(config)
	return err != nil || slices.ContainsFunc(s.Mappings, func(m mappingSettings) bool {
		return m.Space == spaceName && (m.Existing && m.DeleteOn == nil || slices.Contains(m.DeleteOn, "delete") && !slices.Contains(m.DeleteOn, "clear"))
	})
}

// decodeSettings reads the one document of a sink's settings. A name that means
// nothing is an error.
func decodeSettings(text string, into any) error {
	d := yaml.NewDecoder(bytes.NewReader([]byte(text)))
	d.KnownFields(true)
	if err := d.Decode(into); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if err := d.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return errors.New("there is more than one document")
	}
	return nil
}

// postgresSettings are what a sink of kind postgres is defined with, as YAML or
// JSON:
//
//	dsn: env:ORDERS_DSN        # or file:/path; resolved on each member
//	schema: spacegrid          # of the writer's own tables
//	mappings:                  # spaces with tables of their own
//	  - space: orders
//	    table: orders
//	    foreign_rows: warn     # or keep, delete: rows that the sink did not write
//	    columns:
//	      - {name: id, type: text, from: $key}
//	      - {name: total, type: "numeric(12,2)"}
//	  - space: customers
//	    table: customers
//	    existing: true         # as it is defined, with its own key and types
//	    delete_on: [delete]    # removals that delete the row
//	ordered: true              # whole transactions in commit order; the default with an existing table
//	journal: false             # keep every change ever written
//	check_only: false          # never create a table
//	filter:                    # what passes, and how
//	  steps:
//	    - drop: [internal.notes]
type postgresSettings struct {
	DSN       string            `yaml:"dsn"`
	Schema    string            `yaml:"schema"`
	Mappings  []mappingSettings `yaml:"mappings"`
	Ordered   *bool             `yaml:"ordered"`
	Journal   bool              `yaml:"journal"`
	CheckOnly bool              `yaml:"check_only"`
	Filter    *filter.Config    `yaml:"filter"`
}

// mappingSettings is a mapping with the settings that a reader gives its own sink.
type mappingSettings struct {
	postgres.Mapping `yaml:",inline"`

	Omit    []string `yaml:"omit"`
	NewRows bool     `yaml:"new_rows"`

	Follow     bool     `yaml:"follow"`
	Shared     bool     `yaml:"shared"`
	SQLColumns []string `yaml:"sql_columns"`
	Counters   []string `yaml:"counters"`
	Bounds     []string `yaml:"bounds"`
}

// parsePostgres reads settings.
func parsePostgres(text string) (*postgresSettings, error) {
	s := new(postgresSettings)
	if err := decodeSettings(text, s); err != nil {
		return nil, err
	}
	if from, _, _ := strings.Cut(s.DSN, ":"); from != "env" && from != "file" || len(s.DSN) == len(from)+1 {
		return nil, errors.New("dsn says where the members find the connection string: env:NAME or file:path")
	}
	return s, nil
}

// Ordered reports whether a sink gets whole transactions in commit order, from space.LevelOrdered on.
func Ordered(kind, config string) bool { return kind == Postgres && orderedPostgres(config) }

// Shared reports whether a sink writes a table that SQL writes too.
func Shared(kind, config string) bool {
	s, err := parsePostgres(config)
	return kind == Postgres && err == nil && slices.ContainsFunc(s.Mappings, func(m mappingSettings) bool { return m.Shared })
}

// orderedPostgres reports whether settings ask for whole transactions in commit order.
func orderedPostgres(config string) bool {
	s, err := parsePostgres(config)
	switch {
	case err != nil:
		return false
	case s.Ordered != nil:
		return *s.Ordered
	}
	return slices.ContainsFunc(s.Mappings, func(m mappingSettings) bool { return m.Existing })
}

// setsOrdered reports whether settings use ordered, which members below space.LevelOrdered refuse to read.
func setsOrdered(kind, config string) bool {
	s, err := parsePostgres(config)
	return kind == Postgres && err == nil && s.Ordered != nil
}

// writer returns the configuration of the writer, without its identity and connection string.
func (s *postgresSettings) writer() postgres.Config {
	c := postgres.Config{Schema: s.Schema, Journal: s.Journal, CheckOnly: s.CheckOnly}
	for _, m := range s.Mappings {
		m.Mapping = friend.Of[*postgres.Writer]().OfPart(m.Mapping, m.Omit, m.NewRows)
		c.Mappings = append(c.Mappings, friend.Of[*postgres.Writer]().OfReader(m.Mapping, m.Follow, m.Shared, m.SQLColumns, m.Counters, m.Bounds))
	}
	return c
}

// unlistedMappings returns the mapped spaces that a sink of the listed ones never gets. Without a list it gets all.
func (s *postgresSettings) unlistedMappings(listed []string) (spaces []string) {
	for _, m := range s.Mappings {
		if len(listed) > 0 && !slices.Contains(listed, m.Space) {
			spaces = append(spaces, m.Space)
		}
	}
	return spaces
}

// PostgresConfig returns the configuration of the writer that settings describe, with the
// connection string as this process finds it.
func PostgresConfig(text string) (postgres.Config, error) {
	s, err := parsePostgres(text)
	if err != nil {
		return postgres.Config{}, err
	}
	c := s.writer()
	c.DSN, err = postgres.LoadDSN(s.DSN, os.LookupEnv)
	return c, err
}

// contentOf says what determines what a sink is given of the grid, in the same words
// however the settings are written. A change of it replaces what is there.
func contentOf(spaces []string, f *filter.Config) (string, error) {
	text, err := yaml.Marshal(struct {
		Spaces []string       `yaml:"spaces"`
		Filter *filter.Config `yaml:"filter"`
	}{slices.Sorted(slices.Values(spaces)), f})
	return string(text), err
}

// pipeOf returns the filter of a sink, nil if there is none.
func pipeOf(c *filter.Config) (*filter.Pipe, error) {
	if c == nil {
		return nil, nil
	}
	if len(c.Branches) > 0 {
		return nil, errors.New("the filter of a sink has no branches: define a sink for each")
	}
	pipes, err := c.Pipes()
	return pipes[""], err
}

// checkPostgres reports what is wrong with settings wherever they are used. Where
// the database is only the members know.
func checkPostgres(text string) error {
	s, err := parsePostgres(text)
	if err != nil {
		return err
	}
	if _, err := pipeOf(s.Filter); err != nil {
		return err
	}
	c := s.writer()
	c.Name, c.DSN = "check", "host=localhost"
	w, err := postgres.Open(c) // it does not connect
	if err != nil {
		return err
	}
	return w.Close()
}

// openPostgres opens the writer of a sink, behind its filter.
func openPostgres(_ context.Context, from grid.SinkSettings) (datapump.Sink, error) {
	s, err := parsePostgres(from.Config)
	if err != nil {
		return nil, fmt.Errorf("the settings of the sink: %w (spacegrid sink alter %s --config)", err, from.Name)
	}
	pipe, err := pipeOf(s.Filter)
	if err != nil {
		return nil, err
	}
	if unfed := s.unlistedMappings(from.Spaces); len(unfed) > 0 && from.Logger != nil {
		from.Logger.Warn("postgres: the sink has mappings for spaces that it does not list, so their tables stay empty; "+
			"remove the sink, and add it again with those spaces", "spaces", strings.Join(unfed, ","))
	}
	c := s.writer()
	c.Name, c.Partitions, c.Logger, c.OnSetBack = from.Name, from.Partitions, from.Logger, from.Refence
	if c.Ordered = from.Ordered; from.ReaderConfig != nil {
		c.Where, c.Definition = readerWhere(from.ReaderConfig), from.Definition
	}
	if c.Content, err = contentOf(from.Spaces, s.Filter); err != nil {
		return nil, err
	}
	if c.DSN, err = postgres.LoadDSN(s.DSN, os.LookupEnv); err != nil {
		return nil, fmt.Errorf("%w: member %s needs it when it starts", err, from.Member)
	}
	w, err := postgres.Open(c)
	if err != nil {
		return nil, err
	}
	return behind(pipe, w, from), nil
}

// closingSink is a sink that is closed when it is no longer fed.
type closingSink interface {
	filter.FullSink
	io.Closer
	VerifyWatermarks(ctx context.Context, marks []datapump.Watermark) error
}

// behind puts a sink behind its filter, if it has one.
func behind(pipe *filter.Pipe, sink closingSink, from grid.SinkSettings) datapump.Sink {
	if pipe == nil {
		return sink
	}
	filtered := filteredSink{filter.Sink(sink, pipe, from.SpaceName).WithDefinitions(from.Definition), sink}
	if w, ok := sink.(*postgres.Writer); ok {
		return filteredPostgres{filtered, w}
	}
	return filtered
}

// filteredSink is a sink behind a filter, which is closed with it.
type filteredSink struct {
	*filter.Filtered
	sink closingSink
}

// Close implements io.Closer.
func (f filteredSink) Close() error { return f.sink.Close() }

// VerifyWatermarks forwards to the sink.
func (f filteredSink) VerifyWatermarks(ctx context.Context, marks []datapump.Watermark) error {
	return f.sink.VerifyWatermarks(ctx, marks)
}

// filteredPostgres is a filteredSink that also reports foreign rows.
type filteredPostgres struct {
	filteredSink
	writer *postgres.Writer
}

// Standings forwards to the writer.
func (f filteredPostgres) Standings(ctx context.Context) (map[space.PartitionID]datapump.PartitionStanding, error) {
	return f.writer.Standings(ctx)
}

// CountForeignRows forwards to the writer.
func (f filteredPostgres) CountForeignRows(ctx context.Context) { f.writer.CountForeignRows(ctx) }

// ForeignRowWarnings forwards to the writer.
func (f filteredPostgres) ForeignRowWarnings() []string { return f.writer.ForeignRowWarnings() }

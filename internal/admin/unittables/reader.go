package unittables

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// readerSettings are the settings of a reader. They are written as JSON, which it reads as YAML.
type readerSettings struct {
	DSN         string        `json:"dsn"`
	Publication string        `json:"publication,omitempty"`
	Tables      []readerTable `json:"tables"`
}

type readerTable struct {
	Omit    []string `json:"omit,omitempty"`
	KeepFor string   `json:"keep_for,omitempty"`
	Routing string   `json:"routing,omitempty"`

	Table       string         `json:"table"`
	Space       string         `json:"space"`
	Owner       source.Owner   `json:"owner"`
	Follow      bool           `json:"follow,omitempty"`
	Enforce     bool           `json:"enforce,omitempty"`
	Constraints bool           `json:"constraints,omitempty"`
	Load        string         `json:"load,omitempty"`
	Lease       string         `json:"lease,omitempty"`
	Where       string         `json:"where,omitempty"`
	Columns     []readerColumn `json:"columns,omitempty"`
	SQLColumns  []string       `json:"sql_columns,omitempty"`
	Counters    []string       `json:"counters,omitempty"`
	Bounds      []string       `json:"bounds,omitempty"`
	IDReserve   int            `json:"id_reserve,omitempty"`
	Wait        bool           `json:"wait,omitempty"`
	Accept      []string       `json:"accept,omitempty"`
	LocalReads  bool           `json:"local_reads,omitempty"`
}

type readerColumn struct {
	Name string `json:"name"`
}

// readerConfig returns the settings of the unit's own reader in a state, or "" if it has no tables.
func (k *Keeper) readerConfig(s *state) string {
	settings := readerSettings{DSN: k.config.From, Publication: s.Publication}
	for _, name := range slices.Sorted(maps.Keys(s.Tables)) {
		if b := s.Tables[name]; !b.Foreign {
			settings.Tables = append(settings.Tables, b.inReader())
		}
	}
	if len(settings.Tables) == 0 {
		return ""
	}
	text, _ := json.Marshal(settings) //nolint:errchkjson // it has only strings, numbers and booleans
	return string(text)
}

func (b *bound) inReader() readerTable {
	t := readerTable{
		Table: b.Table, Space: b.Space, Owner: b.Owner, Follow: b.Follow, Enforce: b.writes(), Constraints: b.writes(),
		Where: b.Where, SQLColumns: b.SQLColumns, Counters: b.Counters, Bounds: b.Bounds, IDReserve: b.IDReserve, LocalReads: b.LocalReads,
	}
	t.Omit, t.Wait, t.Accept, t.Routing = b.Omitted, b.Wait, b.Accept, b.Routing
	if b.OnMiss {
		t.Load = "on-miss"
	}
	if b.NewRowsOnly {
		t.Load = "new-rows"
	}
	if b.KeepFor != 0 {
		t.KeepFor = b.KeepFor.String()
	}
	if b.Lease != 0 {
		t.Lease = b.Lease.String()
	}
	for _, name := range b.Columns {
		t.Columns = append(t.Columns, readerColumn{name})
	}
	return t
}

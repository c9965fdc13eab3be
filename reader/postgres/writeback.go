package postgres

import yaml "go.yaml.in/yaml/v3"

// sinkKind is the kind of sink that writes tables behind the grid.
const sinkKind = "postgres"

// sinkConfig is the part of that sink's settings that a reader sets.
type sinkConfig struct {
	DSN      string        `yaml:"dsn"`
	Mappings []sinkMapping `yaml:"mappings"`
}

type sinkMapping struct {
	Space    string       `yaml:"space"`
	Table    string       `yaml:"table"`
	Existing bool         `yaml:"existing"`
	Key      []string     `yaml:"key,flow,omitempty"`
	Routing  string       `yaml:"routing,omitempty"`
	Columns  []sinkColumn `yaml:"columns,flow,omitempty"`
	Omit     []string     `yaml:"omit,flow,omitempty"`
	NewRows  bool         `yaml:"new_rows,omitempty"`

	Follow     bool     `yaml:"follow,omitempty"`
	Shared     bool     `yaml:"shared,omitempty"`
	SQLColumns []string `yaml:"sql_columns,flow,omitempty"`
	Counters   []string `yaml:"counters,flow,omitempty"`
	Bounds     []string `yaml:"bounds,flow,omitempty"`
}

type sinkColumn struct {
	Name string `yaml:"name"`
}

// writeBack returns the sink for the tables that the grid owns. It lists columns only if the settings do.
func writeBack(text string) (kind, settings string, err error) {
	c, err := parseConfig(text)
	if err != nil {
		return "", "", err
	}
	sink := sinkConfig{DSN: c.DSN}
	for _, t := range c.Tables {
		if t.followed() {
			continue
		}
		m := sinkMapping{Space: t.Space, Table: t.Table, Existing: true, Key: t.Key, Follow: t.Follow, Shared: t.shared(), SQLColumns: t.SQLColumns}
		m.Counters, m.Bounds, m.Routing = t.Counters, t.Bounds, t.Routing
		for _, column := range t.Columns {
			m.Columns = append(m.Columns, sinkColumn{column.Name})
		}
		m.Omit, m.NewRows = t.Omit, t.newRowsOnly()
		sink.Mappings = append(sink.Mappings, m)
	}
	out, err := yaml.Marshal(sink)
	return sinkKind, string(out), err
}

package sinkkinds

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"

	yaml "go.yaml.in/yaml/v3"

	"github.com/spacegrid/spacegrid/internal/connect/source"
	pgreader "github.com/spacegrid/spacegrid/reader/postgres"
	"github.com/spacegrid/spacegrid/writer/postgres"
)

// Readers returns the kinds of readers that every member program knows.
func Readers() map[string]source.Kind {
	return map[string]source.Kind{Postgres: pgreader.Kind(LoadDSN)}
}

// SecuredReaders is [Readers] for a member of a secured grid, where the settings of a reader may
// refer only to files under the directory secrets.
func SecuredReaders(secrets string) map[string]source.Kind {
	return map[string]source.Kind{Postgres: pgreader.Kind(func(from string) (string, error) {
		if path, isFile := strings.CutPrefix(from, "file:"); isFile && !Below(secrets, path) {
			return "", fmt.Errorf("a secured grid reads connection strings only from files below %s (put it there, or start the members with --secrets-dir)", secrets)
		}
		return LoadDSN(from)
	})}
}

// PlanReader returns the settings of a reader for tables of a PostgreSQL database, as YAML. from
// says where the connection string is: env:NAME or file:path.
func PlanReader(ctx context.Context, from string, tables []string, owner source.Owner) (string, error) {
	dsn, err := LoadDSN(from)
	if err != nil {
		return "", err
	}
	return pgreader.Plan(ctx, dsn, from, tables, owner)
}

// readerWhere returns postgres.Config.Where for the sink of a reader. config returns the reader's current settings, in which
// every table names its space.
func readerWhere(config func() string) func(space string) string {
	var mu sync.Mutex // guards the parsed settings and their text
	var text string
	var settings struct {
		Tables []struct {
			Space string `yaml:"space"`
			Where string `yaml:"where"`
		} `yaml:"tables"`
	}
	return func(space string) string {
		mu.Lock()
		defer mu.Unlock()
		if now := config(); now != text && now != "" { // a removed reader keeps its last conditions
			text, settings.Tables = now, nil
			_ = yaml.Unmarshal([]byte(now), &settings) // the reader has checked them
		}
		for _, t := range settings.Tables {
			if t.Space == space {
				return t.Where
			}
		}
		return ""
	}
}

// LoadDSN returns the connection string at env:NAME or file:path.
func LoadDSN(from string) (string, error) {
	dsn, err := postgres.LoadDSN(from, os.LookupEnv)
	return string(dsn), err
}

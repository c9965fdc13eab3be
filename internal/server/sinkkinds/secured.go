package sinkkinds

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid"
)

// Secured is [All] for a member of a secured grid. It connects to writers with dial, and a sink
// definition may refer only to files under the directory secrets.
func Secured(cluster, secrets string, dial func(context.Context, string) (net.Conn, error)) map[string]grid.SinkKind {
	return withBrokers(map[string]grid.SinkKind{
		kindWriter: {Open: openWriter(cluster, dial)},
		Postgres: {EveryChange: true, Ordered: orderedPostgres, Open: func(ctx context.Context, from grid.SinkSettings) (datapump.Sink, error) {
			if s, err := parsePostgres(from.Config); err == nil {
				if path, isFile := strings.CutPrefix(s.DSN, "file:"); isFile && !Below(secrets, path) {
					return nil, fmt.Errorf("a secured grid reads connection strings only from files below %s (put it there, or start member %s with --secrets-dir)", secrets, from.Member)
				}
			}
			return openPostgres(ctx, from)
		}},
	}, cluster, func(path string) error {
		if !Below(secrets, path) {
			return fmt.Errorf("a secured grid reads secrets only from files below %s (put it there, or start the members with --secrets-dir)", secrets)
		}
		return nil
	})
}

// Below reports whether path is under root. It compares only the names, so the result does not
// reveal which files exist.
func Below(root, path string) bool {
	const slash = string(filepath.Separator)
	root, rootErr := filepath.Abs(root)
	whole, err := filepath.Abs(path)
	return rootErr == nil && err == nil && strings.HasPrefix(whole, strings.TrimSuffix(root, slash)+slash) && !slices.Contains(strings.Split(path, slash), "..")
}

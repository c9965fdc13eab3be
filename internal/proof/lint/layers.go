package lint

import (
	"fmt"
	"slices"
	"strings"
)

// layers lists the directories of the module from the bottom up, as ARCHITECTURE.md draws them. A package
// belongs to the first directory that contains it, and may import only that layer and earlier ones.
// Tests and test support are exempt.
var layers = []string{
	"internal/sys",
	"internal/encoding",
	"grid/space",
	"internal/entry",
	"internal/network",
	"internal/disk",
	"internal/status",
	"internal/service",
	"telemetry",
	"datapump",
	"internal/connect",
	"reader",
	"writer",
	"internal/backup",
	"grid",
	"internal/admin",
	"gateway/console/js",
	"internal/live",
	"processingunit",
	"gateway",
	"internal/server",
	"member",
	"internal/proof",
	"examples",
	"docs",
	"bench",
	"cmd",
}

// restriction narrows what the packages that match pkg may import of the layers below them. A package may
// always import its own subdirectories.
type restriction struct {
	pkg     string
	only    []string // the packages of this module that it may import
	stdOnly bool     // no third-party import at all
}

// clientSide lists what the light client is built from. None of it may reach grid/cluster or grid/internal/replica,
// which link raft and Pebble.
var clientSide = []string{
	"grid/space/...", "grid/internal/callroute", "grid/internal/checked", "grid/internal/codec", "grid/internal/control", "grid/internal/handle", "grid/internal/keylock",
	"grid/internal/judge", "grid/internal/keyset", "grid/internal/router", "grid/internal/rpc", "grid/internal/typed", "internal/...",
}

// restrictions apply in addition to the order of layers. The first row that matches a package decides.
var restrictions = []restriction{
	// The pure core.
	{pkg: "grid/space/predicate/...", only: []string{"internal/encoding/msgp", "internal/encoding/decimal", "internal/encoding/sqltype", "internal/sys/friend"}, stdOnly: true},
	{pkg: "grid/space/...", stdOnly: true, only: []string{
		"grid/space/...", "internal/encoding/columnrule", "internal/encoding/counter", "internal/encoding/compositekey", "internal/encoding/bitfield", "internal/encoding/msgp", "internal/sys/prefetch", "internal/encoding/structure",
		"internal/encoding/decimal", "internal/encoding/order", "internal/encoding/sortbound", "internal/encoding/sqlrule", "internal/encoding/sqltype", "internal/encoding/hyperloglog", "internal/encoding/longdouble",
		"internal/encoding/waitrule", "internal/sys/friend",
	}},
	{pkg: "internal/entry/structchange", only: []string{"grid/space", "internal/encoding/structure"}, stdOnly: true},
	{pkg: "internal/entry/structjson", only: []string{"grid/space", "internal/encoding/structure", "internal/encoding/msgp"}, stdOnly: true},
	{pkg: "internal/encoding/structure/...", only: []string{"internal/encoding/msgp"}, stdOnly: true},
	{pkg: "internal/encoding/msgp/...", stdOnly: true},
	{pkg: "internal/sys/prefetch", stdOnly: true},
	{pkg: "internal/sys/friend", stdOnly: true},
	{pkg: "internal/entry/private", only: []string{"grid/space/...", "internal/sys/friend"}, stdOnly: true},
	{pkg: "grid/internal/control", only: []string{"grid/space/...", "grid/internal/codec", "internal/encoding/columnrule", "internal/entry/private"}, stdOnly: true},
	{pkg: "grid/internal/constraint", only: []string{"grid/space/...", "internal/encoding/...", "internal/entry/private"}, stdOnly: true},
	{pkg: "grid/internal/callroute", only: []string{"grid/space"}, stdOnly: true},
	{pkg: "grid/internal/pending", only: []string{"grid/space"}, stdOnly: true},

	// The light client.
	{pkg: "grid/internal/typed", only: []string{"grid/space/...", "internal/entry/...", "internal/encoding/..."}},
	{pkg: "grid/internal/rpc", only: clientSide},
	{pkg: "grid/internal/checked", only: clientSide},
	{pkg: "grid/internal/judge", only: clientSide},
	{pkg: "grid/internal/router", only: clientSide},
	{pkg: "grid/internal/handle", only: clientSide},
	{pkg: "grid/cluster/bridge", only: clientSide},
	{pkg: "grid/client", only: clientSide},

	// The order inside grid. Only its root and grid/internal connect a cluster with pumps, writers and readers.
	{pkg: "grid/internal/replica/...", only: []string{"grid/space/...", "internal/..."}},
	{pkg: "grid/replica", only: []string{"grid/internal/replica"}},
	{pkg: "grid/internal/txqueue", only: clientSide},
	{pkg: "grid/internal/view", only: []string{"grid/space", "grid/internal/pending", "internal/..."}},
	{pkg: "grid/cluster/internal/...", only: append([]string{"grid/cluster/internal/...", "grid/internal/replica"}, clientSide...)},
	{pkg: "grid/cluster/...", only: append([]string{"grid/internal/replica/...", "grid/internal/view", "grid/internal/pending"}, clientSide...)},

	// Units and ports use the grid's public API, and no port imports another.
	{pkg: "processingunit/...", only: []string{"grid", "grid/client", "grid/space/...", "internal/..."}},
	{pkg: "gateway/console", stdOnly: true},
	{pkg: "gateway/web", only: []string{"grid", "grid/space/...", "gateway/form", "gateway/console", "gateway/internal/...", "internal/..."}},
	{pkg: "gateway/...", only: []string{"grid", "grid/space/...", "gateway/form", "gateway/internal/...", "internal/..."}},

	// Examples import only what users can.
	{pkg: "examples/...", only: []string{"member", "grid", "grid/space", "processingunit/...", "datapump", "writer", "reader"}},
	{pkg: "docs/...", only: []string{"member", "grid", "grid/client", "grid/space", "processingunit/...", "datapump", "writer", "reader", "telemetry"}},

	// A newcomer waits while the demo compiles, so it has no ports, connectors or workloads.
	{pkg: "cmd/demo", only: []string{"cmd/internal/ticketsale", "grid", "internal/sys/pace"}, stdOnly: true},
	{pkg: "cmd/internal/ticketsale", only: []string{"grid", "grid/space", "processingunit", "internal/proof/chaos/lab"}},

	// What the subcommands share imports none of them.
	{pkg: "cmd/spacegrid/internal/cli/...", only: []string{"grid", "grid/space", "grid/cluster", "gateway/form", "internal/..."}},
}

func checkLayers(t *Tree) []Finding {
	var found []Finding
	for _, pkg := range t.Packages {
		if testSupport(pkg.Dir) || !slices.ContainsFunc(pkg.Files, shipped) {
			continue
		}
		if layerOf(pkg.Dir) < 0 {
			found = append(found, Finding{Path: pkg.Dir, Text: "this package is in no layer: move it into one of those in ARCHITECTURE.md"})
			continue
		}
		for _, file := range pkg.Files {
			if file.Test {
				continue
			}
			for _, imp := range file.Imports {
				if text := t.checkImport(pkg.Dir, imp.Path); text != "" {
					found = append(found, Finding{Path: file.Path, Line: imp.Line, Text: text})
				}
			}
		}
	}
	return found
}

// layerOf returns the index in layers of a package, or -1.
func layerOf(dir string) int {
	return slices.IndexFunc(layers, func(layer string) bool { return within(dir, []string{layer + "/..."}) })
}

// checkImport returns why a package may not import a path, or "" if it may.
func (t *Tree) checkImport(from, importPath string) string {
	row := restriction{only: []string{"..."}}
	if i := slices.IndexFunc(restrictions, func(r restriction) bool { return within(from, []string{r.pkg}) }); i >= 0 {
		row = restrictions[i]
	}
	dir, ours := t.own(importPath)
	switch {
	case !ours && row.stdOnly && thirdParty(importPath):
		return fmt.Sprintf("%s takes only the standard library, not %s", from, importPath)
	case !ours || testSupport(dir): // test support has its own rule
		return ""
	case layerOf(dir) > layerOf(from):
		return fmt.Sprintf("%s may not import %s, which is in a higher layer; declare an interface for what it needs", from, dir)
	case within(dir, []string{from + "/..."}) || within(dir, row.only):
		return ""
	case len(row.only) == 0:
		return fmt.Sprintf("%s may not import %s: it imports nothing of this module", from, dir)
	default:
		return fmt.Sprintf("%s may not import %s: only %s", from, dir, strings.Join(row.only, ", "))
	}
}

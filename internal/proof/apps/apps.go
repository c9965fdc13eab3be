// Package apps lists the applications that spacegrid bench app measures. Each is written twice, on the same tables and
// with the same HTTP routes: as a processing unit that uses only the public API, and as a peer on net/http, pgx and
// PostgreSQL.
//
// Package workload says what an application provides and sends its requests, and package peer has what the peers share.
// Package bench starts the processes and measures.
package apps

import (
	"fmt"
	"strings"

	"github.com/spacegrid/spacegrid/internal/proof/apps/concert"
	"github.com/spacegrid/spacegrid/internal/proof/apps/shop"
	"github.com/spacegrid/spacegrid/internal/proof/apps/tpcc"
	"github.com/spacegrid/spacegrid/internal/proof/apps/workload"
)

// All returns every workload.
func All() []*workload.Workload {
	return append(concert.Workloads(), shop.Workload(), tpcc.Workload(), tpcc.RoutedWorkload())
}

// Names returns the names of all workloads.
func Names() (names []string) {
	for _, w := range All() {
		names = append(names, w.Name)
	}
	return names
}

// Named returns one workload.
func Named(name string) (*workload.Workload, error) {
	for _, w := range All() {
		if w.Name == name {
			return w, nil
		}
	}
	return nil, fmt.Errorf("apps: unknown workload %q (give %s)", name, strings.Join(Names(), ", "))
}

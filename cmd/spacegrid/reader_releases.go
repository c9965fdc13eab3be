package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

// releasesTimeout limits the request for the members' releases to one member.
const releasesTimeout = 2 * time.Second

// warnOfEarlierReleases warns if a member that may become a reader's host would remove entries in its first load. It says
// nothing if no member tells the releases, as for a user without the right to monitor.
func (a *app) warnOfEarlierReleases(ctx context.Context, g *grid.Grid) {
	for _, m := range g.Members() {
		var view upgradeView
		asking, cancel := context.WithTimeout(ctx, releasesTimeout)
		err := ask(asking, g, m.ID, "upgrade", &view)
		cancel()
		if err != nil {
			continue
		}
		if warning := earlierReleasesWarning(view.Members); warning != "" {
			a.Notef("warning: %s", warning)
		}
		return
	}
}

// earlierReleasesWarning returns "" unless a member is known to run a release before 0.8.
func earlierReleasesWarning(members []upgradeMember) string {
	var names []string
	for _, m := range members {
		var major, minor int
		if _, err := fmt.Sscanf(m.Version, "%d.%d", &major, &minor); err == nil && major == 0 && minor < 8 {
			names = append(names, string(m.Name))
		}
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("a release before 0.8 runs on %s, so what clients write to a new table's space before it is loaded "+
		"can be lost without an error; stop them until spacegrid reader wait has returned", strings.Join(names, ", "))
}

//go:build proof

package sites

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

// Switches back and forth lose and double nothing. The table equals the grid and the topic has each change once, both without a
// resync, and no client is restarted. Leases, locks, claims and delays keep their end, although the clocks have jumped before.
func TestSwitches(t *testing.T) {
	s := newStage(t, newS3(t))
	s.addTable()
	s.switchUnderLoad(*switches, s.addTopic())
}

// switchUnderLoad makes some switches in one round, and judges it. k may be nil.
func (s *stage) switchUnderLoad(count int, k *topic) {
	items := s.jumpClocks()
	l := s.startLoad(s.client, newLedger(), loadOptions{far: s.dial(s.primary, s.standby), drops: true})
	s.mustRun(s.primary, "user", "add", "guest0", "read:default")
	for i := range count {
		l.awaitProgress()
		s.awaitFollowing(s.standby)
		gone, added := fmt.Sprint("guest", i), fmt.Sprint("guest", i+1)
		s.mustRun(s.primary, "user", "add", added, "read:default")
		s.mustRun(s.primary, "user", "remove", gone)
		began := time.Now()
		if _, err := s.run(s.primary, "site", "switch", s.standby.name); err != nil {
			pumps, _ := s.run(s.primary, "pump", "status") // it only helps to explain the failure
			s.Fatalf("%v\n%s", err, pumps)
		}
		s.changeRoles()
		s.Logf("switch %d: %s serves after %s", i+1, s.primary.name, time.Since(began).Round(time.Millisecond))
		s.auditTimed(items)
		if s.hasUser(gone) || !s.hasUser(added) {
			s.Fatalf("%s has other users than %s had", s.primary.name, s.standby.name)
		}
	}
	s.dropTimed()
	l.keepSpaces.Store(true) // a drop makes a verification start again
	l.awaitProgress()
	s.awaitFollowing(s.standby)
	s.mustRun(s.primary, "site", "verify")
	l.stop()
	now := s.settle("after the switches", l.ledger)
	s.auditTable(now)
	if s.auditNoResync(); k != nil {
		s.auditTopic(k, now)
	}
	await(s, "the brief leases end", func(ctx context.Context) error {
		for e, err := range s.client.Query(ctx, briefSpace, nil, grid.QueryOptions{}) {
			return fmt.Errorf("%q is left, %v", e.Key, err) //nolint:errorlint // it may be nil
		}
		return nil
	})
}

// settle ends a round in which no acknowledged write may be missing.
func (s *stage) settle(what string, l *ledger) state {
	s.Helper()
	now := s.observe(s.client)
	s.audit(what, l, now, always)
	s.settled = now
	s.Logf("%s: %d writes and %d removals are accounted for", what, len(l.added), len(l.removed))
	return now
}

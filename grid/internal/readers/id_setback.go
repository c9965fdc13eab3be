package readers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// After a setval, SQL may get the ids that members have in their blocks. The host polls the last values of the sequences
// while the database is written, and tells the members to discard their blocks. So no request waits for that check.

// DoDiscardIDs is the verb of a Request that has a member discard its blocks of ids for the space named in Table.
const DoDiscardIDs = "reader-discard-ids"

// findSetBack makes those refills due whose sequence is behind their reserve. It takes one query, unless the rows still
// have the stamp of the last one.
func findSetBack(ctx context.Context, refills []*idRefill, rows string, polled *lastStamp) {
	known := slices.DeleteFunc(slices.Clone(refills), func(x *idRefill) bool { return x.sequence == "" })
	if len(known) == 0 || rows == "" || polled.covers(rows) {
		return
	}
	poller, ok := known[0].from.(source.SequencePoller)
	if !ok {
		return
	}
	names := make([]string, len(known))
	for i, x := range known {
		names[i] = x.sequence
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	values, err := poller.LastValues(ctx, names)
	polled.record(rows, err == nil) // the refill reports a database that is away
	for i, last := range values {
		if x := known[i]; last < x.highest {
			x.checked, x.seen = time.Time{}, lastStamp{}
		}
	}
}

// discardBlocks has all members discard their ids for a space. It goes in the order in which they ask each other for ids.
func (m *Manager) discardBlocks(ctx context.Context, def *space.Definition) (failed error) {
	state := m.router.State()
	if state.Level < private.Space.LevelNewRows() {
		return nil
	}
	request, err := json.Marshal(Request{Do: DoDiscardIDs, Table: def.Name})
	for i := 0; err == nil && i < len(state.Members); i++ {
		if member := &state.Members[i]; member.State == cluster.Active {
			if err := m.tell(ctx, member.ID, request); err != nil {
				failed = errors.Join(failed, fmt.Errorf("member %s: %w", member.ID, err))
			}
		}
	}
	return errors.Join(err, failed)
}

func (m *Manager) tell(ctx context.Context, member cluster.MemberID, request []byte) error {
	ctx, cancel := context.WithTimeout(ctx, sequencePatience)
	defer cancel()
	svc, err := m.router.Member(ctx, member)
	if err == nil {
		_, err = svc.Operate(ctx, request)
	}
	return err
}

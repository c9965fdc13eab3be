package space_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

func newSharedRig(t *testing.T) *onePhaseRig {
	t.Helper()
	r := newOnePhaseRig(t, 2)
	for i := range r.partitions {
		r.alone(i, space.LevelCommand(space.LevelSharedCalls))
	}
	return r
}

// callOf returns the identity of a call.
func callOf(id space.SessionID, sequence, acked uint64) space.Command {
	return space.Command{History: testHistory, Session: id, Sequence: sequence, Acked: acked, Deadline: 1000}
}

func respondTo(call space.Command, response string) space.Op {
	return private.Space.SharedResponse(&call, &space.Op{Value: []byte(response)})
}

// closeIdentity sends the command with which a retry begins.
func (r *onePhaseRig) closeIdentity(i int, call space.Command) space.Reply {
	call.Attempt, call.Ops = space.FinalAttempt, []space.Op{{Code: space.OpCheck, Key: []byte("k")}}
	return r.alone(i, call)
}

// A shared commit records the reply of each call in that call's partition, with or without steps. It follows an attempt
// of the call that was aborted.
func TestASharedCommitRecordsEachReply(t *testing.T) {
	r := newSharedRig(t)
	first, second, third := callOf(5, 1, 1), callOf(5, 2, 1), callOf(1, 1, 1) // the third has the identity of the commit, in another partition
	lost := first
	lost.Ops = []space.Op{{Code: space.OpCheck, Space: 1, Key: []byte("a"), Match: 99}}
	r.alone(0, lost)
	reply, committed := r.commit(onePhase(1, nil,
		[]space.Op{put("a", "1"), respondTo(first, "first"), {Code: space.OpStep}, put("a", "2"), respondTo(second, "second")},
		[]space.Op{respondTo(third, "third")}), 0)
	if !committed || r.values()["0a"] != "2" {
		t.Fatalf("%v, and the entries are %v", reply.Err(), r.values())
	}
	for want, got := range map[string]space.Reply{"first": r.closeIdentity(0, first), "second": r.closeIdentity(0, second), "third": r.closeIdentity(1, third)} {
		if got.Code != space.OK || string(got.Results[len(got.Results)-1].Entries[0].Value) != want {
			t.Errorf("the retry of the %s call gets %+v", want, got)
		}
	}
}

// If one call of a shared commit must not take effect, nothing is installed, and no reply is recorded.
func TestASharedCommitIsRefusedAsAWhole(t *testing.T) {
	good, closed, answered := callOf(5, 1, 1), callOf(6, 1, 1), callOf(7, 3, 3)
	late, earlier := callOf(8, 1, 1), callOf(8, 1, 1)
	late.Deadline, earlier.History = 1, space.History{9}
	for name, x := range map[string]struct {
		op   space.Op
		want error
	}{
		"closed by a retry":            {respondTo(closed, ""), space.ErrForgotten},
		"answered":                     {respondTo(answered, ""), space.ErrForgotten},
		"given up by its caller":       {respondTo(callOf(7, 2, 2), ""), space.ErrForgotten},
		"twice in the commit":          {respondTo(good, ""), space.ErrForgotten},
		"past its deadline":            {respondTo(late, ""), space.ErrForgotten},
		"of an earlier history":        {respondTo(earlier, ""), space.ErrForgotten},
		"beyond its session's window":  {respondTo(callOf(8, 1<<20, 1), ""), space.ErrFull},
		"the commit's own identity":    {respondTo(callOf(1, 1, 1), ""), space.ErrInvalid},
		"settles the commit's reply":   {respondTo(callOf(1, 3, 2), ""), space.ErrInvalid},
		"without the whole of a value": {space.Op{Code: space.OpRespond, Txn: txn(1), Value: []byte{1}}, space.ErrInvalid},
	} {
		r := newSharedRig(t)
		r.closeIdentity(0, closed)
		own := answered
		own.Ops = []space.Op{{Code: space.OpRespond}}
		r.alone(0, own)
		reply, _ := r.commit(onePhase(1, nil, []space.Op{put("a", "1"), respondTo(good, ""), x.op}, []space.Op{put("b", "1")}), 0)
		if !errors.Is(reply.Err(), x.want) || reply.Failed != 3 || len(r.values()) > 0 {
			t.Errorf("%s: %v at operation %d, and the entries are %v", name, reply.Err(), reply.Failed, r.values())
		}
		if retry := r.closeIdentity(0, good); retry.Code != space.CodeAborted {
			t.Errorf("%s: the other call has the reply %+v", name, retry)
		}
	}
}

// The response of a call stands only in a command that commits.
func TestASharedResponseCannotBePrepared(t *testing.T) {
	response := respondTo(callOf(5, 1, 1), "")
	for _, c := range []space.Command{prepareOps(1, put("a", "1"), response), session(1, 1, 1000, put("a", "1"), response)} {
		if reply := newSharedRig(t).alone(0, c); !errors.Is(reply.Err(), space.ErrInvalid) {
			t.Errorf("behind operation %d: %v", c.Ops[0].Code, reply.Err())
		}
	}
}

// The replies of one commit count together against the limits of the table, so a snapshot can always hold them.
func TestSharedRepliesStayWithinTheTable(t *testing.T) {
	const window = 16000
	r := newSharedRig(t)
	var ops []space.Op
	for id := range space.SessionID(5) {
		ops = append(ops, respondTo(callOf(10+id, window-1, 1), ""), respondTo(callOf(10+id, window, 1), ""))
	}
	if reply, _ := r.commit(onePhase(1, nil, ops, []space.Op{put("b", "1")}), 0); !errors.Is(reply.Err(), space.ErrFull) {
		t.Errorf("five full windows: %v", reply.Err())
	}
	if reply, _ := r.commit(onePhase(2, nil, ops[:6], []space.Op{put("b", "1")}), 0); reply.Err() != nil {
		t.Errorf("three full windows: %v", reply.Err())
	}
	var image bytes.Buffer
	if err := r.partitions[0].Image().Export(&image); err != nil {
		t.Fatal(err)
	}
	if _, err := space.Restore(&image); err != nil {
		t.Error(err)
	}
}

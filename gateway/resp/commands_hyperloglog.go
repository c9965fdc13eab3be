package resp

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/encoding/hyperloglog"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// Commands on HyperLogLogs, which are strings. PFADD hashes its elements in the port and is one mutation, so writers of
// one key never conflict. PFCOUNT does not store its result in the value as Redis does, so it is only a read.

const hyperLogLogGroup Group = "hyperloglog"

const (
	textNoHyperLogLog      = "WRONGTYPE Key is not a valid HyperLogLog string value."
	textDamagedHyperLogLog = "INVALIDOBJ Corrupted HLL object detected"
)

var errBelowLevelEviction = &space.Error{
	Code: space.CodeInvalid, Detail: fmt.Sprintf("this command needs a grid at level %d", space.LevelEviction), Hint: errOldLevel.Hint,
}

func hyperLogLogCommands() commandSet {
	count := transactional(countUnion)
	count.stage, count.stepwise = stagePFCount, func(c Command) bool { return len(c.Args) > 2 }
	return commandSet{
		specs: []Spec{
			{"pfadd", -2, addFast, firstKey, hyperLogLogGroup, "2.8.9", "Adds elements to a HyperLogLog.", nil},
			{"pfcount", -2, ReadOnly, allKeys, hyperLogLogGroup, "2.8.9", "Estimates the number of distinct elements in HyperLogLogs.", nil},
			{"pfmerge", -2, Write | DenyOOM, allKeys, hyperLogLogGroup, "2.8.9", "Adds the elements of HyperLogLogs to another one.", nil},
		},
		actions: map[string]commandAction{"pfadd": {stage: stagePFAdd}, "pfcount": count, "pfmerge": transactional(mergeHyperLogLogs)},
		needs: map[requiredRight]string{
			{access.Write, onKeys}: `pfadd`, {access.Read, onKeys}: `pfcount`, {access.Write, onStore}: `pfmerge`,
		},
	}
}

// checkLevelEviction returns an error until the grid is at space.LevelEviction.
func (cs *connState) checkLevelEviction() error {
	if engine.Router(cs.commands.grid).State().Level < space.LevelEviction {
		return errBelowLevelEviction
	}
	return nil
}

func stagePFAdd(cs *connState, c Command) {
	m := space.Mutation{Code: space.MutHyperLogLog, Arg: hyperloglog.Updates(c.Args[2:])}
	op := space.Op{Code: space.OpChange, Key: c.Args[1], Kind: space.KindBytes, Flags: space.FlagCreate, Mutations: []space.Mutation{m}}
	if err := cmp.Or(cs.checkMode(&op), cs.checkLevelEviction()); err != nil {
		cs.addReply(c, cs.decline(err), 1, answerCount)
		return
	}
	cs.addReply(c, cs.do(op), 1, func(cs *connState, p *pendingReply) {
		r, err := cs.result(p.at)
		cs.replyEstimate(int64(r.Count), err)
	})
}

// replyEstimate replies with a number, or with the error of a partition or of package hyperloglog.
func (cs *connState) replyEstimate(n int64, err error) {
	switch {
	case errors.Is(err, hyperloglog.ErrFormat), errors.Is(err, space.ErrUnmet):
		cs.error(textNoHyperLogLog)
	case errors.Is(err, hyperloglog.ErrDamaged), errors.Is(err, space.ErrRange):
		cs.error(textDamagedHyperLogLog)
	default:
		cs.answerCounted(n, err)
	}
}

func stagePFCount(cs *connState, c Command) {
	cs.stageString(c, func(value []byte, exists bool) {
		if !exists {
			cs.out.Int(0)
			return
		}
		cs.replyEstimate(hyperloglog.Count(value))
	})
}

// readUnion reads HyperLogLogs immediately. An absent key has no elements.
func (cs *connState) readUnion(keys [][]byte) (*hyperloglog.Union, error) {
	union := &hyperloglog.Union{}
	for _, key := range keys {
		e, ok, err := cs.lookup(key)
		switch {
		case ok && e.Kind != space.KindBytes:
			err = space.ErrWrongKind
		case ok:
			err = union.Add(e.Value)
		}
		if err != nil {
			return nil, err
		}
	}
	return union, nil
}

func countUnion(cs *connState, c Command) {
	union, err := cs.readUnion(c.Args[1:])
	if err != nil {
		cs.replyEstimate(0, err)
		return
	}
	cs.out.Int(union.Count())
}

func mergeHyperLogLogs(cs *connState, c Command) {
	union, err := cs.readUnion(c.Args[1:])
	if err = cmp.Or(cs.checkLevelEviction(), err); err == nil {
		op := setOp(c.Args[1], union.Value())
		op.Flags = space.FlagKeepLease
		cs.labelAs("pfadd")
		_, err = cs.runOne(op)
	}
	if err != nil {
		cs.replyEstimate(0, err)
		return
	}
	cs.out.OK()
}

// labelAs gives the following writes of the current command the keyspace event of another name.
func (cs *connState) labelAs(event string) {
	if cs.labels.name != "" {
		cs.labels.name = event
	}
}

package resp

import (
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// Commands with which operators watch a member, and programs check that their writes are on disk.

func operatorCommands() commandSet {
	return commandSet{
		specs: []Spec{
			{"monitor", 1, adminPlain, noKeys, ServerGroup, "1.0.0", "Streams the commands that this member receives.", nil},
			{"waitaof", 4, NoScript, noKeys, Connection, "7.2.0", "Waits as WAIT does, and returns the number of copies that are on disk.", nil},
		},
		actions: map[string]commandAction{
			"latency|history": {local: latencySamples},
			"latency|latest":  {local: latencyLatest},
			"latency|reset":   {local: latencyReset},
			"monitor":         {standalone: monitor},
			"waitaof":         {local: waitForDisks},
		},
		needs: map[requiredRight]string{
			{access.Operate, onGrid}:  `monitor`,
			{access.LoggedIn, onGrid}: `waitaof`,
		},
	}
}

// waitForDisks answers WAITAOF. Members with data directories sync a write on a quorum before it is committed. The
// reply counts one of those copies as the local one, and the others as replicas.
func waitForDisks(cs *connState, c Command) {
	a := &argReader{rest: c.Args[1:]}
	local := a.int()
	a.failIf(local < 0 || local > 1, "ERR numlocal is 0 or 1")
	a.atLeast(0, textNegative)
	timeout, ok := integer(a.next())
	a.failIf(!ok, "ERR timeout is not an integer or out of range")
	if a.failIf(timeout < 0, textTimeoutNegative); a.refusal != "" {
		cs.error(a.refusal)
		return
	}
	copies := cs.commands.copiesOnDisk()
	switch {
	case copies == 0 && local > 0:
		cs.error("ERR WAITAOF cannot be used when numlocal is set but the grid keeps its writes in memory (form it with --dir)")
		return
	case copies > 0 && !cs.awaitCommitted(timeout):
		copies = 0
	}
	cs.out.Array(2)
	cs.out.Int(int64(min(copies, 1)))
	cs.out.Int(int64(max(copies-1, 0)))
}

// copiesOnDisk returns how many members have a committed write on disk at least, whichever its group.
func (h *Commands) copiesOnDisk() (least int) {
	groups := engine.Router(h.grid).State().Groups
	for i := range groups {
		if groups[i].Durability.String() != "disk" {
			return 0
		}
		voters := 0
		for _, r := range groups[i].Replicas {
			if r.Role.String() == "voter" {
				voters++
			}
		}
		if quorum := voters/2 + 1; i == 0 || quorum < least {
			least = quorum
		}
	}
	return least
}

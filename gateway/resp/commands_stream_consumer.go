package resp

import "github.com/spacegrid/spacegrid/internal/encoding/structure"

// deleteConsumer returns the action of XGROUP DELCONSUMER. Outside a transaction it removes any number of pending
// entries, in steps. It is not batched there, because later commands of the pipeline must wait for its last step.
func deleteConsumer() commandAction {
	action := setConsumer(true, replyCount)
	action.unbatched = func(cs *connState, c Command) bool {
		if cs.checkLevelEviction() != nil {
			return false
		}
		cs.flush()
		key, drain := c.Args[2], &structure.DrainConsumer{Group: c.Args[3], Consumer: c.Args[4]}
		for removed, more := 0, true; more; {
			r, err := cs.request(key, drain)
			switch removed, more = removed+r.Count, r.More && err == nil; {
			case err != nil:
				cs.failRequest(partialError(removed > 0, err), xgroupRefusals(key, drain.Group))
			case !more:
				cs.out.Int(int64(removed))
			}
		}
		return true
	}
	return action
}

package resp

import (
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// entryReply is an entry prepared for encoding in a reply.
type entryReply struct {
	entry grid.Entry
	lease int64  // remaining milliseconds, or -1 for no lease
	json  []byte // nil for bytes
	claim *grid.Claim
}

// entries writes one entry, or an array of them.
func (cs *connState) entries(found []grid.Entry, array bool) {
	cs.writeEntries(entryRepliesOf(found), array, nil)
}

func entryRepliesOf(found []grid.Entry) []entryReply {
	all := make([]entryReply, len(found))
	for i, e := range found {
		all[i].entry = e
	}
	return all
}

// writeEntries writes entries. cut is the error that ended the request after it had obtained these
// entries, or nil. It is written as the last element of the array.
func (cs *connState) writeEntries(all []entryReply, array bool, cut error) {
	for i := range all {
		e := &all[i].entry
		all[i].lease = -1
		if e.Deadline != space.Never {
			left, err := cs.timeUntil(cs.namedSpace, e.Key, e.Deadline)
			if err != nil {
				cs.fail(err)
				return
			}
			all[i].lease = int64(left / time.Millisecond)
		}
		if e.Kind == grid.Fields {
			text, err := msgp.AppendJSON([]byte{}, e.Value)
			if err != nil {
				cs.fail(err)
				return
			}
			all[i].json = text
		}
	}
	switch {
	case cut != nil:
		cs.out.Array(len(all) + 1)
		defer cs.fail(cut)
	case array:
		cs.out.Array(len(all))
	}
	for _, x := range all {
		pairs := 4
		if x.claim != nil {
			pairs = 7
		}
		cs.out.Map(pairs)
		cs.out.BulkString("key")
		cs.out.Bulk(x.entry.Key)
		cs.out.BulkString("version")
		cs.out.Int(int64(x.entry.Version))
		cs.out.BulkString("lease")
		cs.out.Int(x.lease)
		if x.json != nil {
			cs.out.BulkString("json")
			cs.out.Bulk(x.json)
		} else {
			cs.out.BulkString("value")
			cs.out.Bulk(x.entry.Value)
		}
		if x.claim != nil {
			cs.pair("token", x.claim.Token.String())
			cs.out.BulkString("attempts")
			cs.out.Int(int64(x.claim.Attempts))
			cs.out.BulkString("claim")
			cs.out.Int(int64(x.claim.Lease / time.Millisecond))
		}
	}
}

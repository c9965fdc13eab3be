package cuts

import (
	"bytes"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

var errNoSuchStructure = &space.Error{Code: space.CodeInvalid, Detail: "the snapshot has no such structure"}

// elements answers an OpElements.
func (r *snapshotRead) elements() error {
	if len(r.Keys) != len(r.Tickets) || r.Limit < 0 {
		return errNoSuchStructure
	}
	for i, skip := 0, r.Limit; i < len(r.Keys) && len(r.reply.Partial) < structure.PageBytes; i, skip = i+1, 0 {
		k := r.Keys[i]
		c, err := r.capture(r.partitionOf(k), k.Space)
		if err != nil {
			return err
		}
		s := c.structureAt(k.Space, k.Key, r.Tickets[i])
		if s == nil {
			return errNoSuchStructure
		}
		var e structure.Editor
		e.Reset(s)
		page, _ := e.Do(&structure.Dump{Kind: s.Kind(), Offset: skip})
		if r.reply.AppendElements(&page); page.More {
			break
		}
	}
	return nil
}

// structureAt returns the structure whose entry has an order number, or nil. The comparison of the key keeps a user
// to the structures that it may read.
func (c *capture) structureAt(id space.ID, key []byte, order uint64) (s *structure.Structure) {
	c.Scan(id, &space.Filter{}, order, true, func(e *space.Entry) bool {
		if e.Order == order && bytes.Equal(e.Key, key) {
			s = c.Elements(id, e)
		}
		return false
	})
	return s
}

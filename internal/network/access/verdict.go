package access

import (
	"bytes"

	"github.com/spacegrid/spacegrid/grid/space"
)

// VerdictFenceSuffix ends the key of the entry, in the space of readers' state, whose version a transaction checks after it
// has waited for the database. Any user may check it, since it says nothing about data.
const VerdictFenceSuffix = "/verdicts"

// readerStateSpace is source.StateSpace, which is of a higher layer.
const readerStateSpace = "spacegrid.readers"

func (c *Checker) checksVerdictFence(o *space.Op) bool {
	return o.Code == space.OpCheck && bytes.HasSuffix(o.Key, []byte(VerdictFenceSuffix)) && c.nameOf(o.Space) == readerStateSpace
}

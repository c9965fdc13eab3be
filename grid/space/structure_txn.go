package space

import (
	"time"

	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// A prepared transaction keeps the requests for a structure instead of its value, and repeats them when it
// commits. The key is locked meanwhile, so they have the same outcome. The value of such a preparedKey is a byte
// that says whether they start from nothing, followed by the requests.

func encodeRequests(replaces bool, requests ...[]byte) []byte {
	dst := []byte{boolByte(replaces)}
	for _, r := range requests {
		dst = appendBytes(dst, r)
	}
	return dst
}

// keptValue returns the value of the preparedKey of an effect whose entry exists.
func (e *effect) keptValue() []byte {
	switch {
	case !e.entry.Kind.IsStructure():
		return append([]byte{}, e.entry.Value...)
	case e.elements == nil:
		return encodeRequests(false)
	}
	return encodeRequests(e.replaced, e.elements.requests...)
}

// stageRequests repeats the requests of a key. deadline is that of a structure that they create.
func (p *Partition) stageRequests(e *effect, k *preparedKey, deadline Time) {
	d := decoder{b: k.value}
	if d.u8() == 1 {
		e.remove(Deleted)
	}
	for len(d.b) > 0 {
		req, err := structure.Decode(d.bytes())
		if err != nil {
			panic("space: a request of a prepared transaction is damaged")
		}
		if _, code := p.edit(e, req, deadline); code != OK {
			panic("space: a request is refused under the lock of its transaction: " + code.String())
		}
	}
}

// renew gives an effect's entry a new deadline.
func (e *effect) renew(deadline Time) {
	e.entry.Deadline, e.entry.Version, e.dirty = deadline, unnumbered, true
}

// after returns the deadline of a lease that a preparedKey holds as a duration.
func (p *Partition) after(lease Time) Time {
	if lease == Never {
		return Never
	}
	return p.clock.Add(time.Duration(lease))
}

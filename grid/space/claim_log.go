package space

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space/internal/cutmap"
)

// From LevelSharedCalls on, the changelog describes claims exactly, so that a backup can restore them. A change of the kind
// Claimed has its claim in a numbered field. An extension, or a nack with a delay, is another such change, whose Value is what
// the entry becomes if the nack has mutated it. Any other change of the entry ends the claim.

const (
	// fieldClaim is the numbered field of a change that holds its claim, with an empty value in place of a mutated one.
	fieldClaim = 36
	// claimFieldBytes is enough for that field.
	claimFieldBytes = 64
)

// editsClaim reports whether a change only extends a claim, or turns it into a delay. The entry was hidden before.
func (c *Change) editsClaim() bool {
	d := decoder{b: c.claimField()}
	return len(d.b) > 0 && Seq(d.uvarint()) != c.Seq
}

func (c *Change) claimField() []byte {
	for fields := (decoder{b: c.Extra}); c.Op == Claimed && len(fields.b) > 0 && !fields.failed; {
		if number, value := fields.uvarint(), fields.bytes(); number == fieldClaim {
			return value
		}
	}
	return nil
}

// logClaim appends the next change, which states the claim on the entry of an effect. more is how many changes of the command follow.
func (p *Partition) logClaim(x *effect, to *claimEdit, more int) {
	p.seq++
	ch := Change{
		Seq: p.seq, Op: Claimed, Space: x.space.def.ID, Key: x.entry.Key, Kind: x.entry.Kind, Value: to.value,
		Previous: x.entry.Version, Order: x.entry.Order, At: p.clock, More: more, Attempts: x.entry.Attempts,
	}
	if p.Level() >= LevelSharedCalls {
		var field [claimFieldBytes]byte
		p.prep.marked = appendBytes(binary.AppendUvarint(p.prep.marked[:0], fieldClaim), to.claim.append(field[:0], to.number, nil, to.changed))
		ch.Extra = p.prep.marked
	}
	p.log.append(&ch)
}

// logsEdit reports whether an effect has edited a claim that stays, at a level at which that is a change.
func (p *Partition) logsEdit(x *effect) bool {
	return x.edit != 0 && x.ends == 0 && p.Level() >= LevelSharedCalls
}

// claimSet is the claims and delays of one partition, rebuilt from a snapshot and the changes after it. The zero value is empty.
type claimSet struct {
	byEntry map[heldEntry]claimEdit
}

// Add adds a result of Snapshot.encodeClaims. It copies what it keeps.
func (s *claimSet) Add(claims []byte) error {
	for d := (decoder{b: claims}); len(d.b) > 0; {
		number, c, value := d.claim()
		if d.failed {
			return &CorruptError{What: "claim"}
		}
		s.put(claimEdit{number: number, claim: c, value: value, changed: value != nil})
	}
	return nil
}

// Apply follows a change. It copies what it keeps.
func (s *claimSet) Apply(c *Change) error {
	switch d := (decoder{b: c.claimField()}); {
	case len(d.b) > 0:
		number, claim, value := d.claim()
		if d.failed {
			return &CorruptError{What: "claim of a change"}
		}
		s.put(claimEdit{number: number, claim: claim, value: c.Value, changed: value != nil})
	case c.Op == Dropped:
		maps.DeleteFunc(s.byEntry, func(e heldEntry, _ claimEdit) bool { return e.space == c.Space })
	case c.Op != Defined:
		delete(s.byEntry, heldEntry{c.Space, c.Order})
	}
	return nil
}

func (s *claimSet) put(x claimEdit) {
	if s.byEntry == nil {
		s.byEntry = map[heldEntry]claimEdit{}
	}
	x.value = bytes.Clone(x.value)
	s.byEntry[heldEntry{x.claim.space, x.claim.order}] = x
}

// Encode returns all claims, for carriedClaims.
func (s *claimSet) Encode() []byte {
	claims, _ := encodeClaims(slices.Collect(maps.Values(s.byEntry)), math.MaxInt)
	return claims
}

// encodeClaims sorts claims by number, and encodes them up to the first that reaches a size in bytes. next is the number of that
// one, or 0 if none is left.
func encodeClaims(all []claimEdit, size int) (claims []byte, next Seq) {
	slices.SortFunc(all, func(a, b claimEdit) int { return cmp.Compare(a.number, b.number) })
	for i := range all {
		x := &all[i]
		if claims = x.claim.append(claims, x.number, x.value, x.changed); len(claims) >= size && i+1 < len(all) {
			return claims, x.number
		}
	}
	return claims, 0
}

// encodeClaims is Partition.encodeClaims for one space at the cut. It has the delays of the included transactions too.
func (s *Snapshot) encodeClaims(id ID, after Seq, size int) (claims []byte, next Seq) {
	x := s.all()[id]
	if x == nil {
		return nil, 0
	}
	all := slices.Collect(maps.Values(x.delays.byEntry))
	values := maps.Collect(cutmap.Sorted(&x.claims.values, cmp.Compare))
	for number, c := range cutmap.Sorted(&x.claims.byNumber, cmp.Compare) {
		_, overlaid := slices.BinarySearchFunc(x.overlay, c.order, func(e Entry, order uint64) int { return cmp.Compare(e.Order, order) })
		if value, changed := values[number]; c.space == id && !overlaid {
			all = append(all, claimEdit{number: number, claim: c, value: value, changed: changed})
		}
	}
	return encodeClaims(slices.DeleteFunc(all, func(x claimEdit) bool { return x.number <= after }), size)
}

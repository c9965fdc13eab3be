package space

import (
	"bytes"
	"encoding/binary"

	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/counter"
	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// A correction is a patch that also adds to counters, from levelCounters on. It is an OpPutRow with ModeUpdate and KindBytes
// whose Limit is not 0. An addition is not idempotent, so it is void unless the entry has had only updates by clients since
// the version Match. Then neither a repeat nor a former host adds twice, and constant sales do not starve it.
//
// Its value is the number of counters as a uvarint, and four strings for each: the name, the digest of the expected value,
// the value that replaces that one, and the difference for any other. The rest depends on Limit.
const (
	// correctFields is followed by the fields of a patch.
	correctFields = 1
	// correctRejected is followed by a row, which replaces all other fields and the lease. It always gives the entry a new version.
	correctRejected = 2
)

// correctionOp returns a reader's operation that corrects the counters of an entry, and applies patches to other fields.
// Result.Count is as for patchOp. It fails with CodeConflict if it is void.
func (d *Definition) correctionOp(e *Entry, corrections []counter.Correction, patches []columnrule.Patch) Op {
	return d.correcting(e, correctFields, appendPatches(appendCorrections(nil, corrections), patches))
}

// restoreOp is correctionOp for an entry whose write was rejected. Its other fields become those of row, unconditionally.
func (d *Definition) restoreOp(e *Entry, corrections []counter.Correction, row []byte) Op {
	return d.correcting(e, correctRejected, append(appendCorrections(nil, corrections), row...))
}

func (d *Definition) correcting(e *Entry, form int, value []byte) Op {
	return Op{Code: OpPutRow, Mode: ModeUpdate, Kind: KindBytes, Limit: form, Space: d.ID, Target: d.Source.Number, Key: e.Key, Match: e.Version, Value: value}
}

func appendCorrections(dst []byte, corrections []counter.Correction) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(corrections)))
	for _, c := range corrections {
		dst = appendString(appendBytes(appendBytes(appendString(dst, c.Field), patchDigest(c.Old)), c.New), c.Difference.String())
	}
	return dst
}

func (o *Op) correctsRow(level Level) bool {
	return o.patchesRow(level) && o.Limit != 0 && level >= levelCounters
}

func (p *Partition) prepareCorrection(sp *entries, o *Op, i int) Code {
	e, n, code := p.touch(sp, o.Key)
	switch {
	case code != OK:
		return code
	case !e.exists || e.dirty || e.entry.Kind != KindFields || !e.is(o.Match) && !p.onlyUpdatedSince(sp, o):
		return CodeConflict
	}
	from := decoder{b: o.Value}
	counters, code := correctedCounters(e.entry.Value, &from)
	var value []byte
	switch {
	case code != OK:
	case o.Limit == correctFields:
		value, p.prep.results[i].Count, code = patched(e.entry.Value, &from)
	case o.Limit == correctRejected && msgp.IsCanonical(from.b) && msgp.KindOf(from.b) == msgp.Map:
		value = from.b
	default:
		code = CodeInvalid
	}
	for j := 0; code == OK && j < len(counters); j++ {
		value, code = withField(value, counters[j].Field, counters[j].New)
	}
	if code != OK || o.Limit == correctFields && bytes.Equal(value, e.entry.Value) {
		return code
	}
	write := Op{Kind: KindFields, Value: value}
	if o.Limit == correctRejected {
		sp.def.undoLease(&write)
	}
	if code := p.writeRow(sp, &write, e); code != OK {
		return code
	}
	p.prep.results[i].Version, p.prep.made[i] = unnumbered, n
	return OK
}

// onlyUpdatedSince reports whether the changelog shows that all changes of an entry after the version Match are updates by
// clients, which the sink adds to the row.
func (p *Partition) onlyUpdatedSince(sp *entries, o *Op) bool {
	if o.Match < p.floor || o.Match > p.seq || p.seq-o.Match > maxChangesChecked {
		return false
	}
	return !p.log.any(o.Match, sp.def.ID, func(c *Change) bool { return bytes.Equal(c.Key, o.Key) && !sp.def.Source.updatesRow(c) })
}

// updatesRow reports whether a client's change reaches the table as an update of its row.
func (s *Source) updatesRow(c *Change) bool {
	mark, _ := order.MarkOf(c.Extra)
	return (c.Op == Updated || c.Op == Released) && c.Before != nil && mark.Place.Deleted == 0 && s.WritesBack(c)
}

// correctedCounters reads the counters of a correction, and returns the values that they get in an entry.
func correctedCounters(fields []byte, from *decoder) (values []columnrule.Patch, code Code) {
	for n := from.uvarint(); n > 0 && !from.failed; n-- {
		name, expected, next := from.string(), from.bytes(), from.bytes()
		difference, err := decimal.Parse(from.bytes())
		if from.failed || err != nil || len(next) > 0 && !msgp.IsCanonical(next) {
			return nil, CodeInvalid
		}
		switch now, _ := msgp.Field(fields, name); {
		case bytes.Equal(expected, patchDigest(now)):
		case counter.IsZero(difference):
			next = now
		default:
			if next = counter.Add(now, difference); next == nil {
				return nil, CodeConflict
			}
		}
		values = append(values, columnrule.Patch{Field: name, New: next})
	}
	if from.failed {
		return nil, CodeInvalid
	}
	return values, OK
}

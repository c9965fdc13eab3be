package space

import (
	"bytes"
	"encoding/binary"

	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// A patch is an OpPutRow with ModeUpdate and KindBytes, from LevelTables on. It is a compare-and-set for each field, so
// an entry that clients keep writing still gets its other fields. Its value is the entry's order as a uvarint, and
// for each field three strings: the name, the digest of the expected value, and the new value. Empty means absent.

// patchDigestBytes is how much of a value's fingerprint a patch compares.
const patchDigestBytes = 16

// patchOp returns a reader's operation that applies patches to an entry, and keeps its lease. It does nothing if the
// entry has been removed since it was read. Result.Count is the number of fields that no longer had their Old value.
// It fails with CodeClaimed while a claim hides the entry.
func (d *Definition) patchOp(e *Entry, patches []columnrule.Patch) Op {
	b := appendPatches(binary.AppendUvarint(nil, e.Order), patches)
	return Op{Code: OpPutRow, Mode: ModeUpdate, Kind: KindBytes, Space: d.ID, Target: d.Source.Number, Key: e.Key, Value: b}
}

func appendPatches(dst []byte, patches []columnrule.Patch) []byte {
	for _, x := range patches {
		dst = appendBytes(appendBytes(appendString(dst, x.Field), patchDigest(x.Old)), x.New)
	}
	return dst
}

// checkColumnsOp returns a reader's operation that changes nothing, and fails with CodeConflict unless the partition
// has the Source.columns of d. key is any key of the partition.
func (d *Definition) checkColumnsOp(key []byte) Op {
	o := d.patchOp(&Entry{Key: key}, nil)
	o.Match = d.Source.columnsChecksum()
	return o
}

func patchDigest(value []byte) []byte {
	if value == nil {
		return nil
	}
	return Fingerprint(value)[:patchDigestBytes]
}

func (o *Op) patchesRow(level Level) bool {
	return o.Code == OpPutRow && o.Mode == ModeUpdate && o.Kind == KindBytes && level >= LevelTables
}

func (p *Partition) preparePatch(sp *entries, o *Op, i int) Code {
	if o.Match != 0 {
		if o.Match != sp.def.Source.columnsChecksum() {
			return CodeConflict
		}
		return OK
	}
	e, n, code := p.touch(sp, o.Key)
	from := decoder{b: o.Value}
	if order := from.uvarint(); code != OK || !e.exists || e.entry.Order != order || e.entry.Kind != KindFields {
		return code
	}
	value, missed, code := patched(e.entry.Value, &from)
	if code != OK {
		return code
	}
	if p.prep.results[i].Count = missed; bytes.Equal(value, e.entry.Value) {
		return OK
	}
	if code := p.writeRow(sp, &Op{Kind: KindFields, Value: value}, e); code != OK {
		return code
	}
	p.prep.results[i].Version, p.prep.made[i] = unnumbered, n
	return OK
}

// patched applies the fields of a patch to a value. missed counts those that no longer have the expected value.
func patched(value []byte, from *decoder) (_ []byte, missed int, code Code) {
	for code == OK && len(from.b) > 0 {
		name, expected, next := from.string(), from.bytes(), from.bytes()
		switch old, _ := msgp.Field(value, name); {
		case from.failed || len(next) > 0 && !msgp.IsCanonical(next):
			code = CodeInvalid
		case !bytes.Equal(expected, patchDigest(old)):
			missed++
		default:
			value, code = withField(value, name, next)
		}
	}
	return value, missed, code
}

// withField sets a field, or removes it if next is empty.
func withField(value []byte, name string, next []byte) (_ []byte, code Code) {
	var err error
	if len(next) == 0 {
		value, err = msgp.UnsetField(nil, value, name)
	} else {
		value, err = msgp.SetField(nil, value, name, next)
	}
	if err != nil {
		return nil, editCode(err)
	}
	return value, OK
}

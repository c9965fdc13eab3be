package space

import (
	"fmt"
	"slices"
)

// The routing field of a reader's space is a column of the table's key. The {tag} of an entry's key stands for that column, and the
// key fields are the other columns, or the same one if it is alone.

// levelRoutedTables lets a reader's space have a routing field, and lets a foreign key refer to the key of a routed space.
const levelRoutedTables = LevelIndexChecks

// routedMark is the bit of a write's mark which says that its transaction has reserved unique values under their {tag}. An earlier
// client reserves them under other keys, so it would miss duplicates.
const routedMark = 1 << (markNumberBits - 1)

// isRoutedTable reports whether d is a reader's space with a routing field.
func (d *Definition) isRoutedTable() bool { return d.Routing != "" && d.Source.Number != 0 }

// identifyingNames returns the fields that identify an entry: the routing field, unless it is a key field, and then the key fields. It
// is nil if there are no key fields. Do not modify the result.
func (d *Definition) identifyingNames() []string {
	names := d.keyNames()
	if d.Routing == "" || len(names) == 0 || slices.Contains(names, d.Routing) {
		return names
	}
	return append([]string{d.Routing}, names...)
}

// referredKey returns the fields to which a foreign key of some fields refers by default. They are the key fields. If the foreign key
// has one more, the routing field precedes them.
func (d *Definition) referredKey(fields []string) []string {
	if all := d.identifyingNames(); len(all) == len(fields) {
		return all
	}
	return d.keyNames()
}

// routedKey returns the key of the entry with a routing value and the rest of a key, or nil if none can have that value. Outside
// tables, a key with a {tag} of its own gets no second one.
func (d *Definition) routedKey(routing, own []byte) []byte {
	switch {
	case len(routing) == 0 || slices.Contains(routing, '}'):
		return nil
	case tagOf(own) != nil && !d.isRoutedTable():
		return own
	}
	return slices.Concat([]byte("{"), routing, []byte("}"), own)
}

// checkRoutedMark refuses a write to a routed table whose constraints an earlier client has checked.
func (p *Partition) checkRoutedMark(d *Definition, mark uint64) Code {
	if !d.isRoutedTable() || mark&routedMark != 0 {
		return OK
	}
	return p.explain(explainedError(CodeInvalid, fmt.Sprintf("space %q is a routed table, whose constraints need a client of version 0.8 or later; nothing was written", d.Name)))
}

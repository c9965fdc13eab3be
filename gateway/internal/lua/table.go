package lua

import "slices"

// linearFields is the number of fields up to which a linear search beats a map.
const linearFields = 8

// Table is a Lua table. The zero value is empty and ready to use. Its methods ignore the metatable, and
// are not charged to a run.
//
// The keys 1 to len(list) are in list, which grows only by appending, so a large index allocates no more
// than a small one. All other keys are in fields, and len(list)+1 never has a value there. A removed key
// keeps its position with a nil value until a key is added, so that a traversal can remove keys.
type Table struct {
	list     []Value
	fields   []field
	index    map[Value]int // positions in fields, once there are more than linearFields
	removed  int           // fields whose value is nil
	meta     *Table
	readOnly bool
}

type field struct{ key, value Value }

// NewList returns a table with the given values at 1, 2 and so on. It keeps the slice.
func NewList(values []Value) *Table { return &Table{list: values} }

// NewRecord returns a table with one field.
func NewRecord(name string, v Value) *Table { return &Table{fields: []field{{String(name), v}}} }

// Freeze makes t read-only for scripts, so that runs can share it, and returns t.
func (t *Table) Freeze() *Table {
	t.readOnly = true
	return t
}

// Get returns the value of a key, or nil.
func (t *Table) Get(key Value) Value {
	if i := listIndex(key); i >= 0 && i < len(t.list) {
		return t.list[i]
	}
	if i := t.find(key); i >= 0 {
		return t.fields[i].value
	}
	return nil
}

// At returns the value of an integer key, or nil.
func (t *Table) At(i int) Value {
	if i >= 1 && i <= len(t.list) {
		return t.list[i-1]
	}
	return t.Get(Number(i))
}

// SetAt is [Table.Set] for an integer key.
func (t *Table) SetAt(i int, v Value) {
	if i >= 1 && i <= len(t.list) {
		t.list[i-1] = v
	} else {
		t.Set(Integer(i), v)
	}
}

// listIndex returns the position that a key would have in a list, or a negative number.
func listIndex(key Value) int {
	if n, ok := key.(Number); ok && n >= 1 && n < 1<<31 && n == Number(int(n)) {
		return int(n) - 1
	}
	return -1
}

func (t *Table) find(key Value) int {
	if t.index == nil {
		return slices.IndexFunc(t.fields, func(f field) bool { return f.key == key })
	}
	if i, ok := t.index[key]; ok {
		return i
	}
	return -1
}

// Set sets the value of a key, which must not be nil or NaN. A nil value removes the key. Set returns by
// about how many bytes the table has grown.
func (t *Table) Set(key, v Value) (grown int) {
	switch i := listIndex(key); {
	case i >= 0 && i < len(t.list):
		t.list[i] = v
		return 0
	case i == len(t.list) && v != nil:
		return t.push(v)
	}
	i := t.find(key)
	switch {
	case i >= 0:
		if t.fields[i].value == nil {
			t.removed--
		}
		if t.fields[i].value = v; v == nil {
			t.removed++
		}
	case v != nil:
		t.addField(key, v)
		return fieldBytes
	}
	return 0
}

// push appends to the list, and moves the keys that now continue it out of the fields.
func (t *Table) push(v Value) (grown int) {
	for v != nil {
		t.list = append(t.list, v)
		grown += valueBytes
		if len(t.fields) == t.removed {
			break
		}
		next := Number(len(t.list) + 1)
		if v = t.Get(next); v != nil {
			t.Set(next, nil)
		}
	}
	return grown
}

func (t *Table) addField(key, v Value) {
	if t.removed > len(t.fields)/2 {
		t.fields = slices.DeleteFunc(t.fields, func(f field) bool { return f.value == nil })
		t.index, t.removed = nil, 0
	}
	t.fields = append(t.fields, field{key, v})
	switch {
	case t.index != nil:
		t.index[key] = len(t.fields) - 1
	case len(t.fields) > linearFields:
		t.index = make(map[Value]int, 2*len(t.fields))
		for i, f := range t.fields {
			t.index[f.key] = i
		}
	}
}

// length returns a border, as the operator # does: a key that has a value while the next has none.
func (t *Table) length() int {
	low, high := 0, len(t.list)
	if high == 0 || t.list[high-1] != nil {
		return high
	}
	for high-low > 1 {
		if middle := (low + high) / 2; t.list[middle-1] == nil {
			high = middle
		} else {
			low = middle
		}
	}
	return low
}

// positions returns the number of positions that a traversal visits, including empty ones.
func (t *Table) positions() int { return len(t.list) + len(t.fields) }

// entryAt returns the key and value at a position of the traversal. The value is nil if it is empty.
func (t *Table) entryAt(i int) (key, v Value) {
	if i < len(t.list) {
		return Integer(i + 1), t.list[i]
	}
	f := t.fields[i-len(t.list)]
	return f.key, f.value
}

// positionOf returns the position of a key in the traversal, or -1.
func (t *Table) positionOf(key Value) int {
	if i := listIndex(key); i >= 0 && i < len(t.list) {
		return i
	}
	if i := t.find(key); i >= 0 {
		return len(t.list) + i
	}
	return -1
}

// Pairs returns an iterator over the keys and values of t, and charges for the traversal.
func (s *State) Pairs(t *Table) func(yield func(key, v Value) bool) {
	return func(yield func(key, v Value) bool) {
		s.Step(t.positions())
		for i := 0; i < t.positions(); i++ { //nolint:intrange // the body may change the table
			if key, v := t.entryAt(i); v != nil && !yield(key, v) {
				return
			}
		}
	}
}

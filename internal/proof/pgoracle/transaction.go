package pgoracle

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// WriteKind is a way to write an entry.
type WriteKind string

// The kinds of writes.
const (
	// Put writes a new entry without looking. Insert does so only if there is none.
	Put    WriteKind = "put"
	Insert WriteKind = "insert"
	// Replace writes the whole of an entry that exists, and Update changes some of its fields.
	Replace WriteKind = "replace"
	Update  WriteKind = "update"
	Delete  WriteKind = "delete"
	Take    WriteKind = "take"
)

// Write is one statement.
type Write struct {
	Key      Key
	Kind     WriteKind
	Set, Add Row // NULLs are given
}

func (w *Write) creates() bool { return w.Kind == Put || w.Kind == Insert }

func (w *Write) removes() bool { return w.Kind == Delete || w.Kind == Take }

// Transaction is writes in their order.
type Transaction []Write

// String returns the form that reports use.
func (t Transaction) String() string {
	var parts []string
	for _, w := range t {
		words := []string{fmt.Sprint(w.Kind, " ", w.Key)}
		for _, name := range slices.Sorted(maps.Keys(w.Set)) {
			if name != idColumn {
				words = append(words, fmt.Sprintf("%s=%s", name, w.Set[name]))
			}
		}
		for _, name := range slices.Sorted(maps.Keys(w.Add)) {
			words = append(words, fmt.Sprintf("%s+=%s", name, w.Add[name]))
		}
		parts = append(parts, strings.Join(words, " "))
	}
	return strings.Join(parts, "; ")
}

func (t Transaction) writes(k Key) bool {
	return slices.ContainsFunc(t, func(w Write) bool { return w.Key == k })
}

// SQL returns the statement that means the same as a write. It leaves out a field without a column.
func (s *Schema) SQL(w *Write) string {
	t := s.Table(w.Key.Table)
	id := string(t.literal(w.Key.ID))
	names, values, sets := []string{idColumn}, []string{id}, []string(nil)
	for _, c := range t.Columns {
		value, given := w.Set[c.Name]
		switch {
		case given:
			names, values, sets = append(names, c.Name), append(values, string(value)), append(sets, c.Name+" = "+string(value))
		case w.Add[c.Name] != "":
			sets = append(sets, fmt.Sprintf("%[1]s = %[1]s + %[2]s", c.Name, w.Add[c.Name]))
		case w.Kind == Replace && !c.HasDefault():
			sets = append(sets, c.Name+" = NULL")
		}
	}
	switch {
	case w.creates():
		return fmt.Sprintf("INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE VALUES (%s)", t.Name, strings.Join(names, ", "), strings.Join(values, ", "))
	case w.removes():
		return fmt.Sprintf("DELETE FROM %s WHERE id = %s", t.Name, id)
	}
	return fmt.Sprintf("UPDATE %s SET %s WHERE id = %s", t.Name, strings.Join(sets, ", "), id)
}

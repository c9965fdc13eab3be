package control

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

func controlAt(t *testing.T, level space.Level, spaces ...space.Definition) *Control {
	t.Helper()
	return formedWith(t, level, 1, Form{Spaces: spaces}, "").Control
}

func manyFields(n int) (fields []space.Field) {
	for i := range n {
		fields = append(fields, space.Field{Path: fmt.Sprint("f", i), Type: predicate.Int})
	}
	return fields
}

func longEnum(bytes int) []space.Field {
	return []space.Field{{Path: "f", Type: predicate.String, SQL: "enum(" + strings.Repeat("a", bytes) + ")"}}
}

func childOf(parent string, n int) *CreateSpace {
	return &CreateSpace{space.Definition{Name: fmt.Sprint("c", n), Shape: space.ShapeFields, Constraints: []space.Constraint{
		{Name: "a_foreign_key_with_a_name_of_a_usual_length", Kind: space.ForeignKey, Fields: []string{"user"}, Parent: parent},
	}}}
}

var usersSpace = space.Definition{ID: 1, Name: "users", Shape: space.ShapeFields, Key: "id"}

// What an earlier release could not decode is not proposed below level 25, and from it on survives a snapshot. A client of an
// earlier release gets a state within its limits.
func TestWideCommandsNeedTheirLevel(t *testing.T) {
	table := func(fields []space.Field) space.Definition {
		return space.Definition{Name: "t", Shape: space.ShapeFields, Fields: fields, Source: space.Source{ReadOnly: true}}
	}
	var notNull []space.Constraint
	for _, f := range manyFields(space.MaxWideConstraints) {
		notNull = append(notNull, space.Constraint{Name: f.Path, Kind: space.NotNull, Fields: []string{f.Path}})
	}
	for name, command := range map[string]Command{
		"fields":          &CreateSpace{table(manyFields(space.MaxWideFields))},
		"labels":          &CreateSpace{table(longEnum(space.MaxExtraBytes))},
		"added fields":    &AlterSpace{Space: 1, AddFields: manyFields(space.MaxFields + 1)},
		"dropped fields":  &AlterSpace{Space: 1, DropFields: make([]string, space.MaxFields+1)},
		"constraints":     &AlterSpace{Space: 1, schema: SchemaChange{AddConstraints: notNull}},
		"a table":         &AddReader{Name: "r", Kind: "k", Spaces: []space.Definition{table(manyFields(space.MaxFields + 1))}},
		"reader settings": &AddReader{Name: "r", Kind: "k", Config: strings.Repeat("x", MaxWideReaderConfigBytes), Spaces: []space.Definition{table(nil)}},
		"sink settings":   &AddSink{Sink{Sink: space.Sink{Name: "s"}, Kind: "k", Config: strings.Repeat("x", maxWideSinkConfigBytes)}},
		"sink spaces":     &AddSink{Sink{Sink: space.Sink{Name: "s"}, Kind: "k", Spaces: strings.Repeat("x", maxWideSinkSpaces)}},
	} {
		t.Run(name, func(t *testing.T) {
			if Proposable(controlAt(t, space.LevelColumns, usersSpace).State(), EncodeCommand(command)).Code == OK {
				t.Error("it may be proposed at level 24")
			}
			c := controlAt(t, space.NewestLevel, usersSpace)
			ok(t, c, command)
			var written, again bytes.Buffer
			_ = c.Snapshot(&written)
			restored := NewControl()
			err := restored.Restore(bytes.NewReader(written.Bytes()))
			if _ = restored.Snapshot(&again); err != nil || !bytes.Equal(written.Bytes(), again.Bytes()) {
				t.Errorf("the snapshot is not restored: %v", err)
			}
			old := AtLevel(c.State(), space.LevelColumns)
			if slices.ContainsFunc(old.Spaces, func(d space.Definition) bool { return old.validate(&d) != nil }) ||
				slices.ContainsFunc(old.Readers, func(r Reader) bool { return len(r.Config) > MaxReaderConfigBytes }) ||
				slices.ContainsFunc(old.Sinks, func(s Sink) bool { return isWideSink(s.Spaces, s.Config) }) {
				t.Error("a client at level 24 cannot read its state")
			}
		})
	}
}

// References make their parent wide only from level 25 on. A client of an earlier release, which then lacks them, gets no
// constraint numbers with which it could write the children. A grid is formed again from such definitions.
func TestReferencesWidenTheirParent(t *testing.T) {
	narrow, wide := controlAt(t, space.LevelColumns, usersSpace), controlAt(t, space.NewestLevel, usersSpace)
	accepted := 0
	for i := range 200 {
		if ok(t, wide, childOf("users", i)); do(t, narrow, childOf("users", i)).Code == OK {
			accepted++
		}
	}
	if users, _ := narrow.State().Space("users"); accepted == 0 || accepted > space.MaxConstraints || private.Space.IsWide(users) {
		t.Errorf("level 24 has accepted %d references", accepted)
	}
	old := AtLevel(wide.State(), space.LevelColumns)
	seen, _ := old.Space("c0")
	if child, _ := wide.State().Space("c0"); private.Space.ConstraintNumber(seen) >= private.Space.ConstraintNumber(child) {
		t.Error("a client at level 24 could write a child without checking its parent")
	}
	if users, _ := controlAt(t, space.NewestLevel, wide.State().Spaces...).State().Space("users"); len(users.Constraints) != 200 {
		t.Errorf("the new grid has %d references", len(users.Constraints))
	}
}

// Wide definitions together stay small enough for one frame.
func TestWideDefinitionsHaveALimitTogether(t *testing.T) {
	const each = 250_000
	c := controlAt(t, space.NewestLevel)
	create := func(i int) Command {
		return &CreateSpace{space.Definition{Name: fmt.Sprint("s", i), Fields: longEnum(each)}}
	}
	for i := range maxWideStateBytes / each {
		if reply, _ := DecodeReply(c.Apply(EncodeCommand(create(i)))); reply.Code != OK {
			t.Fatal(reply.Err())
		}
	}
	if reply := do(t, c, create(-1)); reply.Code != CodeLimit {
		t.Errorf("one more: %v", reply.Err())
	}
	ok(t, c, &CreateSpace{space.Definition{Name: "small"}})
}

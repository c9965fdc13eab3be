package tail

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structjson"
)

// format is the version of the file.
const format = 1

// Line is a line of a tail file, as JSON. Exactly one field is set, and the lines are in the order of the fields.
type Line struct {
	Tail    *Header     `json:"tail,omitempty"`
	Revoked *UserChange `json:"revoked,omitempty"`
	Granted *UserChange `json:"granted,omitempty"`
	Setting *Setting    `json:"setting,omitempty"`
	Space   *Space      `json:"space,omitempty"`
	Entry   *Entry      `json:"entry,omitempty"`
	End     *Counts     `json:"end,omitempty"`
}

// Header says whose tail a file is.
type Header struct {
	Format  int    `json:"format"`
	Cluster string `json:"cluster"`
	// Site was the primary in Generation.
	Site       string    `json:"site"`
	Generation uint64    `json:"generation"`
	Fork       time.Time `json:"fork"`
}

// Change says how a space or a setting differs from the fork.
type Change string

// The changes.
const (
	Added   Change = "added"
	Altered Change = "altered"
	Removed Change = "removed"
)

// Setting is a sink, a reader, a backup or a setting of the grid that differs. It is listed, and never written.
type Setting struct {
	Name   string `json:"name"`
	Change Change `json:"change"`
}

// Space is a space whose definition differs. Only one with a Definition is written.
type Space struct {
	Name   string `json:"name"`
	Change Change `json:"change"`
	// Definition is encoded, without IDs. DeadLetter and MaxAttempts stand for its fields of those names.
	Definition  []byte `json:"definition,omitempty"`
	DeadLetter  string `json:"dead_letter,omitempty"`
	MaxAttempts int    `json:"max_attempts,omitempty"`
}

// Entry is an entry that differs. A structure with many changed elements has several lines, which repeat the rest.
type Entry struct {
	Space string `json:"space"`
	Key   Text   `json:"key"`
	// Fork is nil if the entry was created, and Lost if it was deleted.
	Fork *Value `json:"fork"`
	Lost *Value `json:"lost"`
	// Skip says why the entry is only listed.
	Skip string `json:"skip,omitempty"`

	// Whole says that Put has all elements of the lost structure. Otherwise the fork's other elements stay.
	Whole bool `json:"whole,omitempty"`
	// The elements are as package structjson writes them. Overwritten has the fork's values of those in Put.
	Put         []json.RawMessage `json:"put,omitempty"`
	Overwritten []json.RawMessage `json:"overwritten,omitempty"`
	Removed     []json.RawMessage `json:"removed,omitempty"`
	// Part counts the entry's lines from 0, and More is set in all but the last.
	Part int  `json:"part,omitempty"`
	More bool `json:"more,omitempty"`
}

// Value is an entry at one side of the comparison. It has Bytes, Fields or Structure.
type Value struct {
	Version space.Seq       `json:"version"`
	Bytes   *Text           `json:"bytes,omitempty"`
	Fields  json.RawMessage `json:"fields,omitempty"`
	// Packed is the MessagePack of the fields if their JSON would not give it back.
	Packed    []byte          `json:"packed,omitempty"`
	Structure json.RawMessage `json:"structure,omitempty"`
	Expires   time.Time       `json:"expires,omitzero"`
}

// Counts sums up a file. Its line shows that the file is complete.
type Counts struct {
	Revoked int `json:"revoked"`
	// Others counts the grants, settings and spaces that have to be repeated by hand.
	Others  int `json:"others"`
	Spaces  int `json:"spaces"` // to create
	Entries int `json:"entries"`
	Skipped int `json:"skipped"` // entries that are only listed
}

func (c *Counts) add(l *Line) {
	switch {
	case l.Revoked != nil:
		c.Revoked++
	case l.Space != nil && l.Space.Definition != nil:
		c.Spaces++
	case l.Granted != nil, l.Setting != nil, l.Space != nil:
		c.Others++
	case l.Entry == nil || l.Entry.Part > 0:
	case l.Entry.Skip != "":
		c.Skipped++
	default:
		c.Entries++
	}
}

// Text is bytes whose JSON is a string if they are UTF-8, and otherwise {"$bytes":BASE64}.
type Text []byte

type binaryText struct {
	Bytes *[]byte `json:"$bytes"`
}

// MarshalJSON implements json.Marshaler.
func (t Text) MarshalJSON() ([]byte, error) {
	if utf8.Valid(t) {
		return json.Marshal(string(t))
	}
	return json.Marshal(binaryText{(*[]byte)(&t)})
}

// UnmarshalJSON implements json.Unmarshaler.
func (t *Text) UnmarshalJSON(b []byte) error {
	var text string
	var binary binaryText
	switch {
	case utf8.Valid(b) && json.Unmarshal(b, &text) == nil:
		*t = Text(text)
	case json.Unmarshal(b, &binary) == nil && binary.Bytes != nil:
		*t = *binary.Bytes
	default:
		return errors.New(`a key or a value is neither a string nor {"$bytes":…}`)
	}
	return nil
}

// valueOf copies an entry, which may be nil. zero is the time at which its partition's clock read zero.
func valueOf(e *space.Entry, zero time.Time) *Value {
	if e == nil {
		return nil
	}
	v := &Value{Version: e.Version}
	if e.Deadline != space.Never {
		v.Expires = zero.Add(time.Duration(e.Deadline)).UTC()
	}
	switch {
	case e.Kind.IsStructure():
		v.Structure = structjson.AppendRoot(nil, e.Kind, e.Value)
	case e.Kind == space.KindBytes:
		v.Bytes = new(Text(bytes.Clone(e.Value)))
	default:
		v.Fields, _ = msgp.AppendJSON(nil, e.Value) // if it fails, the comparison below does too
		if back, err := msgp.FromJSON(nil, v.Fields); err != nil || !bytes.Equal(back, e.Value) {
			v.Packed = bytes.Clone(e.Value)
		}
		if !json.Valid(v.Fields) {
			v.Fields = nil
		}
	}
	return v
}

// content returns the kind and the value as a partition has them.
func (v *Value) content() (space.Kind, []byte, error) {
	switch {
	case v.Bytes != nil:
		return space.KindBytes, *v.Bytes, nil
	case v.Packed != nil:
		return space.KindFields, v.Packed, nil
	case v.Fields != nil:
		b, err := msgp.FromJSON(nil, v.Fields)
		if err == nil && msgp.KindOf(b) != msgp.Map {
			err = errors.New("the fields are not an object")
		}
		return space.KindFields, b, err
	}
	var named struct {
		Kind string `json:"$structure"`
	}
	if err := json.Unmarshal(v.Structure, &named); err != nil {
		return 0, nil, fmt.Errorf("a value has neither bytes, fields nor a structure: %w", err)
	}
	kind, err := structjson.ParseKind(named.Kind)
	if err != nil {
		return 0, nil, err
	}
	root, err := structjson.ParseRoot(kind, v.Structure)
	return kind, root.Append(nil, structure.Kind(kind)), err
}

// endedBy reports whether the lease has ended by a time.
func (v *Value) endedBy(now time.Time) bool { return !v.Expires.IsZero() && !v.Expires.After(now) }

package sqlrule

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/encoding/compositekey"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// keyRule is a parsed rule of the kind Key.
type keyRule struct {
	name   string
	fields []string
	types  []*columnType
	// tagged says that the {tag} of a key spells the first field.
	tagged bool
}

// TagPrefix precedes the types of a [Key] rule whose first field is the {tag} of the key. The other fields follow the tag.
const TagPrefix = "{} "

// InKeys reports whether a [Key] rule takes a type: each of its values has one spelling that the rule knows.
func InKeys(text string) bool {
	t, err := parseType(text)
	return err == nil && t.inKeys && !t.array
}

func parseKeyRule(r *Rule) (*keyRule, error) {
	k := &keyRule{name: r.Name, fields: r.Fields}
	var types string
	types, k.tagged = strings.CutPrefix(r.Text, TagPrefix)
	for text := range strings.SplitSeq(types, " ") {
		if !InKeys(text) {
			return nil, fmt.Errorf("a key has no type %.40q", text)
		}
		t, _ := parseType(text) // InKeys has parsed it
		k.types = append(k.types, t)
	}
	if len(k.types) != len(k.fields) {
		return nil, errors.New("a key has a type for each field")
	}
	return k, nil
}

// withKey returns the fields with the values that the key spells, since the sink takes those for the row.
func (k *keyRule) withKey(key, fields []byte) ([]byte, error) {
	parts, err := k.split(key)
	if err != nil {
		return nil, err
	}
	for i, name := range k.fields {
		v, err := k.types[i].fromKey(parts[i])
		if err == nil {
			fields, err = msgp.SetField(nil, fields, name, v)
		}
		if err != nil {
			return nil, fmt.Errorf("column %s: %w", name, err)
		}
	}
	return fields, nil
}

// split returns the part of a key for each field.
func (k *keyRule) split(key []byte) (parts [][]byte, _ error) {
	if k.tagged {
		tag, rest, closed := bytes.Cut(key, []byte("}"))
		if !closed || key[0] != '{' {
			return nil, fmt.Errorf("begin it with the value of %s in braces", k.fields[0])
		}
		parts, key = [][]byte{tag[1:]}, rest
	}
	names, own := k.fields[len(parts):], [][]byte{key}
	if len(names) > 1 {
		own = compositekey.Split(key)
	}
	if len(own) != len(names) || !bytes.Equal(compositekey.Join(own), key) {
		return nil, fmt.Errorf("write %s, separated by colons", strings.Join(names, ", "))
	}
	return append(parts, own...), nil
}

// fromKey returns the value that a part of a key spells, unless the key of its row would spell it otherwise.
func (t *columnType) fromKey(part []byte) ([]byte, error) {
	v, text := msgp.AppendString(nil, part), string(part)
	switch t.name {
	case "bool":
		v = msgp.AppendBool(nil, text == "true")
	case "int2", "int4", "int8":
		n, _ := strconv.ParseInt(text, 10, 64) // a failure shows in the spelling
		v = msgp.AppendInt(nil, n)
	case "timestamp", "timestamptz":
		at, _ := time.Parse(time.RFC3339Nano, text) // likewise
		v = msgp.AppendTime(nil, at)
	}
	if stored, _ := t.storedAs().Stored(v); stored != nil { // check reports the error
		v = stored
	}
	if spelled, _ := compositekey.Part(v); !bytes.Equal(spelled, part) {
		return nil, fmt.Errorf("spell its value as the table does, as in %.64q", spelled)
	}
	return v, t.check(v)
}

// storedAs returns the type that converts a value to the form which the column prints.
func (t *columnType) storedAs() sqltype.Type {
	switch t.name {
	case "timestamp", "timestamptz":
		return sqltype.Type(fmt.Sprintf("time(%d)", t.size))
	case "char", "uuid", "date":
		return sqltype.Type(t.name)
	}
	return ""
}

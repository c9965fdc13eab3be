package transfer

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// keySeparator joins the parts of a composite key.
const keySeparator = ":"

// keyEscaper escapes the parts of a composite key, so that different parts give different keys.
var keyEscaper = strings.NewReplacer(`\`, `\\`, keySeparator, `\`+keySeparator)

// keySpec says which fields make the key of a row. Its text is the name of one field, or a
// comma-separated list of paths. A name may contain commas and dots, so the file decides: by
// its header, or by its first row that has a key. The name wins if both would do.
type keySpec struct {
	text    string
	parts   []keyPart // text read as a list; nil once it is known to be a name
	settled bool      // the file has decided
}

// keyPart is one element of the list.
type keyPart struct {
	text  string
	steps []string
}

// newKeySpec returns the spec for the flag --key, or else for the key field of a space.
func newKeySpec(flag, keyField string) *keySpec {
	if flag == "" || flag == keyField {
		return &keySpec{text: keyField, settled: true}
	}
	k := &keySpec{text: flag}
	quoted := false
	for _, text := range strings.FieldsFunc(flag, func(r rune) bool {
		quoted = quoted != (r == '"')
		return r == ',' && !quoted
	}) {
		text = strings.TrimSpace(text)
		steps, err := grid.SplitPath(text)
		if err != nil {
			steps = []string{text}
		}
		k.parts = append(k.parts, keyPart{text, steps})
	}
	return k
}

// keyFieldsFlag returns the value of --key that spells the KeyFields of a space, or "".
func keyFieldsFlag(def *space.Definition) string {
	steps := make([]string, len(def.KeyFields))
	for i, name := range def.KeyFields {
		steps[i] = name
		if strings.ContainsAny(name, `,."`) {
			steps[i] = `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
		}
	}
	return strings.Join(steps, ",")
}

// isName reports whether the key is the value of one top-level field, as far as is known.
// Only such a field can be the key field of a space.
func (k *keySpec) isName() bool { return !k.settled || k.parts == nil }

// settleColumns decides by the header of a table, and returns the columns that the key uses.
func (k *keySpec) settleColumns(names []string) ([]string, error) {
	k.settled = true
	if k.text == "" {
		return nil, nil
	}
	if slices.Contains(names, k.text) {
		k.parts = nil
		return []string{k.text}, nil
	}
	var columns []string
	missing := k.text
	for _, p := range k.parts {
		column := p.text
		if !slices.Contains(names, column) {
			column = p.steps[0]
		}
		if !slices.Contains(names, column) {
			columns, missing = nil, p.text
			break
		}
		columns = append(columns, column)
	}
	if columns == nil {
		return nil, fmt.Errorf("there is no column %q to be the key; there are %s", missing, strings.Join(names, ", "))
	}
	return columns, nil
}

// of returns the key of a row with these fields.
func (k *keySpec) of(fields []byte) ([]byte, error) {
	v, named := msgp.Field(fields, k.text)
	switch {
	case named && k.isName():
		k.parts, k.settled = nil, true
		return keyOfField(k.text, v)
	case k.parts == nil:
		return nil, fmt.Errorf("there is no field %q to be the key", k.text)
	}
	texts := make([]string, len(k.parts))
	for i, p := range k.parts {
		v, ok := p.in(fields)
		if !ok {
			return nil, fmt.Errorf("there is no field %q to be the key", p.text)
		}
		if len(k.parts) == 1 {
			k.settled = true
			return keyOfField(p.text, v)
		}
		if texts[i], ok = partText(v); !ok {
			return nil, fmt.Errorf("field %q cannot be part of a key: it must be text, a time or an integer without a decimal point", p.text)
		}
	}
	k.settled = true
	return []byte(strings.Join(texts, keySeparator)), nil
}

// in returns the value of the part in a row's fields.
func (p *keyPart) in(fields []byte) ([]byte, bool) {
	if v, ok := msgp.Field(fields, p.text); ok {
		return v, true
	}
	for _, step := range p.steps {
		var ok bool
		if fields, ok = msgp.Field(fields, step); !ok {
			return nil, false
		}
	}
	return fields, true
}

// keyOfField returns the key that the value of one field stands for.
func keyOfField(name string, v []byte) ([]byte, error) {
	key, err := grid.KeyOf(v)
	if err != nil || len(key) == 0 || len(key) > space.MaxKeyBytes {
		return nil, fmt.Errorf("field %q cannot be a key: it must have 1 to %d bytes, and be text or an integer without a decimal point", name, space.MaxKeyBytes)
	}
	return key, nil
}

// partText returns a value as a part of a composite key. A time is written in UTC, and as
// a date if it is midnight.
func partText(v []byte) (string, bool) {
	decoded, err := msgp.Decode(v)
	if err != nil {
		return "", false
	}
	switch x := decoded.(type) {
	case time.Time:
		return keyEscaper.Replace(strings.TrimSuffix(x.UTC().Format(time.RFC3339Nano), "T00:00:00Z")), true
	case string:
		return keyEscaper.Replace(x), true
	}
	key, err := grid.Key(decoded)
	return keyEscaper.Replace(string(key)), err == nil
}

package space

import (
	"bytes"
	"slices"

	"github.com/spacegrid/spacegrid/internal/encoding/compositekey"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// storedKey returns a key in which the values of key fields and of the routing field are spelled as their SQL types store
// them, such as a UUID in lower case. A part that is no value of its type stays as it is: no write can have it.
func (d *Definition) storedKey(key []byte) []byte {
	if !d.hasSQLTypes() {
		return key
	}
	tag := tagOf(key)
	if d.Routing == "" || tag == nil || key[0] != '{' {
		return d.storedParts(key)
	}
	own := key[len(tag)+2:]
	storedTag, storedOwn := d.storedPart(d.Routing, tag), d.storedParts(own)
	if bytes.Equal(storedTag, tag) && bytes.Equal(storedOwn, own) {
		return key
	}
	return slices.Concat([]byte("{"), storedTag, []byte("}"), storedOwn)
}

// storedParts is storedKey for a key without a {tag}.
func (d *Definition) storedParts(key []byte) []byte {
	if d.Key != "" {
		return d.storedPart(quotedStep(d.Key), key)
	}
	if !slices.ContainsFunc(d.KeyFields, func(name string) bool { return d.sqlTypeAt(quotedStep(name)) != "" }) {
		return key
	}
	parts := compositekey.Split(key)
	if len(parts) != len(d.KeyFields) {
		return key
	}
	for i, name := range d.KeyFields {
		parts[i] = d.storedPart(quotedStep(name), parts[i])
	}
	return compositekey.Join(parts)
}

func (d *Definition) storedPart(path string, part []byte) []byte {
	t := sqltype.Type(d.sqlTypeAt(path))
	if !t.Converts() {
		return part
	}
	stored, _ := t.Stored(msgp.AppendString(nil, part))
	if text, _, err := msgp.ReadString(stored); err == nil {
		return text
	}
	return part
}

// misspellsKey reports whether an operation could create an entry that no other sender would find by its key. A
// partition cannot convert the key, because that may belong to another partition.
func (d *Definition) misspellsKey(o *Op) bool {
	return (o.Code == OpWrite || o.Code == OpChange && o.Flags&FlagCreate != 0) && !bytes.Equal(d.storedKey(o.Key), o.Key)
}

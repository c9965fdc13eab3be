package pgtable

import (
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/internal/encoding/sqlrule"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// fixedSize has the built-in types, beyond those with a kind of their own, whose values take at most sqlrule.ScalarBytes.
var fixedSize = []string{"time", "timetz", "interval", "inet", "cidr", "macaddr", "macaddr8", "money", "pg_lsn", "point"}

// ruleOf returns the text of a sqlrule.Value for a type that is neither a domain nor an array, or "" if only the server knows its values.
func ruleOf(r *typeRow, k kind) string {
	precision, scale := (r.Modifier-modifierHeader)>>16, (r.Modifier-modifierHeader)&0xffff
	switch {
	case r.Class == 'e' && len(r.Labels) > 0:
		return string(sqltype.EnumOf(r.Labels))
	case !r.Builtin && r.Class == 'b' && r.Simple == "citext":
		return "text"
	case !r.Builtin:
		return ""
	case k == kindInteger && r.Simple == "numeric":
		return fmt.Sprintf("whole(%d)", precision)
	case k == kindNumeric && r.Modifier >= 0 && scale <= precision:
		return fmt.Sprintf("numeric(%d,%d)", precision, scale)
	case k == kindNumeric && r.Modifier >= 0:
		return ""
	case k == kindTimestamp, k == kindTimestamptz:
		return fmt.Sprintf("%s(%d)", r.Simple, min(uint32(r.Modifier), microDigits)) // without a modifier it is -1
	case k == kindPadded:
		return fmt.Sprintf("char(%d)", r.Modifier-modifierHeader)
	case r.Simple == "varchar" && r.Modifier >= 0:
		return fmt.Sprintf("text(%d)", r.Modifier-modifierHeader)
	case k == kindText && r.Simple != "name":
		return "text"
	case slices.Contains([]string{"bool", "int2", "int4", "int8", "numeric", "float4", "float8", "bytea", "uuid", "date", "time", "json", "jsonb", "inet"}, r.Simple):
		return r.Simple
	}
	return ""
}

// Rule returns the text of a sqlrule.Value that accepts only what the type can hold, or "" if there is none. It does not
// cover the constraints of a domain. There is none for an array of a domain.
func (t *Type) Rule() string { return t.rule }

// storedBytes returns an upper bound for a value in an index, or 0 if there is none.
func storedBytes(r *typeRow, k kind) int {
	switch {
	case r.Class == 'e', r.Builtin && slices.Contains(fixedSize, r.Simple),
		slices.Contains([]kind{kindBool, kindInteger, kindReal, kindDouble, kindUUID, kindDate, kindTimestamp, kindTimestamptz}, k):
		return sqlrule.ScalarBytes
	case k == kindNumeric && r.Modifier >= 0:
		return sqlrule.ScalarBytes + int(r.Modifier-modifierHeader)>>16
	case (k == kindText || k == kindPadded) && r.Modifier >= 0:
		return sqlrule.TextBytes + utf8.UTFMax*int(r.Modifier-modifierHeader)
	}
	return 0
}

// IndexBytes returns an upper bound for a value in an index, or 0 if the type has none.
func (t *Type) IndexBytes() int { return t.indexBytes }

// ElementBytes is IndexBytes for the elements of an array.
func (t *Type) ElementBytes() int { return t.element.indexBytes }

// Padding returns the length of a char(n), or 0.
func (t *Type) Padding() int {
	if t.kind != kindPadded {
		return 0
	}
	return int(t.limit.Max)
}

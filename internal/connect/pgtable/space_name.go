package pgtable

import (
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
)

// maxSpaceNameBytes leaves room for a checksum, and for the names of the queues of a shared table.
const maxSpaceNameBytes = space.MaxNameBytes - len("_12345678-rejected-dead")

// SpaceName returns the default name for the space of a table, which is named as ParseName reads it. That is the part of its
// name after the last dot, with _ for what the name of a space cannot have. If nothing is left, a checksum tells it from others.
func SpaceName(table string) string {
	parts := nameParts(table)
	own := parts[len(parts)-1]
	if name := strings.Trim(Identifier(own[strings.LastIndexByte(own, '.')+1:]), "_"); name != "" {
		return name
	}
	return withChecksum("table", own)
}

// SpaceNames is SpaceName for the tables of one reader. A table whose name an earlier one has taken gets its schema in
// front, or else a checksum behind.
func SpaceNames(tables []string) []string {
	names, holders := make([]string, len(tables)), map[string]string{}
	for i, table := range tables {
		whole, plain := strings.Join(nameParts(table), "."), SpaceName(table)
		qualified := strings.Trim(Identifier(whole), "_")
		for _, name := range []string{plain, qualified[:min(len(qualified), maxSpaceNameBytes)], withChecksum(plain, whole)} {
			if holder, taken := holders[name]; name != "" && (!taken || holder == whole) {
				names[i], holders[name] = name, whole
				break
			}
		}
	}
	return names
}

// nameParts is ParseName, for which a malformed name is that of a table.
func nameParts(table string) []string {
	parts, err := ParseName(table)
	if err != nil {
		return []string{table}
	}
	return parts
}

func withChecksum(name, of string) string {
	return fmt.Sprintf("%s_%08x", name, crc32.ChecksumIEEE([]byte(of)))
}

// Identifier replaces everything but ASCII letters and digits by _.
func Identifier(name string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
			return r
		}
		return '_'
	}, name)
}

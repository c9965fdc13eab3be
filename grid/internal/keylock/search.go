package keylock

import (
	"encoding/binary"
	"hash/crc64"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
)

// searchPrefix begins the key of a predicate lock. An entry with such a key only gets locked in more groups than it needs.
const searchPrefix = "\x00search\x00"

// SearchKey returns the key of the predicate lock for the filter of a space.OpCheckMatch. It names no entry, and is locked
// in every group. Filters share it only if they are written alike.
func SearchKey(check *space.Op) Key {
	table := crc64.MakeTable(crc64.ISO)
	sum := crc64.Update(crc64.Checksum(check.Template, table), table, check.Predicate)
	return Key{check.Space, string(binary.BigEndian.AppendUint64([]byte(searchPrefix), sum))}
}

// IsSearch reports whether the key is that of a predicate lock.
func (k Key) IsSearch() bool { return strings.HasPrefix(k.Key, searchPrefix) }

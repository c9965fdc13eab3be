package rdb

import (
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// String is the kind of a value that is no structure. A hash has the kind structure.Map, whatever its size.
const String structure.Kind = 0

// MaxPackedBytes bounds a listpack, ziplist or intset of a file, which is decoded in memory. Servers keep them to a
// few kilobytes unless they are configured otherwise. It is above the largest node that a Writer makes.
const MaxPackedBytes = 128 << 20

// The versions of the format. Valkey continued Redis' numbers up to 11, and then jumped.
const (
	writtenVersion  = 10
	firstChecksum   = 5
	firstMetadata   = 13
	newestRedis     = 14
	valkeyVersion   = 80
	headerBytes     = 9
	checksumBytes   = 8
	payloadEndBytes = 2 + checksumBytes
)

// The codes of records that are not keys.
const (
	codeFlashUse      = 107 // of Redis Enterprise
	codeSlotImport    = 243 // of Valkey
	codeKeyMetadata   = 243 // of Redis
	codeSlotInfo      = 244
	codeLibrary       = 245
	codeModuleData    = 247
	codeIdle          = 248
	codeFrequency     = 249
	codeProperty      = 250
	codeSizes         = 251
	codeExpiryMillis  = 252
	codeExpirySeconds = 253
	codeDatabase      = 254
	codeEnd           = 255
)

// valueType is the first byte of a key's record, and of a payload.
type valueType uint8

const (
	typeString          valueType = 0
	typeList            valueType = 1
	typeSet             valueType = 2
	typeSortedSetText   valueType = 3
	typeHash            valueType = 4
	typeSortedSet       valueType = 5
	typeModule          valueType = 7
	typeHashZipmap      valueType = 9
	typeListZiplist     valueType = 10
	typeSetIntset       valueType = 11
	typeSortedZiplist   valueType = 12
	typeHashZiplist     valueType = 13
	typeListZiplists    valueType = 14
	typeStream1         valueType = 15
	typeHashListpack    valueType = 16
	typeSortedListpack  valueType = 17
	typeListListpacks   valueType = 18
	typeStream2         valueType = 19
	typeSetListpack     valueType = 20
	typeStream3         valueType = 21
	typeValkeyExpiring  valueType = 22 // a hash with expiries of fields, as are the next two
	typeHashExpiring    valueType = 24
	typeListpackExpires valueType = 25
	typeStream4         valueType = 26 // with the IDs that idempotent producers have sent
	typeStream5         valueType = 27 // also with pending entries that have no consumer
	typeArray           valueType = 28
)

// The first byte of a length. Below lengthLong, its upper two bits say whether a second byte follows.
const (
	lengthTwoBytes = 0x40
	lengthLong     = 0x80
	lengthLongest  = 0x81
	stringInt8     = 0xc0
	stringInt16    = 0xc1
	stringInt32    = 0xc2
	stringLZF      = 0xc3
)

// Errors of reading. They are wrapped with the details.
var (
	ErrNotDump   = errors.New("rdb: this is not a dump of Redis or Valkey")
	ErrVersion   = errors.New("rdb: the version of the format is not supported")
	ErrTruncated = errors.New("rdb: the data is cut short")
	ErrChecksum  = errors.New("rdb: the checksum is wrong")
	ErrDamaged   = errors.New("rdb: the data is damaged")
	ErrExpansion = errors.New("rdb: the compressed data expands beyond the limit")
)

// UnsupportedError says why a well-formed value cannot be kept whole.
type UnsupportedError struct{ Reason string }

// Error returns the reason.
func (e *UnsupportedError) Error() string { return e.Reason }

// Unsupportedf returns an *UnsupportedError.
func Unsupportedf(format string, args ...any) error {
	return &UnsupportedError{fmt.Sprintf(format, args...)}
}

// IsUnsupported reports whether err is an *UnsupportedError.
func IsUnsupported(err error) bool {
	_, is := errors.AsType[*UnsupportedError](err)
	return is
}

// kindOf returns the kind that values of a type have. A module's value and an array count as strings.
func kindOf(t valueType, valkey bool) (kind structure.Kind, known bool) {
	switch t {
	case typeString, typeModule:
		return String, true
	case typeList, typeListZiplist, typeListZiplists, typeListListpacks:
		return structure.List, true
	case typeSet, typeSetIntset, typeSetListpack:
		return structure.Set, true
	case typeSortedSetText, typeSortedSet, typeSortedZiplist, typeSortedListpack:
		return structure.SortedSet, true
	case typeHash, typeHashZipmap, typeHashZiplist, typeHashListpack:
		return structure.Map, true
	case typeValkeyExpiring:
		return structure.Map, valkey
	case typeHashExpiring, typeListpackExpires:
		return structure.Map, !valkey
	case typeStream1, typeStream2, typeStream3:
		return structure.Stream, true
	case typeStream4, typeStream5:
		return structure.Stream, !valkey
	case typeArray:
		return String, !valkey
	}
	return String, false
}

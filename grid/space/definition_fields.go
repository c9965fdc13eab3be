package space

import (
	"encoding/binary"
	"time"

	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
)

// The numbered fields of a definition that this release knows. A field with the value zero is
// not written, so a definition that uses none of them is encoded as earlier releases encode it.
const (
	fieldMode        = 16
	fieldMaxSize     = 17
	fieldOfflineFor  = 18
	fieldCollisions  = 19
	fieldOrigins     = 20
	fieldLargeHashes = 21
	fieldTogether    = 25
	fieldSource      = 32
	fieldDecimals    = 40
)

// numberedFields returns the numbered fields of d: the known ones, followed by d.Extra.
func (d *Definition) numberedFields() []byte {
	b := appendIntField(nil, fieldMode, int64(d.Mode))
	b = appendIntField(b, fieldMaxSize, d.MaxSize)
	b = appendIntField(b, fieldOfflineFor, int64(d.OfflineFor))
	b = appendIntField(b, fieldCollisions, int64(d.Collisions))
	b = appendIntField(b, fieldOrigins, int64(d.Origins))
	b = appendIntField(b, fieldLargeHashes, int64(boolByte(d.LargeHashes)))
	b = appendIntField(b, fieldTogether, int64(boolByte(d.Together)))
	b = appendLimits(d.appendDecimals(d.Source.appendField(b)), d.Source.Limits)
	b = appendColumns(d.appendEviction(b), d.Source.columns)
	b = d.appendMarks(d.appendSQLTypes(d.appendAliases(d.appendConstraints(b))))
	b = appendRules(appendWaits(appendCounters(b, d.Source.counters), d.Source.waits), d.Source.rules)
	b = appendIntField(b, fieldNewRows, int64(boolByte(d.Source.newRows)))
	return append(appendIntField(b, fieldLocalReads, int64(boolByte(d.Source.localReads))), d.Extra...)
}

// readNumberedFields sets the known fields of d from b, and keeps the others in d.Extra. It
// reports whether b was well formed.
func (d *Definition) readNumberedFields(b []byte) bool {
	fields := decoder{b: b}
	for len(fields.b) > 0 {
		start := fields.b
		number, value := fields.uvarint(), decoder{b: fields.bytes()}
		switch number {
		case fieldMode:
			d.Mode = Distribution(value.varint())
		case fieldMaxSize:
			d.MaxSize = value.varint()
		case fieldOfflineFor:
			d.OfflineFor = time.Duration(value.varint())
		case fieldCollisions:
			d.Collisions = ID(value.varint())
		case fieldOrigins:
			d.Origins = ID(value.varint())
		case fieldLargeHashes:
			d.LargeHashes = value.varint() != 0
		case fieldTogether:
			d.Together = value.varint() != 0
		case fieldSource:
			d.Source = value.source()
		case fieldDecimals:
			readDecimals(d, &value)
		case fieldSQLTypes:
			readSQLTypes(d, &value)
		case fieldMarks:
			readMarks(d, &value)
		case fieldLimits:
			d.Source.Limits = readLimits(&value)
		case fieldColumns:
			d.Source.columns = readColumns(&value)
		case fieldCounters:
			d.Source.counters = readCounters(&value)
		case fieldRules:
			d.Source.rules = readRules(&value)
		case fieldWaits:
			d.Source.waits = readWaits(&value)
		case fieldConstraints:
			d.Constraints = value.constraints()
		case fieldKeyFields:
			d.KeyFields = value.names()
		case fieldAliases:
			d.Aliases = value.aliases()
		case fieldNewRows:
			d.Source.newRows = value.varint() != 0
		case fieldLocalReads:
			d.Source.localReads = value.varint() != 0
		case fieldEviction:
			readEviction(d, &value)
		default:
			d.Extra = append(d.Extra, start[:len(start)-len(fields.b)]...)
			continue
		}
		if !value.done() {
			return false
		}
	}
	return !fields.failed
}

// Level returns the lowest level at which a grid accepts the definition.
func (d *Definition) Level() Level {
	switch {
	case d.isWide():
		return levelWide
	case !d.Source.waits.IsZero():
		return LevelIndexChecks
	case d.isRoutedTable():
		return levelRoutedTables
	case d.Source.newRows:
		return levelNewRows
	case d.Source.localReads:
		return levelLocalReads
	case !d.Source.counters.IsZero():
		return levelCounters
	case d.hasRules():
		return levelRules
	case d.hasColumns():
		return LevelColumns
	case len(d.Constraints) > 0, len(d.KeyFields) > 0, d.hasSQLTypes(), len(d.Aliases) > 0:
		return LevelConstraints
	case d.Source.columns != columnrule.Table{}:
		return LevelTables
	case d.Evict != EvictToArchive:
		return LevelEviction
	case d.Source.Limits != Limits{}:
		return LevelOrdered
	case d.HasDecimals():
		return LevelDecimal
	case d.LargeHashes, d.Together:
		return LevelStructures
	case len(d.numberedFields()) > len(d.Extra):
		return LevelOrigins
	case len(d.Extra) > 0:
		return LevelFields
	}
	return LevelFirst
}

// Bare returns a copy of d without numbered fields, as a program of version 0.1.0-dev reads it.
// The copy may share its indexes and declared fields with d.
func (d *Definition) Bare() Definition {
	bare := *d
	bare.Mode, bare.MaxSize, bare.OfflineFor, bare.Collisions, bare.Origins, bare.Extra = Partitioned, 0, 0, 0, 0, nil
	bare.Source, bare.LargeHashes, bare.Together = Source{}, false, false
	bare.MemoryLimit, bare.Evict, bare.SharedLimit = d.archiveLimit(), EvictToArchive, false
	bare.Constraints, bare.KeyFields = nil, nil
	bare.Fields, bare.Aliases = d.listedFields(), nil
	return bare
}

func appendIntField(dst []byte, number uint64, v int64) []byte {
	if v == 0 {
		return dst
	}
	var value [binary.MaxVarintLen64]byte
	return appendBytes(binary.AppendUvarint(dst, number), binary.AppendVarint(value[:0], v))
}

package rdb

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"io"
	"math"
	"strconv"

	"github.com/hdt3213/rdb/crc64jones"

	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// endMarkBytes is the length of the hexadecimal mark that follows a dump which redis-cli has written to a pipe.
const endMarkBytes = 40

// metadataClassBytes is the length of the name and version of a class of a key's metadata.
const metadataClassBytes = 4

// RecordType says what a record is.
type RecordType uint8

// The types of records.
const (
	Key        RecordType = iota
	Library               // of functions
	ModuleData            // what a module has stored outside its keys; it is skipped
)

// Record is one part of a dump.
type Record struct {
	Type RecordType
	// Name is the key, the code of the library, or the module's type. It is nil if NameBytes exceeds 1 MiB.
	Name      []byte
	NameBytes uint64

	// The other fields are those of a key.
	Database  uint64
	Expires   bool
	ExpiresAt int64 // in milliseconds since 1970
	Value     Value // valid until the next record is read
}

// Reader reads a dump file from start to end. It is not safe for concurrent use.
type Reader struct {
	d        decoder
	version  int
	database uint64
	last     Value
}

// NewReader reads the header of a dump. It fails with ErrNotDump or ErrVersion.
func NewReader(in io.Reader) (*Reader, error) {
	r := &Reader{}
	r.d.source = source{in: in, sum: crc64jones.New(), window: make([]byte, 0, windowBytes), expandable: math.MaxUint64}
	var header []byte
	for len(header) < headerBytes && r.d.more() {
		header = r.d.read(header, 1)
	}
	digits, redis := bytes.CutPrefix(header, []byte("REDIS"))
	digits, valkey := bytes.CutPrefix(digits, []byte("VALKEY"))
	version, err := strconv.ParseUint(string(digits), 10, 16)
	switch r.version = int(version); {
	case r.d.err != nil:
		return nil, r.d.err
	case redis == valkey || err != nil || len(header) < headerBytes:
		return nil, fmt.Errorf("%w: it begins with %q", ErrNotDump, header)
	case redis && (version == 0 || version > newestRedis), valkey && version != valkeyVersion:
		return nil, fmt.Errorf("%w: the header is %s, and the newest known are REDIS%04d and VALKEY%03d", ErrVersion, header, newestRedis, valkeyVersion)
	}
	return r, nil
}

// Next returns the next record. It skips the value of the previous one unless that has been decoded. After the last
// record it verifies the checksum, if the server has written one, and returns io.EOF.
func (r *Reader) Next() (Record, error) {
	d := &r.d
	if d.undecoded {
		_, _ = r.last.Decode(func(structure.Element) error { return &UnsupportedError{} }) // d keeps any other error
	}
	var record Record
	for d.err == nil {
		switch code := d.uint8(); code {
		case codeEnd:
			r.end()
		case codeDatabase:
			r.database = d.length()
		case codeExpiryMillis:
			record.Expires, record.ExpiresAt = true, int64(d.littleEndian(8))
		case codeExpirySeconds:
			record.Expires, record.ExpiresAt = true, int64(d.littleEndian(4))*1000
		case codeLibrary:
			code, size := d.text(structure.MaxElementBytes)
			return Record{Type: Library, Name: code, NameBytes: size}, d.err
		case codeModuleData:
			name := d.module()
			return Record{Type: ModuleData, Name: []byte(name), NameBytes: uint64(len(name))}, d.err
		default:
			if r.skipHint(code) {
				continue
			}
			r.last = d.open(valueType(code), r.version)
			record.Name, record.NameBytes = d.text(structure.MaxElementBytes)
			record.Database, record.Value = r.database, r.last
			return record, d.err
		}
	}
	return Record{}, d.err
}

// skipHint skips a record that matters only to the server that loads it, and reports whether code is that of one.
func (r *Reader) skipHint(code uint8) bool {
	switch d := &r.d; {
	case code == codeProperty:
		d.skipText()
		d.skipText()
	case code == codeFrequency:
		d.skip(1)
	case code == codeIdle, code == codeFlashUse:
		d.length()
	case code == codeSizes:
		_, _ = d.length(), d.length()
	case code == codeSlotInfo:
		_, _, _ = d.length(), d.length(), d.length()
	case code == codeSlotImport && r.version == valkeyVersion:
		d.skipText()
		for range d.times {
			_, _ = d.length(), d.length()
		}
	default:
		return false
	}
	return true
}

// open returns the value that follows. t is its type, or the code of the modules' metadata before that.
func (d *decoder) open(t valueType, version int) Value {
	annotated := t == codeKeyMetadata && version >= firstMetadata && version <= newestRedis
	if annotated {
		for range d.times {
			d.skip(metadataClassBytes)
			d.skipModuleValues()
		}
		t = valueType(d.uint8())
	}
	kind, known := kindOf(t, version == valkeyVersion)
	if !known {
		d.damagedf("the type %d is unknown", t)
	}
	d.undecoded = d.err == nil
	return Value{Kind: kind, typ: t, annotated: annotated, d: d}
}

// end reads what follows the last record. Further data is an error, because in an append-only file it is the newer writes.
func (r *Reader) end() {
	d := &r.d
	if r.version >= firstChecksum {
		if sum, stored := d.checksum(), d.littleEndian(checksumBytes); stored != sum && stored != 0 {
			d.failAtf(ErrChecksum, "the file says %016x, and its content has %016x", stored, sum)
		}
	}
	var rest []byte
	for len(rest) <= endMarkBytes && d.more() {
		rest = d.read(rest, 1)
	}
	if _, err := hex.DecodeString(string(rest)); len(rest) > 0 && (err != nil || len(rest) != endMarkBytes) {
		d.damagedf("more data follows the end of the dump, as in an append-only file")
	}
	d.fail(io.EOF)
}

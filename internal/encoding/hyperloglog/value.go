package hyperloglog

import (
	"encoding/binary"
	"errors"
)

const (
	indexBits = 14
	registers = 1 << indexBits
	// maxRank is the highest value that a hash gives to a register.
	maxRank = 64 - indexBits + 1

	magic       = "HYLL"
	encodingAt  = 4
	cacheAt     = 8
	headerBytes = 16
	staleBit    = 0x80 // of the header's last byte

	dense, sparse = 0, 1

	registerBits = 6
	registerMask = 1<<registerBits - 1
	denseBytes   = headerBytes + registers*registerBits/8

	// maxSparseBytes is the size beyond which a sparse value becomes dense, as by default in Redis.
	maxSparseBytes = 3000
	// The limits and the first bits of the runs of a sparse value.
	maxSparseRank, maxRankRun, maxShortZeros = 32, 4, 64
	rankRunBit, longZerosBit                 = 0x80, 0x40
)

// Errors for a string that is not a valid value.
var (
	ErrFormat  = errors.New("hyperloglog: the string has no valid header")
	ErrDamaged = errors.New("hyperloglog: the runs do not add up to the number of registers")
)

// Empty returns a value without elements.
func Empty() []byte {
	w := sparseWriter{out: appendHeader(nil, nil, sparse)}
	w.add(0, registers)
	return w.finish()
}

// isDense checks the header of a value, and returns its encoding.
func isDense(value []byte) (bool, error) {
	if len(value) < headerBytes || string(value[:len(magic)]) != magic || value[encodingAt] > sparse ||
		value[encodingAt] == dense && len(value) != denseBytes {
		return false, ErrFormat
	}
	return value[encodingAt] == dense, nil
}

// appendHeader appends the header for a changed value. old is the value before, or nil.
func appendHeader(dst, old []byte, encoding byte) []byte {
	var header [headerBytes]byte
	copy(header[:], old)
	copy(header[:], magic)
	header[encodingAt] = encoding
	header[headerBytes-1] |= staleBit
	return append(dst, header[:]...)
}

// cachedCount returns the count in a valid header, unless it is stale.
func cachedCount(value []byte) (n int64, ok bool) {
	return int64(binary.LittleEndian.Uint64(value[cacheAt:])), value[headerBytes-1]&staleBit == 0
}

// denseRank returns a register of a dense value.
func denseRank(value []byte, index int) uint8 {
	at, shift := headerBytes+index*registerBits/8, index*registerBits%8
	rank := value[at] >> shift
	if shift > 8-registerBits {
		rank |= value[at+1] << (8 - shift)
	}
	return rank & registerMask
}

func setDenseRank(value []byte, index int, rank uint8) {
	at, shift := headerBytes+index*registerBits/8, index*registerBits%8
	value[at] = value[at]&^(registerMask<<shift) | rank<<shift
	if shift > 8-registerBits {
		value[at+1] = value[at+1]&^(registerMask>>(8-shift)) | rank>>(8-shift)
	}
}

// eachRun passes the runs of a sparse value to visit, with the index of their first register. No run ends beyond the
// last register. It fails with ErrDamaged.
func eachRun(value []byte, visit func(first, n int, rank uint8)) error {
	first := 0
	for rest := value[headerBytes:]; len(rest) > 0; rest = rest[1:] {
		n, rank := int(rest[0]%maxShortZeros)+1, uint8(0)
		switch op := rest[0]; {
		case op&rankRunBit != 0:
			n, rank = int(op%maxRankRun)+1, (op&^rankRunBit)/maxRankRun+1
		case op&longZerosBit == 0:
		case len(rest) == 1:
			return ErrDamaged
		default:
			rest = rest[1:]
			n = int(op&^longZerosBit)<<8 + int(rest[0]) + 1
		}
		if first+n > registers {
			return ErrDamaged
		}
		visit(first, n, rank)
		first += n
	}
	if first != registers {
		return ErrDamaged
	}
	return nil
}

// sparseWriter is a run-length encoder for registers. It joins neighbours of equal rank.
type sparseWriter struct {
	out      []byte
	rank     uint8 // of the run that is not written yet
	n        int
	overflow bool // a rank was too high for the encoding, so out is invalid
}

func (w *sparseWriter) add(rank uint8, n int) {
	if n > 0 && rank != w.rank {
		w.finish()
		w.rank, w.overflow = rank, w.overflow || rank > maxSparseRank
	}
	w.n += n
}

// finish writes the last run, and returns the output.
func (w *sparseWriter) finish() []byte {
	switch {
	case w.rank > 0:
		for ; w.n > 0; w.n -= maxRankRun {
			w.out = append(w.out, rankRunBit|(w.rank-1)*maxRankRun|byte(min(w.n, maxRankRun)-1))
		}
	case w.n > maxShortZeros:
		w.out = binary.BigEndian.AppendUint16(w.out, longZerosBit<<8|uint16(w.n-1))
	case w.n > 0:
		w.out = append(w.out, byte(w.n-1))
	}
	w.n = 0
	return w.out
}

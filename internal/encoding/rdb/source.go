package rdb

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"strconv"

	"github.com/hdt3213/rdb/lzf"
)

const (
	windowBytes = 64 << 10
	// maxLZFRatio is what LZF achieves at best: three bytes stand for 264.
	maxLZFRatio = 88
)

// source reads the primitives of the format. Its error is sticky: after a failure all reads return zeros, so a caller
// checks only where it loops or allocates.
type source struct {
	in     io.Reader // nil if window has all the data
	sum    hash.Hash64
	window []byte
	at     int   // in window
	summed int   // the bytes of window that sum has
	passed int64 // the bytes before window
	err    error
	// expandable is what compressed strings may still expand to, in bytes.
	expandable uint64
}

func (s *source) fail(err error) {
	if s.err == nil {
		s.err = err
	}
}

// failAtf fails with one of the package's errors and the position.
func (s *source) failAtf(err error, format string, args ...any) {
	if s.err == nil {
		s.err = fmt.Errorf("%w: %s, at byte %d", err, fmt.Sprintf(format, args...), s.passed+int64(s.at))
	}
}

func (s *source) damagedf(format string, args ...any) { s.failAtf(ErrDamaged, format, args...) }

// more reports whether there is another byte.
func (s *source) more() bool {
	if s.err == nil && s.at == len(s.window) && s.in != nil {
		s.checksum()
		n, err := io.ReadAtLeast(s.in, s.window[:cap(s.window)], 1)
		s.window, s.passed, s.at, s.summed = s.window[:n], s.passed+int64(s.at), 0, 0
		switch {
		case errors.Is(err, io.ErrUnexpectedEOF): // of a decompressor
			s.failAtf(ErrTruncated, "it ends")
		case err != nil && !errors.Is(err, io.EOF):
			s.fail(fmt.Errorf("rdb: read: %w", err))
		}
	}
	return s.err == nil && s.at < len(s.window)
}

// checksum returns that of the bytes so far.
func (s *source) checksum() uint64 {
	_, _ = s.sum.Write(s.window[s.summed:s.at]) // a hash does not fail
	s.summed = s.at
	return s.sum.Sum64()
}

// some returns 1 to n bytes, which are valid until the next read, or nil after a failure.
func (s *source) some(n uint64) []byte {
	if !s.more() {
		s.failAtf(ErrTruncated, "it ends")
		return nil
	}
	b := s.window[s.at:][:min(n, uint64(len(s.window)-s.at))]
	s.at += len(b)
	return b
}

// read appends n bytes. The slice grows as they arrive.
func (s *source) read(dst []byte, n uint64) []byte {
	for n > 0 && s.err == nil {
		b := s.some(n)
		dst, n = append(dst, b...), n-uint64(len(b))
	}
	return dst
}

func (s *source) skip(n uint64) {
	for n > 0 && s.err == nil {
		n -= uint64(len(s.some(n)))
	}
}

func (s *source) uint8() uint8 {
	if b := s.some(1); b != nil {
		return b[0]
	}
	return 0
}

// littleEndian reads an unsigned number of up to 8 bytes.
func (s *source) littleEndian(n uint64) uint64 {
	var b [8]byte
	s.read(b[:0], n)
	return binary.LittleEndian.Uint64(b[:])
}

// bigEndian reads an unsigned number of up to 8 bytes.
func (s *source) bigEndian(n uint64) uint64 {
	var b [8]byte
	s.read(b[8-n:8-n], n)
	return binary.BigEndian.Uint64(b[:])
}

func (s *source) length() uint64 { return s.lengthFrom(s.uint8()) }

func (s *source) lengthFrom(first uint8) uint64 {
	switch {
	case first < lengthTwoBytes:
		return uint64(first)
	case first < lengthLong:
		return uint64(first-lengthTwoBytes)<<8 | uint64(s.uint8())
	case first == lengthLong:
		return s.bigEndian(4)
	case first == lengthLongest:
		return s.bigEndian(8)
	}
	s.damagedf("no length begins with %#x", first)
	return 0
}

// times reads a count and yields that often, or until a failure. Each round must read, so that a false count ends with the data.
func (s *source) times(yield func() bool) {
	for n := s.length(); n > 0 && s.err == nil; n-- {
		if !yield() {
			return
		}
	}
}

// text reads a string in any encoding, which the caller may keep. It skips one whose size is above limit, and returns nil.
func (s *source) text(limit uint64) (text []byte, size uint64) {
	switch first := s.uint8(); first {
	case stringInt8, stringInt16, stringInt32:
		n := uint64(1) << (first - stringInt8)
		text = strconv.AppendInt(nil, signed(s.littleEndian(n), int(n)), 10)
		return text, uint64(len(text))
	case stringLZF:
		return s.expand(limit)
	default:
		size = s.lengthFrom(first)
	}
	if size > limit {
		s.skip(size)
		return nil, size
	}
	return s.read([]byte{}, size), size
}

func (s *source) skipText() { s.text(0) }

// expand is text for LZF.
func (s *source) expand(limit uint64) (text []byte, size uint64) {
	stored, size := s.length(), s.length()
	switch {
	case size == 0 || stored == 0 || size/maxLZFRatio > stored || stored/2 > size:
		s.damagedf("%d compressed bytes cannot stand for %d", stored, size)
	case size > limit:
		s.skip(stored)
		return nil, size
	case size > s.expandable:
		s.fail(ErrExpansion)
	}
	compressed := s.read(nil, stored)
	if s.err != nil {
		return nil, 0
	}
	s.expandable -= size
	text, err := lzf.Decompress(compressed, len(compressed), int(size))
	if err != nil || uint64(len(text)) != size {
		s.damagedf("a compressed string does not have its declared %d bytes", size)
	}
	return text, size
}

// signed extends the sign of a number of n bytes.
func signed(u uint64, n int) int64 { return int64(u<<(64-8*n)) >> (64 - 8*n) }

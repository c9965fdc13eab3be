package space

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

// A chunk of a changelog is frames: a length and an encoded change. They are in no file that outlives the
// process, and are sent nowhere.
//
// An entry that changes again and again would be in a chunk twice each time: as the Value of one change and
// as the Before of the next. So a frame may share its Before. That is empty in its change then, and the last
// bytes of the frame say where in the chunk it lies.

const (
	frameHeader = 4 // length of what follows, little-endian, and frameShares
	frameShares = 1 << 31
	shareBytes  = 4 // offset and length, which changelogChunkMax lets be 16 bits each
	// frameMargin bounds what a frame takes beside key, values and numbered fields.
	frameMargin = 192
	// sharedFrom is the shortest Before that is worth sharing.
	sharedFrom = 64
)

// appendFrame appends the frame of a change that shares nothing to an empty slice.
func appendFrame(dst []byte, c *Change) []byte {
	return sealFrame(c.Append(append(dst, 0, 0, 0, 0)), 0)
}

func sealFrame(frame []byte, shares uint32) []byte {
	binary.LittleEndian.PutUint32(frame, uint32(len(frame)-frameHeader)|shares)
	return frame
}

// frameLen returns the length of the frame that b begins with.
func frameLen(b []byte) int { return int(binary.LittleEndian.Uint32(b)&^frameShares) + frameHeader }

// unshared returns how long a frame would be if it had its Before itself.
func unshared(frame, before int) int {
	return frame - shareBytes + (bits.Len(uint(before))-1)/7 + before
}

// recentValues says where in the last chunk the values of some of the last changes lie, by their Seq.
type recentValues [16]struct {
	seq        Seq
	at, length uint16
}

// frame writes the frame of a change into room, which ends a chunk and is long enough. It also returns the
// size that the change counts for.
func (r *recentValues) frame(chunk, room []byte, c *Change) (frame []byte, size int) {
	frame = c.appendThroughValue(room[:frameHeader])
	old, made := r[c.Previous%Seq(len(r))], &r[c.Seq%Seq(len(r))]
	made.seq, made.at, made.length = c.Seq, uint16(len(chunk)-len(room)+len(frame)-len(c.Value)), uint16(len(c.Value))
	if old.seq != c.Previous || !bytes.Equal(chunk[old.at:][:old.length], c.Before) {
		frame = c.appendRest(frame, c.Before)
		return sealFrame(frame, 0), len(frame)
	}
	frame = binary.LittleEndian.AppendUint16(binary.LittleEndian.AppendUint16(c.appendRest(frame, nil), old.at), old.length)
	return sealFrame(frame, frameShares), unshared(len(frame), len(c.Before))
}

// frames are those of a chunk that a reader has not passed yet.
type frames struct{ chunk, rest []byte }

// skipUnless passes the next frame unless its change is of a space, and reports whether it has.
func (f *frames) skipUnless(id ID) bool {
	d := decoder{b: f.rest[frameHeader:]}
	if d.u8()>>4 == changeExtra {
		d.u8()
	}
	d.u8()      // the flags
	d.uvarint() // the Seq
	if ID(d.uvarint()) == id {
		return false
	}
	f.rest = f.rest[frameLen(f.rest):]
	return true
}

// next reads the next frame into a zero change, and returns the size that this counts for; false if it is damaged.
func (f *frames) next(c *Change) (size int, ok bool) {
	size = frameLen(f.rest)
	shares := binary.LittleEndian.Uint32(f.rest)&frameShares != 0
	d := decoder{b: f.rest[frameHeader:size]}
	f.rest = f.rest[size:]
	if d.change(c); !shares || len(d.b) != shareBytes {
		return size, d.done()
	}
	at, length := int(binary.LittleEndian.Uint16(d.b)), int(binary.LittleEndian.Uint16(d.b[2:]))
	c.Before = f.chunk[at : at+length : at+length]
	return unshared(size, length), true
}

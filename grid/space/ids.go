package space

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math"
	"time"
)

// PartitionID names one of the partitions of a grid, counted from 0.
type PartitionID uint16

// ID names a space inside a grid. It is given out once, when the space is
// created, and never reused, so that a dropped and recreated space of the same
// name is another space. 0 is no space.
type ID uint32

// Seq numbers the changes of one partition, from 1 and without gaps within a history;
// a new history may begin higher, see [Base]. The version of an entry is the Seq of the
// change that made it; 0 is "no version".
type Seq uint64

// Epoch counts the leaderships of a partition. It is part of the partition's
// state, is raised by the first command of a new leader and fences what an
// older leader may still have on its way to a store.
type Epoch uint64

// SessionID names a client's session, drawn at random by the client. 0 marks a
// command of the grid itself, which is never repeated and keeps no answer.
type SessionID uint64

// History names one sequence of changes. It is unguessable and new only when a
// partition is bootstrapped, started cold from a store, or declared to have
// lost changes; two histories are never comparable by Seq.
type History [16]byte

// IsZero reports whether h is unset.
func (h History) IsZero() bool { return h == History{} }

// String returns h in hexadecimal.
func (h History) String() string { return hex.EncodeToString(h[:]) }

// ParseHistory reads the form that String writes.
func ParseHistory(s string) (History, error) {
	var h History
	b, err := hex.DecodeString(s)
	if err != nil || len(b) != len(h) {
		return h, fmt.Errorf("space: %q is not a history: want %d hexadecimal digits", s, 2*len(h))
	}
	copy(h[:], b)
	return h, nil
}

// Time is a moment on a partition's clock, in nanoseconds since the partition
// began. The leader advances it and stamps it into commands; it never goes back
// and stands still while the partition has no leader. The next one may skip
// that time: see [ClockCommand].
type Time int64

// Never is the deadline of an entry whose lease does not end.
const Never Time = 0

// Add returns t moved by d, without overflow.
func (t Time) Add(d time.Duration) Time {
	if d > 0 && t > math.MaxInt64-Time(d) {
		return math.MaxInt64
	}
	return t + Time(d)
}

// Sub returns the duration from u to t.
func (t Time) Sub(u Time) time.Duration { return time.Duration(t - u) }

// Slots is the number of hash slots, the same as in Redis Cluster so that its
// clients compute the same slot.
const Slots = 16384

// MaxPartitions bounds the partition count of a grid: a partition is at least
// one slot wide.
const MaxPartitions = Slots

// Slot returns the hash slot of a key: CRC16 (XMODEM) of the key, or of the
// part between the first '{' and the next '}' when that part is not empty.
func Slot(key []byte) uint16 { return crc16(hashTag(key)) % Slots }

// PartitionOf returns the partition that holds a key in a grid of count
// partitions, unless its space is [Definition.Together]. A partition is a contiguous range of slots.
func PartitionOf(key []byte, count int) PartitionID {
	return PartitionOfSlot(Slot(key), count)
}

// PartitionOf returns the partition that holds a key of this space in a grid of count partitions.
func (d *Definition) PartitionOf(key []byte, count int) PartitionID {
	if d.Together {
		key = []byte(d.Name)
	}
	return PartitionOf(key, count)
}

// PartitionOfSlot returns the partition that holds a slot in a grid of count
// partitions.
func PartitionOfSlot(slot uint16, count int) PartitionID {
	return PartitionID(int(slot) * count / Slots)
}

// SlotRange returns the first and last slot of a partition.
func SlotRange(p PartitionID, count int) (first, last uint16) {
	lo := (int(p)*Slots + count - 1) / count
	hi := ((int(p)+1)*Slots + count - 1) / count
	return uint16(lo), uint16(hi - 1)
}

func hashTag(key []byte) []byte {
	// Every request passes here, and bytes.Cut takes three calls to find one byte.
	start := bytes.IndexByte(key, '{') + 1
	if start == 0 {
		return key
	}
	if n := bytes.IndexByte(key[start:], '}'); n > 0 {
		return key[start : start+n]
	}
	return key
}

// crc16Tables hold CRC16 with polynomial 0x1021, initial value 0, no reflection (the variant
// known as XMODEM): table n that of a byte with n zero bytes behind it. So the look-ups for four
// bytes do not wait for each other.
var crc16Tables = func() (t [4][256]uint16) {
	for i := range 256 {
		c := uint16(i) << 8
		for n := range t {
			for range 8 {
				if c&0x8000 != 0 {
					c = c<<1 ^ 0x1021
				} else {
					c <<= 1
				}
			}
			t[n][i] = c
		}
	}
	return t
}()

func crc16(b []byte) uint16 {
	t, c := &crc16Tables, uint16(0)
	for ; len(b) >= 4; b = b[4:] {
		c = t[3][byte(c>>8)^b[0]] ^ t[2][byte(c)^b[1]] ^ t[1][b[2]] ^ t[0][b[3]]
	}
	for _, x := range b {
		c = c<<8 ^ t[0][byte(c>>8)^x]
	}
	return c
}

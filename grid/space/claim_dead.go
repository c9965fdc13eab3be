package space

import (
	"bytes"
	"fmt"
	"strconv"
)

const (
	// deadMarker follows the hash tag of a key that DeadLetterKey has made.
	deadMarker = "dead-"
	// maxRepeatedKey is the length up to which such a key has the original one as its hash tag.
	maxRepeatedKey = 64
)

// DeadLetterKey returns the key that an exhausted entry gets in the dead-letter space if its own is taken there, from
// LevelJobs on: "{TAG}dead-VERSION:KEY". The hash tag keeps the entry in its slot. The result may exceed [MaxKeyBytes].
func DeadLetterKey(key []byte, version Seq) []byte {
	tag := hashTag(key)
	if len(tag) == len(key) && (len(tag) > maxRepeatedKey || bytes.IndexByte(tag, '}') >= 0) {
		tag = numberInSlot(Slot(key))
	}
	return fmt.Appendf(nil, "{%s}%s%d:%s", tag, deadMarker, version, key)
}

// numberInSlot returns the lowest decimal number that hashes to a slot. Every slot has one below 110,000.
func numberInSlot(slot uint16) (text []byte) {
	for n := int64(0); ; n++ {
		if text = strconv.AppendInt(text[:0], n, 10); Slot(text) == slot {
			return text
		}
	}
}

// OriginalKey returns the key that a dead letter had in its queue. It reverses [DeadLetterKey], and returns any other
// key as it is.
func OriginalKey(dead []byte) []byte {
	_, rest, _ := bytes.Cut(dead, []byte("}"+deadMarker))
	number, key, _ := bytes.Cut(rest, []byte(":"))
	version, err := strconv.ParseUint(string(number), 10, 64)
	if err != nil || len(key) == 0 || !bytes.Equal(DeadLetterKey(key, Seq(version)), dead) {
		return dead
	}
	return key
}

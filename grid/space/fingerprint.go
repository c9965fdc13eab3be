package space

import (
	"bytes"
	"crypto/sha256"
)

// FingerprintBytes is the length of a fingerprint.
const FingerprintBytes = sha256.Size

// Fingerprint returns what OpCheckValue compares an entry's content by. Nobody can make
// another value with the same one, so that who reads a value need not send it back whole.
func Fingerprint(value []byte) []byte {
	sum := sha256.Sum256(value)
	return sum[:]
}

// sameContent reports whether a value has a fingerprint.
func sameContent(fingerprint, value []byte) bool {
	sum := sha256.Sum256(value)
	return bytes.Equal(fingerprint, sum[:])
}

// passesCheck reports whether an entry passes an OpCheckValue.
//
// From LevelStructures on, an operation with a Txn checks who has written the entry instead of its content. Txn is
// the session and the sequence number of a command that writes it. That command must have responded with Value
// before its last operation, and the entry must not have changed since. The check fails once its reply is dropped.
func (p *Partition) passesCheck(o *Op, e *Entry) bool {
	if o.Txn == (TxnID{}) || p.Level() < LevelStructures {
		return e.Kind == o.Kind && sameContent(o.Value, e.Value)
	}
	s := p.sessions.of(o.Txn.Session)
	if s == nil || o.Txn.Number < s.base || o.Txn.Number-s.base >= uint64(len(s.window)) {
		return false
	}
	reply, err := DecodeReply(s.window[o.Txn.Number-s.base].reply)
	if err != nil || reply.Code != OK || len(reply.Results) < 2 {
		return false
	}
	mark := reply.Results[len(reply.Results)-2].Entries
	return len(mark) == 1 && bytes.Equal(mark[0].Value, o.Value) && e.Version <= reply.Seq
}

// knows reports whether an operation belongs to the partition's level. One that does not is
// refused as by a program that has never heard of it.
func (p *Partition) knows(o *Op) bool { return o.Code != OpCheckValue || p.Level() >= LevelRows }

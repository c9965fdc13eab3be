package room

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
)

// A ticket is a kind of one byte, then room, number and user in eight each, then a truncated HMAC-SHA256 of those.
const (
	kindWaiting  = 1
	kindAdmitted = 2
	payloadBytes = 1 + 3*8
	macBytes     = 17 // fills the last group of base64, so that a ticket has one spelling
	ticketChars  = (payloadBytes + macBytes) / 3 * 4
	secretBytes  = 32
)

// ticket is a visitor's place. An admitted visitor gets a second one, which every process honours even if it has not yet
// read that the visitor's turn has come.
type ticket struct {
	room     int64 // progress.ID
	admitted bool
	number   int64  // in an admitted ticket, the position
	user     uint64 // 0 for an anonymous visitor
}

// secret signs the tickets of one room.
type secret []byte

func (s secret) mac(data []byte) []byte {
	h := hmac.New(sha256.New, s)
	h.Write(data)
	return h.Sum(nil)
}

// userID returns what stands for a login in a ticket.
func (s secret) userID(user string) uint64 {
	if user == "" {
		return 0
	}
	return binary.BigEndian.Uint64(s.mac([]byte("\x00"+user))) | 1
}

func (s secret) sign(t *ticket) string {
	b := append(make([]byte, 0, payloadBytes+macBytes), kindWaiting)
	if t.admitted {
		b[0] = kindAdmitted
	}
	for _, field := range [...]uint64{uint64(t.room), uint64(t.number), t.user} {
		b = binary.BigEndian.AppendUint64(b, field)
	}
	return base64.RawURLEncoding.EncodeToString(append(b, s.mac(b)[:macBytes]...))
}

// verify reports whether text is a ticket that s has signed.
func (s secret) verify(text string) (ticket, bool) {
	if len(text) != ticketChars {
		return ticket{}, false
	}
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) != payloadBytes+macBytes || !hmac.Equal(b[payloadBytes:], s.mac(b[:payloadBytes])[:macBytes]) {
		return ticket{}, false
	}
	field := func(i int) uint64 { return binary.BigEndian.Uint64(b[1+8*i:]) }
	return ticket{room: int64(field(0)), admitted: b[0] == kindAdmitted, number: int64(field(1)), user: field(2)}, true
}

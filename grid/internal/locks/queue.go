package locks

import (
	"crypto/rand"
	"fmt"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

const (
	// MaxNameBytes limits a name, which a key contains twice.
	MaxNameBytes = 256
	// idBytes is the length of a ticket's id: 130 random bits in base32.
	idBytes = 26
)

// ticket is one contender in the queue of a lock.
type ticket struct {
	id      string
	permits int
	value   string
}

// holders returns the tickets at the front of a queue that hold the lock.
func holders(queue []ticket) []ticket {
	limit := len(queue)
	for i := range queue {
		if limit = min(limit, queue[i].permits); i >= limit {
			return queue[:i]
		}
	}
	return queue
}

func newID() string { return rand.Text()[:idBytes] }

// stemOf returns the part that the keys of a lock's tickets have in common. The id follows it.
//
// A stem begins with the name and a blank. Access rules have no blanks, so a rule covers either all
// tickets of a name or none. A name without a {tag} is repeated as one, which puts its tickets into
// the partition of the key that equals the name.
func stemOf(name string) (string, error) {
	if name == "" || len(name) > MaxNameBytes {
		return "", invalid(fmt.Sprintf("a lock name of %d bytes", len(name)), fmt.Sprintf("give 1 to %d", MaxNameBytes))
	}
	if !strings.ContainsAny(name, "{}") {
		return name + " {" + name + "}", nil
	}
	if _, tag, _ := strings.Cut(name, "{"); strings.Index(tag, "}") <= 0 {
		return "", invalid(fmt.Sprintf("the lock name %q has a brace but no {tag}", name), "remove the brace, or complete the tag")
	}
	return name + " ", nil
}

// Key returns the key of a ticket, or ErrInvalid.
func Key(name, id string) ([]byte, error) {
	stem, err := stemOf(name)
	if err != nil {
		return nil, err
	}
	if len(id) != idBytes {
		return nil, invalid(fmt.Sprintf("%.64q is not the id of a lock", id), "give the id that came with the lock, not its token")
	}
	return []byte(stem + id), nil
}

// nameTemplate returns the template that matches the tickets of a name.
func nameTemplate(name string) []byte {
	return msgp.AppendString(msgp.AppendString(msgp.AppendMapHeader(nil, 1), "name"), name)
}

// encode returns the ticket's entry value, with its fields in canonical order.
func (t *ticket) encode(name string) []byte {
	b := msgp.AppendMapHeader(nil, 3)
	b = msgp.AppendString(msgp.AppendString(b, "name"), name)
	b = msgp.AppendString(msgp.AppendString(b, "value"), t.value)
	return msgp.AppendInt(msgp.AppendString(b, "permits"), int64(t.permits))
}

// decode reads an entry of the lock space. The key alone says which queue it is in, because rights
// are checked on keys. An entry with malformed fields counts as a ticket for one permit.
func decode(key, value []byte) (stem string, t ticket) {
	at := max(len(key)-idBytes, 0)
	field, _ := msgp.Field(value, "permits")
	permits, _, _ := msgp.ReadInt(field)
	field, _ = msgp.Field(value, "value")
	text, _, _ := msgp.ReadString(field)
	return string(key[:at]), ticket{id: string(key[at:]), permits: int(min(max(permits, 1), MaxPermits)), value: string(text)}
}

func invalid(detail, hint string) error {
	return &space.Error{Code: space.CodeInvalid, Detail: detail, Hint: hint}
}

package resp

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/glob"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

const (
	eventsSetting = "notify-keyspace-events"
	// eventLetters are the letters of that setting, in the order of their bits and of CONFIG GET. A stands
	// for the first allClasses of them.
	eventLetters = "g$lshzxetdnKEm"
	allClasses   = 10

	textEventLetters = "ERR CONFIG SET failed (possibly related to argument '" + eventsSetting + "') - Invalid event class character. Use 'Ag$lshzxeKEtmdn'."
)

// eventFlags is the setting notify-keyspace-events, with a bit for each of eventLetters.
type eventFlags uint16

const flagsAll eventFlags = 1<<allClasses - 1

func parseEventFlags(text string) (flags eventFlags, ok bool) {
	for _, letter := range text {
		switch bit := strings.IndexRune(eventLetters, letter); {
		case letter == 'A':
			flags |= flagsAll
		case bit < 0:
			return 0, false
		default:
			flags |= 1 << bit
		}
	}
	return flags, true
}

func (f eventFlags) String() string {
	var text strings.Builder
	if f&flagsAll == flagsAll {
		text.WriteByte('A')
		f &^= flagsAll
	}
	for bit := range len(eventLetters) {
		if f&(1<<bit) != 0 {
			text.WriteByte(eventLetters[bit])
		}
	}
	return text.String()
}

func (f eventFlags) has(letter byte) bool { return f&(1<<strings.IndexByte(eventLetters, letter)) != 0 }

// on reports whether any event may be published.
func (f eventFlags) on() bool { return f != 0 && (f.has('K') || f.has('E')) }

// setEvents changes the grid's setting, and returns the error reply if it cannot.
func (cs *connState) setEvents(text string) (refusal string) {
	flags, ok := parseEventFlags(text)
	feed := &cs.commands.feed
	switch {
	case !ok:
		return textEventLetters
	case feed.keyspace == nil && flags == 0:
		return ""
	case feed.keyspace == nil:
		return errorText(errNoMember)
	}
	if err := feed.keyspace.SetEvents(cs.ctx, flags.String()); err != nil {
		return errorText(err)
	}
	cs.labels.events = flags.on()
	_ = feed.awaitLive(cs.ctx) // the setting has changed, whether or not all partitions answer now
	return ""
}

// matchesKeyspace reports whether a topic may get keyspace events.
func matchesKeyspace(t pubsub.Topic) bool {
	const begin = "__key"
	if t.Kind != pubsub.Pattern {
		return t.Kind == pubsub.Channel && strings.HasPrefix(t.Name, begin)
	}
	prefix := glob.Prefix(t.Name)
	return strings.HasPrefix(prefix, begin) || strings.HasPrefix(begin, prefix)
}

// publishEvents delivers the events of a change to the subscribers on this member.
func publishEvents(bus *pubsub.Bus, flags eventFlags, db int, c *space.Change) {
	for event := range eventsOf(c) {
		if !flags.has(event.class) {
			continue
		}
		key, in := bytes.Clone(c.Key), "@"+strconv.Itoa(db)+"__:"
		reveals := &access.Need{Right: access.Read, Name: databaseName(db), Key: key}
		if flags.has('K') {
			bus.SendLocal(&pubsub.Message{To: pubsub.Topic{Name: "__keyspace" + in + string(key)}, Payload: []byte(event.name), Reveals: reveals})
		}
		if flags.has('E') {
			bus.SendLocal(&pubsub.Message{To: pubsub.Topic{Name: "__keyevent" + in + event.name}, Payload: key, Reveals: reveals})
		}
	}
}

package broker

import (
	"fmt"
	"net/url"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/internal/entry/structjson"
)

var cloudEventTypes = [...]string{
	created: "spacegrid.entry.created", updated: "spacegrid.entry.updated", deleted: "spacegrid.entry.deleted",
	read: "spacegrid.entry.snapshot", reset: "spacegrid.partition.reset",
}

func (e *Event) cloudEventType() string {
	if e.action() == element {
		return "spacegrid.entry." + e.Change.Op.String()
	}
	return cloudEventTypes[e.action()]
}

// cloudEvent returns the message of the format CloudEvents. In binary mode the attributes are
// headers and the data is the body.
func (c *Encoder) cloudEvent(e *Event) Message {
	prefix, contentType := "ce_", "content-type"
	if c.protocol == NATS {
		prefix, contentType = "ce-", "ce-datacontenttype"
	}
	m := Message{Key: e.key(), Headers: make([]Header, 0, 10)}
	set := func(attribute, value string) {
		if value != "" {
			m.Headers = append(m.Headers, Header{prefix + attribute, c.headerText(value)})
		}
	}
	id := e.History.String() + "-" + decimal(e.Partition) + "-" + decimal(e.Change.Seq)
	if e.Snapshot != 0 {
		// The entry was sent under its own seq before, and consumers may drop an id that they know.
		id += "-r" + decimal(e.Snapshot) + elementSuffix(e.Change)
	}
	set("specversion", "1.0")
	set("id", id)
	set("source", "/"+url.PathEscape(c.cluster)+"/"+url.PathEscape(e.Space.Name))
	set("type", e.cloudEventType())
	set("subject", string(e.Change.Key))
	set("time", e.Time.UTC().Format(time.RFC3339Nano))
	set("partition", decimal(e.Partition))
	set("cause", e.cause())
	set("transaction", e.transaction())
	set("kind", structjson.Name(e.Change.Kind))

	var mediaType string
	switch a := e.action(); {
	case a == deleted && len(e.Change.Before) > 0:
		m.Value, mediaType = c.keep(appendJSON(c.scratch, e.Change.Before)), "application/json"
	case a == deleted, a == reset:
		return m
	default:
		m.Value, mediaType = c.body(e.Change)
	}
	m.Headers = append(m.Headers, Header{contentType, mediaType})
	return m
}

// headerText returns text as a header's value. Kafka's headers hold any bytes, but a CloudEvents
// string is UTF-8 without control characters.
func (c *Encoder) headerText(text string) string {
	if c.protocol == Kafka && utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl) {
		return text
	}
	return Escape(text)
}

// Escape percent-encodes text for a header, as CloudEvents does for HTTP and NATS: blanks, quotes,
// percent signs and all bytes outside printable ASCII. url.PathUnescape reverses it.
func Escape(text string) string {
	special := func(r rune) bool { return r <= ' ' || r > '~' || r == '"' || r == '%' }
	if !strings.ContainsFunc(text, special) {
		return text
	}
	var out []byte
	for _, b := range []byte(text) {
		if special(rune(b)) {
			out = fmt.Appendf(out, "%%%02X", b)
		} else {
			out = append(out, b)
		}
	}
	return string(out)
}

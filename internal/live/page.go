package live

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// errOtherSpace answers a page that names any space but that of its route, whether or not it exists.
var errOtherSpace = fmt.Errorf("live: the route has another space: %w", grid.ErrNoSpace)

// page confines a connection to a [Selection]. It decides what the client may send, what it sees of each event, and
// which cursors it may use. It is immutable. A nil page stands for a client of the HTTP port, and confines nothing.
//
// Cursors are encrypted and authenticated, so a page can neither read the positions of the partitions nor go back to
// changes from before its first snapshot. The key is derived from the selection and from the id of the cluster,
// which every process knows and no page is told. So a cursor is valid in every process, and only for an equal
// selection: with another filter or other fields, the page needs a new snapshot anyway.
type page struct {
	space  string
	where  grid.Condition
	fields []string // sorted
	until  time.Time
	key    string // equal for equal selections
}

func newPage(secret []byte, space string, s *Selection) *page {
	p := &page{space: space, where: s.Where, fields: slices.Compact(slices.Sorted(slices.Values(s.Fields))), until: s.Until}
	mac := hmac.New(sha256.New, secret)
	for _, part := range append([]string{"cursor of a page", space, string(s.Encoded)}, p.fields...) {
		mac.Write(wire.AppendString(nil, part))
	}
	p.key = string(mac.Sum(nil))
	return p
}

// decodeFromPage is Config.Decode for pages. It lists what they may send, so that later additions to the protocol
// are refused too.
func decodeFromPage(message []byte, into any) error {
	var allowed struct {
		T       string `json:"t"`
		ID      uint32 `json:"id"`
		Client  string `json:"client"`
		Space   string `json:"space"`
		From    string `json:"from"`
		Credit  int    `json:"credit"`
		BatchMS *int   `json:"batch_ms"`
		Cursor  string `json:"cursor"`
		N       int    `json:"n"`
	}
	d := json.NewDecoder(bytes.NewReader(message))
	d.DisallowUnknownFields()
	if err := d.Decode(&allowed); err != nil {
		return fmt.Errorf("the application chooses what this route sends: %w", err)
	}
	if !slices.Contains([]string{"hello", "ping", "watch", "credit", "ack", "unwatch"}, allowed.T) {
		return fmt.Errorf("this route is read-only, and has no message %q", allowed.T)
	}
	return json.Unmarshal(message, into)
}

// restrict gives a new subscription the page's filter. A connection has one watch in its life, so that each
// snapshot costs the client a login. The reader calls it.
func (p *page) restrict(s *subscription) error {
	switch {
	case s.space != p.space:
		return errOtherSpace
	case s.c.in.watched:
		return ErrTooManySubscriptions
	}
	s.c.in.watched, s.space, s.from.Where, s.topic.where = true, p.space, p.where, p.key
	if s.from.From != "" {
		s.from.From = p.open(s.from.From)
	}
	return nil
}

func (p *page) cipher() cipher.AEAD {
	block, err := aes.NewCipher([]byte(p.key))
	if err != nil {
		panic("live: " + err.Error())
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		panic("live: " + err.Error())
	}
	return aead
}

// seal returns a cursor as the client gets it. It encrypts the bytes behind the text, which keeps its length.
func (p *page) seal(cursor []byte) []byte {
	if p == nil || len(cursor) == 0 {
		return cursor
	}
	plain, err := base64.RawURLEncoding.AppendDecode(nil, cursor)
	if err != nil {
		panic("live: a cursor is not base64: " + err.Error())
	}
	return base64.RawURLEncoding.AppendEncode(nil, p.cipher().Seal(nil, nil, plain, nil)) //nolint:gosec // this AEAD draws its own nonce, and takes none
}

// open reverses seal. For any other text it returns a cursor that no watch accepts, so the client gets a reset.
func (p *page) open(sealed grid.Cursor) grid.Cursor {
	b, err := base64.RawURLEncoding.DecodeString(string(sealed))
	if err == nil {
		b, err = p.cipher().Open(nil, nil, b, nil)
	}
	if err != nil {
		return "invalid"
	}
	return grid.Cursor(base64.RawURLEncoding.EncodeToString(b))
}

// events turns the events of a filtered watch into those that the page sees. Others become marks.
//
// The last visible event of a command must say that it is the last. So one that is followed by more is held back
// until it is known whether any of those is visible.
func (p *page) events(all iter.Seq2[grid.Event, error]) iter.Seq2[grid.Event, error] {
	if p == nil {
		return all
	}
	return func(yield func(grid.Event, error) bool) {
		var held *grid.Event
		all(func(e grid.Event, err error) bool {
			if err != nil {
				return yield(e, err)
			}
			visible := p.reduce(&e)
			if !visible && e.More {
				return true
			}
			if last := held; last != nil {
				if held, last.More = nil, visible; !yield(*last, nil) {
					return false
				}
			}
			switch {
			case !visible:
				return yield(grid.Event{Kind: grid.Mark, Partition: e.Partition}, nil)
			case e.More:
				held = new(e)
				return true
			}
			return yield(e, nil)
		})
	}
}

// reduce removes from an event what the page may not know, and reports whether anything is left. To a page, an
// entry that enters the filter is written and one that leaves it is removed, and other fields do not exist.
func (p *page) reduce(e *grid.Event) (visible bool) {
	was := e.Before
	e.Before, e.Previous = grid.Entry{}, 0
	switch e.Kind {
	case grid.SnapshotEnd, grid.Reset, grid.Mark:
		return true
	case grid.Removed, grid.Unmatched:
		// Without the previous value, a watch reports the key whether or not the entry has matched.
		e.Kind, e.Cause, e.Entry = grid.Removed, "", grid.Entry{Key: e.Entry.Key}
		return was.Value != nil
	case grid.Matched:
		e.Kind = grid.Written
	case grid.Snapshot, grid.Written, grid.Updated:
	default:
		return false
	}
	if e.Entry.Kind != space.KindFields {
		return false
	}
	e.Cause, e.Entry.Value = "", p.project(e.Entry.Value)
	return e.Kind != grid.Updated || was.Value == nil || !bytes.Equal(e.Entry.Value, p.project(was.Value))
}

// project returns the chosen fields of a value.
func (p *page) project(value []byte) []byte {
	var pairs []byte
	n := 0
	for _, name := range p.fields {
		if field, ok := msgp.Field(value, name); ok {
			pairs, n = append(msgp.AppendString(pairs, name), field...), n+1
		}
	}
	return append(msgp.AppendMapHeader(nil, n), pairs...)
}

package snapshot

import (
	"encoding/binary"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

const (
	// MaxKeys limits the keys of one OpGet.
	MaxKeys = 1024
	// MaxPage limits the entries of one OpScan.
	MaxPage = 1024

	maxTextBytes = 1024
	maxBlobBytes = 24 << 20 // a frame
	maxListed    = 1 << 22  // transactions or changes
)

// coder encodes a message if parser is nil, and decodes it otherwise, so that one function describes
// both directions. Every field is always present.
type coder struct {
	buf    []byte
	parser *wire.Parser
}

// Encode returns the binary form of q.
func (q *Request) Encode() []byte {
	var c coder
	q.code(&c)
	return c.buf
}

// DecodeRequest reads what Request.Encode wrote. The request aliases b.
func DecodeRequest(b []byte) (*Request, error) {
	q, c := &Request{}, coder{parser: wire.NewParser(b)}
	q.code(&c)
	return q, c.parser.End()
}

func (q *Request) code(c *coder) {
	number(c, &q.Op)
	number(c, &q.Ticket)
	number(c, &q.Group)
	list(c, &q.Spaces, space.MaxSpaces, number)
	list(c, &q.Keys, MaxKeys, func(c *coder, k *Key) {
		number(c, &k.Space)
		c.bytes(&k.Key, space.MaxKeyBytes)
	})
	list(c, &q.Partitions, space.MaxPartitions, number)
	c.cursor(&q.From)
	number(c, &q.Space)
	c.bytes(&q.Template, space.MaxValueBytes)
	c.bytes(&q.Predicate, space.MaxValueBytes)
	number(c, &q.Limit)
	c.flag(&q.Archive)
	c.flag(&q.Hidden)
	c.bytes(&q.Spec, space.MaxValueBytes)
	number(c, &q.Cut)
	number(c, &q.Wait)
	list(c, &q.Tickets, maxTakers, number)
	list(c, &q.Committed, maxListed, (*coder).txn)
}

// Encode returns the binary form of r.
func (r *Reply) Encode() []byte {
	var c coder
	r.code(&c)
	return c.buf
}

// DecodeReply reads what Reply.Encode wrote. The reply aliases b.
func DecodeReply(b []byte) (*Reply, error) {
	r, c := &Reply{}, coder{parser: wire.NewParser(b)}
	r.code(&c)
	return r, c.parser.End()
}

func (r *Reply) code(c *coder) {
	c.text(&r.Lost)
	number(c, &r.Ticket)
	list(c, &r.Holders, space.MaxPartitions, func(c *coder, h *Holder) {
		c.text(&h.Member)
		list(c, &h.Partitions, space.MaxPartitions, number)
	})
	list(c, &r.Parts, space.MaxPartitions, (*coder).part)
	list(c, &r.Found, MaxKeys, (*coder).entry)
	list(c, &r.Entries, MaxPage, (*coder).entry)
	c.bytes(&r.Partial, maxBlobBytes)
	number(c, &r.Done)
	c.cursor(&r.Next)
	c.text(&r.Member)
	number(c, &r.Quiet)
	list(c, &r.Partitions, space.MaxPartitions, number)
	list(c, &r.Prepared, maxListed, (*coder).txn)
	list(c, &r.Committed, maxListed, (*coder).txn)
}

func (c *coder) part(p *Part) {
	number(c, &p.Partition)
	for i := range p.Position.History {
		number(c, &p.Position.History[i])
	}
	number(c, &p.Position.Seq)
	number(c, &p.Epoch)
	number(c, &p.Clock)
	number(c, &p.Zero)
	list(c, &p.Included, maxListed, number)
	list(c, &p.Definitions, space.MaxSpaces, func(c *coder, def *[]byte) { c.bytes(def, space.MaxValueBytes) })
}

func (c *coder) cursor(at *Cursor) {
	number(c, &at.Order)
	c.flag(&at.Archive)
	c.bytes(&at.Behind, space.MaxKeyBytes)
}

func (c *coder) txn(id *space.TxnID) {
	number(c, &id.Session)
	number(c, &id.Number)
}

// entry codes an entry, which delimits itself.
func (c *coder) entry(e *space.Entry) {
	if c.parser == nil {
		c.buf = space.AppendEntry(c.buf, e)
		return
	}
	decoded, rest, err := space.DecodeEntry(c.parser.Rest())
	if *e, c.parser = decoded, wire.NewParser(rest); err != nil {
		c.parser.Fail(wire.ErrMalformed)
	}
}

func number[T ~uint8 | ~uint16 | ~uint32 | ~uint64 | ~int | ~int64](c *coder, v *T) {
	if c.parser == nil {
		c.buf = binary.AppendUvarint(c.buf, uint64(*v))
		return
	}
	n := c.parser.Uvarint()
	if *v = T(n); uint64(*v) != n {
		c.parser.Fail(wire.ErrMalformed)
	}
}

// list codes a count and the elements. Decoding allocates only for elements that are there.
func list[T any](c *coder, items *[]T, limit int, code func(*coder, *T)) {
	n := uint64(len(*items))
	if number(c, &n); c.parser == nil {
		for i := range *items {
			code(c, &(*items)[i])
		}
		return
	}
	if n > uint64(limit) {
		c.parser.Fail(wire.ErrMalformed)
	}
	for ; n > 0 && c.parser.Err() == nil; n-- {
		*items = append(*items, *new(T))
		code(c, &(*items)[len(*items)-1])
	}
}

func (c *coder) bytes(b *[]byte, limit int) {
	if c.parser == nil {
		c.buf = wire.AppendBytes(c.buf, *b)
	} else {
		*b = c.parser.Bytes(limit)
	}
}

func (c *coder) text(s *string) {
	if c.parser == nil {
		c.buf = wire.AppendString(c.buf, (*s)[:min(len(*s), maxTextBytes)])
	} else {
		*s = c.parser.String(maxTextBytes)
	}
}

func (c *coder) flag(b *bool) {
	if c.parser == nil {
		c.buf = wire.AppendBool(c.buf, *b)
	} else {
		*b = c.parser.Bool()
	}
}

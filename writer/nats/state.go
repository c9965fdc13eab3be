package nats

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	natsgo "github.com/nats-io/nats.go"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

const (
	markFormat = 1
	// maxMarkBytes limits the records in a mark, which every batch repeats. It holds the watermarks
	// of 256 partitions. Beyond it the records move to the chain.
	maxMarkBytes = 16 << 10
	// maxChunkBytes limits one message of the chain.
	maxChunkBytes = 256 << 10
	// The chain is rewritten when it is compactSlack bytes more than twice the state.
	compactSlack = 1 << 20
)

var errChainBroken = errors.New("nats: part of the sink's state is missing from its state stream")

// records are keys of the producer's state with their values. A nil value is a deletion.
type records map[string][]byte

func (r records) appendTo(dst []byte) []byte {
	for key, value := range r {
		dst = wire.AppendBytes(wire.AppendString(dst, key), value)
	}
	return dst
}

// parse adds the records that make up the rest of p. The producer stores no empty values.
func (r records) parse(p *wire.Parser) error {
	for p.Len() > 0 && p.Err() == nil {
		key, value := p.String(math.MaxUint16), p.Bytes(math.MaxInt32)
		r[key] = append([]byte(nil), value...)
	}
	return p.Err()
}

// apply updates r, which holds no deletions.
func (r records) apply(updates records) {
	for key, value := range updates {
		if r[key] = value; value == nil {
			delete(r, key)
		}
	}
}

// size returns about how many bytes appendTo writes.
func (r records) size() (n int) {
	for key, value := range r {
		n += len(key) + len(value) + 4
	}
	return n
}

// link names a message of the chain. The checksum detects a state stream that was created anew and has
// reused the sequence. The zero link ends the chain.
type link struct {
	seq      uint64
	checksum uint32
}

func (k link) appendTo(dst []byte) []byte {
	return binary.BigEndian.AppendUint32(binary.AppendUvarint(dst, k.seq), k.checksum)
}

func parseLink(p *wire.Parser) link { return link{p.Uvarint(), p.Uint32()} }

// mark is the last message of a batch. The sink's state is the chain that ends at head, updated by
// recent. Messages of the chain are written before the mark that names them and never change, so they
// need no fencing.
type mark struct {
	owner  string
	term   uint64
	head   link
	recent records
}

func (m *mark) appendTo(dst []byte) []byte {
	dst = binary.AppendUvarint(wire.AppendString(append(dst, markFormat), m.owner), m.term)
	return m.recent.appendTo(m.head.appendTo(dst))
}

func parseMark(p *wire.Parser) (mark, error) {
	if format := p.Byte(); format != markFormat {
		return mark{}, fmt.Errorf("its format %d is unknown", format)
	}
	m := mark{owner: p.String(math.MaxUint16), term: p.Uvarint(), head: parseLink(p), recent: records{}}
	return m, m.recent.parse(p)
}

// checkpoint is a mark with its place. It is as good as the mark itself while nothing follows it in the
// stream, which keeps its last sequence when limits or a purge remove messages.
type checkpoint struct {
	mark

	created string // of the stream
	seq     uint64
}

func (c *checkpoint) encode() []byte {
	return c.appendTo(binary.AppendUvarint(wire.AppendString(nil, c.created), c.seq))
}

func parseCheckpoint(b []byte) (c checkpoint, err error) {
	p := wire.NewParser(b)
	c.created, c.seq = p.String(math.MaxUint16), p.Uvarint()
	c.mark, err = parseMark(p)
	return c, err
}

func (c *checkpoint) isLast(stream *streamInfo) bool {
	return c.created == stream.Created && c.seq == stream.State.LastSeq
}

// appendChain appends records to the chain that ends at head. It returns the new head, and the sequence
// of the first message that it wrote.
func (l *streamLog) appendChain(ctx context.Context, head link, r records) (_ link, first uint64, err error) {
	for chunk := range slices.Chunk(r.appendTo(nil), min(maxChunkBytes, int(l.conn.nc.MaxPayload())/2)) {
		data := append(head.appendTo(nil), chunk...)
		ack, err := l.conn.request(ctx, &natsgo.Msg{Subject: l.cfg.chainSubject(), Data: data})
		if err != nil {
			return link{}, 0, l.stateWriteError(err)
		}
		head = link{ack.Seq, crc32.ChecksumIEEE(data)}
		if l.chainBytes += len(data); first == 0 {
			first = ack.Seq
		}
	}
	return head, first, nil
}

// readState returns the state that a mark stands for.
func (l *streamLog) readState(ctx context.Context, m *mark) (records, error) {
	var chunks [][]byte
	for at := m.head; at.seq != 0; {
		stored, err := l.conn.get(ctx, l.cfg.stateStream(), fmt.Appendf(nil, `{"seq":%d}`, at.seq))
		if err != nil {
			return nil, err
		}
		p := wire.NewParser(stored.Data)
		previous := parseLink(p)
		if p.Err() != nil || crc32.ChecksumIEEE(stored.Data) != at.checksum || previous.seq >= at.seq {
			return nil, errChainBroken
		}
		at, chunks = previous, append(chunks, p.Rest())
	}
	slices.Reverse(chunks)
	chain, state := records{}, records{}
	if chain.parse(wire.NewParser(slices.Concat(chunks...))) != nil {
		return nil, errChainBroken
	}
	state.apply(chain)
	state.apply(m.recent)
	return state, nil
}

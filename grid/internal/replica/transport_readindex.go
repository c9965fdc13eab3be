package replica

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// readIndexQuery asks one replica about one group. Its sender is at term.
type readIndexQuery struct {
	group        uint32
	target, from raft.ServerID
	term         uint64
	// follower asks the leader of term for its index. Otherwise the sender leads, and only asks whether
	// the target is at term.
	follower bool
}

// readIndexAnswer answers a readIndexQuery. Only a follower gets an index and a note.
type readIndexAnswer struct {
	ok    bool
	index uint64
	note  []byte
}

// readIndexBatcher returns the batcher for a member, or nil if there can be no link to it.
func (t *Transport) readIndexBatcher(member raft.ServerAddress) *readIndexBatcher {
	l, err := t.link(member, wire.PurposeControl)
	if err != nil {
		return nil
	}
	return &l.reads
}

// readIndex sends queries and waits for their answers.
func (l *peerLink) readIndex(timeout time.Duration, queries []readIndexQuery) ([]readIndexAnswer, error) {
	ctx, cancel := context.WithTimeout(l.t.ctx, timeout)
	defer cancel()
	body, err := l.request(ctx, kindReadIndex, func(dst []byte) []byte { return appendReadIndexQueries(dst, queries) })
	if err != nil {
		return nil, err
	}
	return parseReadIndexAnswers(body, len(queries))
}

// readIndex answers another member's queries. It replies from another goroutine if it has to wait
// for an entry that is being applied.
func (a *peerConn) readIndex(id uint64, p *wire.Parser) error {
	queries := parseReadIndexQueries(p)
	if err := p.End(); err != nil {
		return fmt.Errorf("replica: read index: %w", err)
	}
	answers := make([]readIndexAnswer, len(queries))
	applying := map[int]*Group{}
	for i := range queries {
		q := &queries[i]
		endpoint, err := a.t.lookupTarget(q.group, q.target)
		if err != nil || endpoint.cfg.group == nil || member(q.from) != a.member {
			continue
		}
		g := endpoint.cfg.group
		if answers[i] = g.readIndex(q); answers[i].index > g.Applied() {
			applying[i] = g
		}
	}
	reply := func() error {
		return a.w.Reply(id, func(dst []byte) []byte { return appendReadIndexAnswers(dst, answers) })
	}
	if len(applying) == 0 {
		return reply()
	}
	a.t.start(func() {
		ctx, cancel := context.WithTimeout(a.t.ctx, maxReadIndexTimeout)
		defer cancel()
		for i, g := range applying {
			answers[i].ok = g.WaitApplied(ctx, answers[i].index) == nil
		}
		_ = reply() // without a reply, the readers go to the leader
	})
	return nil
}

// announceCommit queues an empty AppendEntries request for this replica's own raft, on behalf of the
// leader that has appended and committed entry.
func (g *GroupTransport) announceCommit(leader raft.ServerID, entry logPosition) {
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader), Addr: []byte(leader)}
	g.enqueue(&inboundRPC{
		cmd: &raft.AppendEntriesRequest{
			RPCHeader: header, Term: entry.term, PrevLogEntry: entry.index, PrevLogTerm: entry.term, LeaderCommitIndex: entry.index,
		},
		answers: make(chan raft.RPCResponse, 1), respond: func(raft.RPCResponse) {},
		deadline: time.Now().Add(g.t.cfg.RPCTimeout),
	})
}

func appendReadIndexQueries(dst []byte, queries []readIndexQuery) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(queries)))
	for i := range queries {
		q := &queries[i]
		dst = wire.AppendString(appendAddress(dst, q.group, q.target), string(q.from))
		dst = wire.AppendBool(binary.AppendUvarint(dst, q.term), q.follower)
	}
	return dst
}

func parseReadIndexQueries(p *wire.Parser) (queries []readIndexQuery) {
	n := p.Uvarint()
	if n > maxConfirmItems {
		p.Fail(wire.ErrFieldTooLong)
	}
	for ; n > 0 && p.Err() == nil; n-- {
		group, target := parseAddress(p)
		queries = append(queries, readIndexQuery{group: group, target: target, from: raft.ServerID(p.String(maxName)), term: p.Uvarint(), follower: p.Bool()})
	}
	return queries
}

func appendReadIndexAnswers(dst []byte, answers []readIndexAnswer) []byte {
	for _, a := range answers {
		dst = wire.AppendBytes(binary.AppendUvarint(wire.AppendBool(dst, a.ok), a.index), a.note)
	}
	return dst
}

func parseReadIndexAnswers(body []byte, n int) ([]readIndexAnswer, error) {
	p, answers := wire.NewParser(body), make([]readIndexAnswer, n)
	for i := range answers {
		answers[i] = readIndexAnswer{ok: p.Bool(), index: p.Uvarint(), note: p.Bytes(maxBytes)}
	}
	if err := p.End(); err != nil {
		return nil, fmt.Errorf("replica: read index: %w", err)
	}
	return answers, nil
}

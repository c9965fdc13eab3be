package rpc

import (
	"encoding/binary"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/tracing"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Limits of a request and of its answer. A client splits larger requests.
const (
	MaxSubmissions  = 4096     // commands or gets in one request
	MaxNameBytes    = 128      // unit and handler names, and the topic of Inspect
	MaxRequestBytes = 24 << 20 // a frame, in either direction
	// MaxSubmitBytes limits the commands of one Submit, unless there is only one. Replies are often
	// about as large as their commands.
	MaxSubmitBytes = space.MaxCommandBytes
	// maxOutcomeBytes limits the outcomes in one answer. The rest of the frame has room for
	// MaxSubmissions ErrCut markers.
	maxOutcomeBytes = MaxRequestBytes - 16*MaxSubmissions
)

func appendHistory(dst []byte, h space.History) []byte { return wire.AppendBytes(dst, h[:]) }

func parseHistory(p *wire.Parser) (h space.History) {
	b := p.Bytes(len(h))
	if len(b) != len(h) {
		p.Fail(wire.ErrMalformed)
		return h
	}
	copy(h[:], b)
	return h
}

func parsePartition(p *wire.Parser) space.PartitionID {
	v := p.Uvarint()
	if v >= space.MaxPartitions {
		p.Fail(wire.ErrMalformed)
	}
	return space.PartitionID(v)
}

// parseCount reads a number of elements, each of which takes at least min bytes.
func parseCount(p *wire.Parser, limit, min int) int {
	n := p.Uvarint()
	if n > uint64(limit) || n > uint64(p.Len()/min) {
		p.Fail(wire.ErrMalformed)
		return 0
	}
	return int(n)
}

// entryMargin is the typical overhead of an entry in bytes, excluding key and value.
const entryMargin = 24

// appendEntryBytes appends an entry with a length prefix, as wire.AppendBytes would.
func appendEntryBytes(dst []byte, e *space.Entry) []byte {
	at := len(dst)
	dst = space.AppendEntry(dst, e)
	var length [binary.MaxVarintLen64]byte
	return slices.Insert(dst, at, binary.AppendUvarint(length[:0], uint64(len(dst)-at))...)
}

func parseEntry(p *wire.Parser) space.Entry {
	e, rest, err := space.DecodeEntry(p.Bytes(MaxRequestBytes))
	if p.Err() == nil && (err != nil || len(rest) != 0) {
		p.Fail(wire.ErrMalformed)
	}
	return e
}

func appendGreetings(dst []byte, gs []Greeting) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(gs)))
	for _, g := range gs {
		dst = binary.AppendUvarint(dst, uint64(g.Partition))
		dst = appendHistory(dst, g.History)
		dst = binary.AppendVarint(dst, int64(g.Clock))
	}
	return dst
}

func parseGreetings(b []byte) ([]Greeting, error) {
	p := wire.NewParser(b)
	var gs []Greeting
	for range parseCount(p, control.MaxPartitions, 19) {
		gs = append(gs, Greeting{Partition: parsePartition(p), History: parseHistory(p), Clock: space.Time(p.Varint())})
	}
	return gs, p.End()
}

func appendSubmit(dst []byte, g control.GroupID, subs []Submission) []byte {
	size := 2 * binary.MaxVarintLen32
	for i := range subs {
		size += 2*binary.MaxVarintLen32 + len(subs[i].Command)
	}
	dst = binary.AppendUvarint(slices.Grow(dst, size), uint64(g))
	dst = binary.AppendUvarint(dst, uint64(len(subs)))
	for i := range subs {
		dst = binary.AppendUvarint(dst, uint64(subs[i].Partition))
		dst = wire.AppendBytes(dst, subs[i].Command)
	}
	return dst
}

func parseSubmit(b []byte) (control.GroupID, []Submission, error) {
	p := wire.NewParser(b)
	g := control.GroupID(p.Uvarint())
	subs := make([]Submission, parseCount(p, MaxSubmissions, 2))
	for i := range subs {
		subs[i] = Submission{Partition: parsePartition(p), Command: p.Bytes(space.MaxCommandBytes)}
	}
	return g, subs, p.End()
}

// appendOutcomes appends the outcomes, and replaces each that does not fit into the frame with
// ErrCut.
func appendOutcomes(dst []byte, outs []Outcome) []byte {
	start := len(dst)
	dst = binary.AppendUvarint(dst, uint64(len(outs)))
	for i := range outs {
		// An upper bound on the length prefixes of reply, message and detail.
		const lengths = 16
		room := maxOutcomeBytes - (len(dst) - start) - lengths
		if outs[i].Err == nil && len(outs[i].Reply) <= room {
			dst = append(dst, 0)
			dst = wire.AppendBytes(dst, outs[i].Reply)
			continue
		}
		e := &wire.Error{Code: errAnswerCut}
		if outs[i].Err != nil {
			if whole := ToWire(outs[i].Err); len(whole.Message)+len(whole.Detail) <= room {
				e = whole
			}
		}
		dst = append(dst, 1)
		dst = binary.AppendUvarint(dst, uint64(e.Code))
		dst = wire.AppendString(dst, e.Message)
		dst = wire.AppendBytes(dst, e.Detail)
	}
	return dst
}

func parseOutcomes(b []byte, outs []Outcome) error {
	p := wire.NewParser(b)
	if n := p.Uvarint(); n != uint64(len(outs)) {
		return wire.ErrMalformed
	}
	for i := range outs {
		if p.Byte() == 0 {
			outs[i] = Outcome{Reply: p.Bytes(MaxRequestBytes)}
			continue
		}
		e := &wire.Error{Code: uint16(min(p.Uvarint(), 1<<16-1)), Message: p.String(MaxRequestBytes), Detail: p.Bytes(MaxRequestBytes)}
		outs[i] = Outcome{Err: FromWire(e)}
	}
	return p.End()
}

// AppendRead appends the request of Service.Read.
func AppendRead(dst []byte, g control.GroupID, level Level, gets []Get) []byte {
	dst = binary.AppendUvarint(dst, uint64(g))
	dst = append(dst, byte(level))
	dst = binary.AppendUvarint(dst, uint64(len(gets)))
	for i := range gets {
		dst = binary.AppendUvarint(dst, uint64(gets[i].Partition))
		dst = binary.AppendUvarint(dst, uint64(gets[i].Space))
		dst = wire.AppendBytes(dst, gets[i].Key)
		dst = appendGetMode(dst, &gets[i])
	}
	return dst
}

// ParseRead reads what AppendRead wrote.
func ParseRead(b []byte) (control.GroupID, Level, []Get, error) {
	p := wire.NewParser(b)
	g, level := control.GroupID(p.Uvarint()), Level(p.Byte())
	gets := make([]Get, parseCount(p, MaxSubmissions, 4))
	for i := range gets {
		gets[i] = Get{Partition: parsePartition(p), Space: space.ID(p.Uvarint()), Key: p.Bytes(space.MaxKeyBytes)}
		parseGetMode(p, &gets[i])
	}
	return g, level, gets, p.End()
}

// AppendFound appends the answer of Service.Read.
func AppendFound(dst []byte, found []Found) []byte {
	size := 0
	for i := range found {
		size += entryMargin + len(found[i].Entry.Key) + len(found[i].Entry.Value)
	}
	dst = binary.AppendUvarint(slices.Grow(dst, size), uint64(len(found)))
	for i := range found {
		dst = appendFoundCode(dst, &found[i])
		if found[i].Code == space.OK {
			dst = appendEntryBytes(dst, &found[i].Entry)
		}
	}
	return dst
}

// ParseFound reads the answers to the first of n gets.
func ParseFound(b []byte, n int) ([]Found, error) {
	p := wire.NewParser(b)
	found := make([]Found, parseCount(p, n, 1))
	if len(found) == 0 && n > 0 {
		p.Fail(wire.ErrMalformed)
	}
	for i := range found {
		parseFoundCode(p, &found[i])
		if found[i].Code == space.OK && p.Err() == nil {
			found[i].Entry = parseEntry(p)
		}
	}
	return found, p.End()
}

func appendMatch(dst []byte, g control.GroupID, level Level, q *Match) []byte {
	dst = binary.AppendUvarint(dst, uint64(g))
	dst = append(dst, byte(level))
	dst = binary.AppendUvarint(dst, uint64(q.Space))
	dst = wire.AppendBytes(dst, q.Template)
	dst = wire.AppendBytes(dst, q.Predicate)
	dst = binary.AppendUvarint(dst, uint64(len(q.Partitions)))
	for _, p := range q.Partitions {
		dst = binary.AppendUvarint(dst, uint64(p))
	}
	dst = binary.AppendUvarint(dst, q.From)
	dst = binary.AppendUvarint(dst, uint64(max(q.Limit, 0)))
	return appendSort(appendGroupMode(wire.AppendBool(dst, q.AllowScan), q), q.Sort)
}

func parseMatch(b []byte) (control.GroupID, Level, Match, error) {
	p := wire.NewParser(b)
	g, level := control.GroupID(p.Uvarint()), Level(p.Byte())
	q := Match{Space: space.ID(p.Uvarint()), Template: p.Bytes(space.MaxValueBytes), Predicate: p.Bytes(space.MaxValueBytes)}
	for range parseCount(p, control.MaxPartitions, 1) {
		q.Partitions = append(q.Partitions, parsePartition(p))
	}
	q.From = p.Uvarint()
	q.Limit = int(min(p.Uvarint(), MaxSubmissions))
	q.AllowScan = p.Bool()
	parseGroupMode(p, &q)
	q.Sort = parseSort(p)
	return g, level, q, p.End()
}

// AppendMatched appends the answer of Service.Match.
func AppendMatched(dst []byte, m *Matched) []byte {
	dst = append(dst, byte(m.Code))
	dst = binary.AppendUvarint(dst, uint64(m.Done))
	dst = binary.AppendUvarint(dst, m.Next)
	dst = binary.AppendUvarint(dst, uint64(len(m.Seqs)))
	for _, seq := range m.Seqs {
		dst = binary.AppendUvarint(dst, uint64(seq))
	}
	if dst = appendEntries(dst, m.Entries); m.index > 0 {
		dst = append(dst, byte(m.index))
	}
	return dst
}

func parseMatched(b []byte) (Matched, error) {
	p := wire.NewParser(b)
	m := Matched{Code: space.Code(p.Byte()), Done: int(min(p.Uvarint(), control.MaxPartitions)), Next: p.Uvarint()}
	for range parseCount(p, control.MaxPartitions, 1) {
		m.Seqs = append(m.Seqs, space.Seq(p.Uvarint()))
	}
	m.Entries = parseEntries(p)
	if p.Len() > 0 {
		m.index = int(p.Byte())
	}
	return m, p.End()
}

// AppendPosition appends a history and a seq.
func AppendPosition(dst []byte, at space.Position) []byte {
	return binary.AppendUvarint(appendHistory(dst, at.History), uint64(at.Seq))
}

// ParsePosition reads what AppendPosition wrote.
func ParsePosition(p *wire.Parser) space.Position {
	return space.Position{History: parseHistory(p), Seq: space.Seq(p.Uvarint())}
}

func appendEntries(dst []byte, es []space.Entry) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(es)))
	for i := range es {
		dst = appendEntryBytes(dst, &es[i])
	}
	return dst
}

func parseEntries(p *wire.Parser) []space.Entry {
	var es []space.Entry
	for range parseCount(p, MaxRequestBytes, 7) {
		es = append(es, parseEntry(p))
	}
	return es
}

// The flags of an encoded Invocation.
const (
	flagRepeat = 1 << iota
	flagPlaced
)

func invocationFlags(c *Invocation) (flags byte) {
	if c.Repeat {
		flags |= flagRepeat
	}
	if c.placed {
		flags |= flagPlaced
	}
	return flags
}

func appendInvocation(dst []byte, g control.GroupID, c *Invocation) []byte {
	dst = binary.AppendUvarint(dst, uint64(g))
	dst = binary.AppendUvarint(dst, uint64(c.Partition))
	dst = wire.AppendString(dst, c.Unit)
	dst = wire.AppendString(dst, c.Handler)
	dst = wire.AppendBytes(dst, c.Key)
	dst = wire.AppendBytes(dst, c.Body)
	dst = appendHistory(dst, c.History)
	dst = binary.AppendUvarint(dst, uint64(c.Session))
	dst = binary.AppendUvarint(dst, c.Sequence)
	dst = binary.AppendUvarint(dst, c.Acked)
	dst = binary.AppendVarint(dst, int64(c.Deadline))
	dst = append(dst, invocationFlags(c))
	traced := c.trace.IsValid()
	if c.ID != "" || len(c.Scatter) > 0 || traced {
		dst = wire.AppendString(dst, c.ID)
	}
	if len(c.Scatter) > 0 || traced {
		dst = wire.AppendBytes(dst, c.Scatter)
	}
	if traced {
		dst = tracing.Append(dst, c.trace)
	}
	return dst
}

func parseInvocation(b []byte) (control.GroupID, Invocation, error) {
	p := wire.NewParser(b)
	g := control.GroupID(p.Uvarint())
	c := Invocation{
		Partition: parsePartition(p), Unit: p.String(MaxNameBytes), Handler: p.String(MaxNameBytes),
		Key: p.Bytes(space.MaxKeyBytes), Body: p.Bytes(space.MaxValueBytes), History: parseHistory(p),
		Session: space.SessionID(p.Uvarint()), Sequence: p.Uvarint(), Acked: p.Uvarint(), Deadline: space.Time(p.Varint()),
	}
	flags := p.Byte()
	if c.Repeat, c.placed = flags&flagRepeat != 0, flags&flagPlaced != 0; flags != invocationFlags(&c) {
		p.Fail(wire.ErrMalformed)
	}
	if p.Len() > 1 { // an empty id is not sent
		c.ID = p.String(space.MaxValueBytes)
	}
	if p.Len() > 1 {
		c.Scatter = p.Bytes(MaxRequestBytes)
	}
	if p.Len() > 1 {
		c.trace = tracing.Parse(p.Bytes(tracing.MaxBytes))
	}
	return g, c, p.End()
}

func appendFollow(dst []byte, r *FollowRequest) []byte {
	dst = binary.AppendUvarint(dst, uint64(r.Space))
	dst = binary.AppendUvarint(dst, uint64(len(r.From)))
	for _, f := range r.From {
		dst = binary.AppendUvarint(dst, uint64(f.Partition))
		dst = AppendPosition(dst, f.After)
		dst = wire.AppendBool(dst, f.Now)
	}
	if len(r.SkipArchive) > 0 || r.View != nil {
		dst = binary.AppendUvarint(dst, uint64(len(r.SkipArchive)))
		for _, id := range r.SkipArchive {
			dst = binary.AppendUvarint(dst, uint64(id))
		}
	}
	if r.View != nil {
		dst = appendViewOptions(dst, r.View)
	}
	return dst
}

func parseFollow(b []byte) (FollowRequest, error) {
	p := wire.NewParser(b)
	r := FollowRequest{Space: space.ID(p.Uvarint())}
	for range parseCount(p, control.MaxPartitions, 20) {
		r.From = append(r.From, FollowFrom{Partition: parsePartition(p), After: ParsePosition(p), Now: p.Bool()})
	}
	if p.Len() > 0 {
		for range parseCount(p, space.MaxSpaces, 1) {
			r.SkipArchive = append(r.SkipArchive, space.ID(p.Uvarint()))
		}
	}
	if p.Len() > 0 {
		r.View = parseViewOptions(p)
	}
	return r, p.End()
}

// appendFollowItem leaves out the numbered fields of changes unless the client has asked for them, since early ones know none.
func appendFollowItem(dst []byte, it *FollowItem, numbered bool) []byte {
	dst = append(dst, byte(it.Kind))
	dst = binary.AppendUvarint(dst, uint64(it.Partition))
	dst = binary.AppendUvarint(dst, uint64(it.Space))
	dst = AppendPosition(dst, it.Position)
	dst = binary.AppendVarint(dst, it.Wall)
	dst = wire.AppendString(dst, it.Reason)
	dst = appendEntries(dst, it.Entries)
	dst = binary.AppendUvarint(dst, uint64(len(it.Changes)))
	for i := range it.Changes {
		c := it.Changes[i]
		if !numbered {
			c = c.Bare()
		}
		dst = wire.AppendBytes(dst, c.Append(nil))
	}
	return dst
}

func parseFollowItem(b []byte) (FollowItem, error) {
	p := wire.NewParser(b)
	it := FollowItem{
		Kind: FollowKind(p.Byte()), Partition: parsePartition(p), Space: space.ID(p.Uvarint()), Position: ParsePosition(p),
		Wall: p.Varint(), Reason: p.String(MaxNameBytes), Entries: parseEntries(p),
	}
	for range parseCount(p, MaxRequestBytes, 10) {
		c, rest, err := space.DecodeChange(p.Bytes(MaxRequestBytes))
		if p.Err() == nil && (err != nil || len(rest) != 0) {
			p.Fail(wire.ErrMalformed)
		}
		it.Changes = append(it.Changes, c)
	}
	return it, p.End()
}

func appendGroup(g control.GroupID) []byte { return binary.AppendUvarint(nil, uint64(g)) }

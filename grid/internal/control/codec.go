package control

import (
	"fmt"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
)

// MaxDetailBytes bounds the text of a reply; longer text is cut.
const MaxDetailBytes = 512

// PutMemberID appends a member's name.
func PutMemberID(e *codec.Encoder, m *MemberID) { e.String(string(*m)) }

// ReadMemberID reads what PutMemberID wrote.
func ReadMemberID(d *codec.Decoder) MemberID { return MemberID(d.String(MaxMemberIDBytes)) }

// PutMember appends a member with its addresses.
func PutMember(e *codec.Encoder, m *Member) {
	PutMemberID(e, &m.ID)
	e.Uint(m.Incarnation)
	e.Uint(m.Boot)
	e.String(m.Peer)
	e.String(m.RESP)
	e.String(m.HTTP)
	e.String(m.Zone)
	e.Bool(m.Voter)
	e.Byte(byte(m.State))
}

// ReadMember reads what PutMember wrote.
func ReadMember(d *codec.Decoder) Member {
	return Member{
		ID:          ReadMemberID(d),
		Incarnation: d.Uint(codec.NoLimit),
		Boot:        d.Uint(codec.NoLimit),
		Peer:        d.String(MaxAddressBytes),
		RESP:        d.String(MaxAddressBytes),
		HTTP:        d.String(MaxAddressBytes),
		Zone:        d.String(MaxZoneBytes),
		Voter:       d.Bool(),
		State:       MemberState(d.Byte()),
	}
}

func putReplica(e *codec.Encoder, r *Replica) {
	PutMemberID(e, &r.Member)
	e.Uint(r.Incarnation)
	e.Byte(byte(r.Role))
}

func readReplica(d *codec.Decoder) Replica {
	return Replica{Member: ReadMemberID(d), Incarnation: d.Uint(codec.NoLimit), Role: Role(d.Byte())}
}

func putSource(e *codec.Encoder, s *Source) {
	e.Uint(uint64(s.Partition))
	e.Byte(byte(s.Kind))
	PutMemberID(e, &s.Member)
	e.B = append(e.B, s.History[:]...)
	e.Uint(uint64(s.Seq))
	e.Uint(uint64(s.Epoch))
}

func source(d *codec.Decoder) Source {
	s := Source{
		Partition: space.PartitionID(d.Uint(MaxPartitions - 1)),
		Kind:      SourceKind(d.Byte()),
		Member:    ReadMemberID(d),
	}
	d.Fixed(s.History[:])
	s.Seq = space.Seq(d.Uint(codec.NoLimit))
	s.Epoch = space.Epoch(d.Uint(codec.NoLimit))
	return s
}

func putGroup(e *codec.Encoder, g *Group) {
	e.Uint(uint64(g.ID))
	e.Uint(g.Version)
	e.Byte(byte(g.Durability))
	e.Byte(byte(g.Stage))
	codec.PutList(e, g.Replicas, putReplica)
	PutMemberID(e, &g.Bootstrap.Member)
	e.Uint(g.Bootstrap.Incarnation)
	e.Uint(g.Bootstrap.Attempt)
	codec.PutList(e, g.Bootstrap.Sources, putSource)
}

func group(d *codec.Decoder) Group {
	return Group{
		ID:         readGroupID(d),
		Version:    d.Uint(codec.NoLimit),
		Durability: Durability(d.Byte()),
		Stage:      Stage(d.Byte()),
		Replicas:   codec.List(d, MaxReplicas, readReplica),
		Bootstrap: Bootstrap{
			Member:      ReadMemberID(d),
			Incarnation: d.Uint(codec.NoLimit),
			Attempt:     d.Uint(codec.NoLimit),
			Sources:     codec.List(d, MaxPartitions, source),
		},
	}
}

func spaceName(d *codec.Decoder) string { return d.String(space.MaxNameBytes) }

func spaceID(d *codec.Decoder) space.ID { return space.ID(d.Uint(uint64(^space.ID(0)))) }

// sqlTypeFollows marks the type of a field that has an SQL type too. It needs space.LevelConstraints.
const sqlTypeFollows = 0x80

// markFollows does so for the mark of a column, which comes last. It needs space.LevelColumns.
const markFollows = 0x40

func putField(e *codec.Encoder, f *space.Field) {
	e.String(f.Path)
	first := byte(f.Type)
	if f.Column != "" {
		first |= markFollows
	}
	if f.SQL == "" {
		e.Byte(first)
	} else {
		e.Byte(first | sqlTypeFollows)
		e.String(f.SQL)
	}
	if f.Type == predicate.Decimal {
		e.Byte(f.Precision)
		e.Byte(f.Scale)
	}
	if f.Column != "" {
		e.String(f.Column)
	}
}

func field(d *codec.Decoder) space.Field {
	f := space.Field{Path: d.String(space.MaxNameBytes), Type: predicate.Type(d.Byte())}
	marked := f.Type&markFollows != 0
	f.Type &^= markFollows
	if f.Type&sqlTypeFollows != 0 {
		f.Type, f.SQL = f.Type&^sqlTypeFollows, d.String(space.MaxWideBytes)
		if f.SQL == "" {
			f.Type |= sqlTypeFollows // an unknown type, which the alteration refuses
		}
	}
	if f.Type == predicate.Decimal {
		f.Precision, f.Scale = d.Byte(), d.Byte()
	}
	if marked {
		f.Column = d.String(space.MaxNameBytes)
		if f.Column == "" {
			f.Type |= markFollows // an unknown type too
		}
	}
	return f
}

func putIndex(e *codec.Encoder, x *space.Index) {
	e.String(x.Name)
	codec.PutList(e, x.Fields, func(e *codec.Encoder, f *string) { e.String(*f) })
	e.Bool(x.Ordered)
}

func index(d *codec.Decoder) space.Index {
	return space.Index{
		Name:    d.String(space.MaxNameBytes),
		Fields:  codec.List(d, space.MaxIndexFields, func(d *codec.Decoder) string { return d.String(space.MaxNameBytes) }),
		Ordered: d.Bool(),
	}
}

// maxDefinitionBytes bounds an encoded definition: all indexes with all fields
// and all declared fields under the longest names, numbered fields, and the rest.
const maxDefinitionBytes = space.MaxWideBytes + (space.MaxIndexes*(space.MaxIndexFields+1)+space.MaxWideFields+8)*(space.MaxNameBytes+16)

// PutDefinition appends the definition of a space.
func PutDefinition(e *codec.Encoder, def *space.Definition) {
	e.String(string(space.AppendDefinition(nil, def)))
}

// ReadDefinition reads what PutDefinition wrote.
func ReadDefinition(d *codec.Decoder) space.Definition {
	s := d.String(maxDefinitionBytes)
	if d.Err != nil {
		return space.Definition{}
	}
	def, err := space.DecodeDefinition([]byte(s))
	if err != nil {
		d.Fail(err)
	}
	return def
}

// PutSink appends a sink without its settings; see PutSinkSettings.
func PutSink(e *codec.Encoder, s *Sink) {
	e.Uint(uint64(s.ID))
	e.String(s.Name)
	e.Bool(s.Required)
}

// ReadSink reads what PutSink wrote.
func ReadSink(d *codec.Decoder) Sink {
	return Sink{Sink: space.Sink{
		ID:       space.SinkID(d.Uint(uint64(^space.SinkID(0)))),
		Name:     d.String(space.MaxNameBytes),
		Required: d.Bool(),
	}}
}

// Reply is the answer to a command.
type Reply struct {
	Code Code
	// Version is the state's version after the command, also after a refused
	// or repeated one: whoever waits until it has been applied sees the effect.
	Version uint64
	// Group is the version of the group that the command concerned, or 0.
	Group uint64
	// Attempt is the number of the bootstrap that the command began, or 0.
	Attempt uint64
	// Space is the space that the command concerned, or 0.
	Space space.ID
	// Sink is the sink that the command concerned, or 0.
	Sink   space.SinkID
	Detail string
}

// Err returns the refusal as an [*Error], or nil.
func (r Reply) Err() error {
	if r.Code == OK {
		return nil
	}
	return &Error{Code: r.Code, Detail: r.Detail}
}

const replyFormat = 1

// EncodeReply returns r in its binary form. A detail over [MaxDetailBytes] is cut.
func EncodeReply(r Reply) []byte {
	e := &codec.Encoder{}
	e.Byte(replyFormat)
	e.Byte(byte(r.Code))
	e.Uint(r.Version)
	e.Uint(r.Group)
	e.Uint(r.Attempt)
	e.Uint(uint64(r.Space))
	e.Uint(uint64(r.Sink))
	e.String(r.Detail[:min(len(r.Detail), MaxDetailBytes)])
	return e.B
}

// DecodeReply reads what EncodeReply wrote. It keeps no reference to b.
func DecodeReply(b []byte) (Reply, error) {
	d := &codec.Decoder{B: b}
	if f := d.Byte(); d.Err == nil && f != replyFormat {
		d.Fail(fmt.Errorf("format %d is unknown", f))
	}
	r := Reply{
		Code:    Code(d.Byte()),
		Version: d.Uint(codec.NoLimit),
		Group:   d.Uint(codec.NoLimit),
		Attempt: d.Uint(codec.NoLimit),
		Space:   space.ID(d.Uint(uint64(^space.ID(0)))),
		Sink:    space.SinkID(d.Uint(uint64(^space.SinkID(0)))),
		Detail:  d.String(MaxDetailBytes),
	}
	if err := d.Done(); err != nil {
		return Reply{}, &CorruptError{What: "reply", Err: err}
	}
	return r, nil
}

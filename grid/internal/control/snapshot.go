package control

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// A snapshot is
//
//	magic "sgctl" · format byte · length of the body, 4 bytes big endian · body · CRC-32C of all before, 4 bytes big endian
//
// so that it can be followed by something else in the same stream. At space.LevelFirst the
// format is 1. Above it is 2, which a program that knows no levels refuses, and the body ends
// with numbered fields.
const (
	snapshotMagic  = "sgctl"
	snapshotFirst  = 1
	snapshotFormat = 2
	snapshotHead   = len(snapshotMagic) + 1 + 4
)

// MaxSnapshotBytes bounds the body of a snapshot. The largest state, with every
// space and every index at its bound, has 80 MiB, and maxWideStateBytes more.
const MaxSnapshotBytes = 128 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Snapshot writes the newest state. It may run beside Apply.
func (c *Control) Snapshot(w io.Writer) error { return c.State().Snapshot(w) }

// Snapshot writes s in the form that [Control.Restore] reads.
func (s *State) Snapshot(w io.Writer) error {
	e := &codec.Encoder{}
	e.B = append(e.B, snapshotMagic...)
	if s.Level > space.LevelFirst {
		e.Byte(snapshotFormat)
	} else {
		e.Byte(snapshotFirst)
	}
	e.B = append(e.B, 0, 0, 0, 0)
	PutState(e, s)
	binary.BigEndian.PutUint32(e.B[snapshotHead-4:], uint32(len(e.B)-snapshotHead))
	e.B = binary.BigEndian.AppendUint32(e.B, crc32.Checksum(e.B, castagnoli))
	if _, err := w.Write(e.B); err != nil {
		return fmt.Errorf("cluster: write snapshot of the control state: %w", err)
	}
	return nil
}

// Restore replaces the state by a snapshot's. On an error, which is an
// [*CorruptError] unless r itself failed, the state is as before. It reads no
// further than the snapshot's end.
func (c *Control) Restore(r io.Reader) error {
	s, err := ReadState(r)
	if err != nil {
		return err
	}
	if err := s.checkConditions(); err != nil {
		return &CorruptError{What: "snapshot of the control state", Err: err}
	}
	c.state.Store(s)
	return nil
}

// ReadState returns the state in a snapshot that a member has sent, and fails as [Control.Restore] does. It does not parse the
// conditions of constraints: the member has, and most clients never use them.
func ReadState(r io.Reader) (*State, error) {
	format, body, err := readSnapshot(r)
	if err != nil {
		return nil, err
	}
	s, err := decodeState(format, body)
	if err != nil {
		return nil, &CorruptError{What: "snapshot of the control state", Err: err}
	}
	if s.Level > space.NewestLevel {
		return nil, tooNew(s.Level)
	}
	return s, nil
}

func readSnapshot(r io.Reader) (format byte, body []byte, err error) {
	damaged := func(err error) error {
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			err = codec.ErrTruncated
		}
		return &CorruptError{What: "snapshot of the control state", Err: err}
	}
	var head [snapshotHead]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, damaged(err)
	}
	if string(head[:len(snapshotMagic)]) != snapshotMagic {
		return 0, nil, damaged(errors.New("it does not begin like one"))
	}
	if format = head[len(snapshotMagic)]; format < snapshotFirst || format > snapshotFormat {
		return 0, nil, damaged(fmt.Errorf("format %d is unknown", format))
	}
	n := int64(binary.BigEndian.Uint32(head[snapshotHead-4:]))
	if n > MaxSnapshotBytes {
		return 0, nil, damaged(fmt.Errorf("%d bytes are over the limit of %d", n, MaxSnapshotBytes))
	}
	// The buffer grows with what is really there.
	var read bytes.Buffer
	if _, err := io.CopyN(&read, r, n+4); err != nil {
		return 0, nil, damaged(err)
	}
	b := read.Bytes()
	sum := crc32.Update(crc32.Checksum(head[:], castagnoli), castagnoli, b[:n])
	if sum != binary.BigEndian.Uint32(b[n:]) {
		return 0, nil, damaged(errors.New("the checksum differs"))
	}
	return format, b[:n], nil
}

// AtLevel returns the state as a program sees it that knows levels up to one.
func AtLevel(s *State, level space.Level) *State {
	if s.Level <= level {
		return s
	}
	seen := *s
	seen.Level = level
	if level < private.Space.LevelWide() {
		seen.narrow()
	}
	if level < space.LevelIndexChecks {
		seen.scale.memoryOnly = false
	}
	if level < space.LevelGroups {
		seen.scale.fewest, seen.scale.planned = false, 0
	}
	if level < space.LevelOnePhase {
		seen.scale.preferOne, seen.exclusions = false, nil
	}
	if level < space.LevelOrigins {
		seen.hosting = hostTable{}
	}
	if level < space.LevelAtomic {
		seen.diverged = nil
	}
	if level < space.LevelManaged {
		seen.foldGroups()
	}
	if level < space.LevelFields {
		seen.Spaces = slices.Clone(s.Spaces)
		for i := range seen.Spaces {
			seen.Spaces[i] = seen.Spaces[i].Bare()
		}
	}
	return &seen
}

// PutState appends the body of a snapshot. Equal states give equal bytes.
func PutState(e *codec.Encoder, s *State) {
	e.B = append(e.B, s.Cluster[:]...)
	e.Uint(s.Version)
	e.Uint(s.TableVersion)
	e.Uint(uint64(s.Copies))
	codec.PutList(e, s.Members, PutMember)
	codec.PutList(e, s.Spaces, PutDefinition)
	e.Uint(uint64(s.LastSpace))
	codec.PutList(e, s.Sinks, PutSink)
	e.Uint(uint64(s.LastSink))
	codec.PutList(e, s.Groups, putGroup)
	putTable(e, s.Table)
	PutSinkSettings(e, s.Sinks)
	s.encodeMended(e)
	if s.Level > space.LevelFirst {
		e.Field(fieldLevel, func(e *codec.Encoder) { e.Uint(uint64(s.Level)) })
	}
	if s.access != "" {
		e.Field(fieldAccess, func(e *codec.Encoder) { e.B = append(e.B, s.access...) })
	}
	if s.Level >= space.LevelManaged {
		e.Field(fieldScale, s.scale.encode)
	}
	if len(s.diverged) > 0 {
		e.Field(fieldDiverged, s.encodeDiverged)
	}
	if s.hosting.lastTerm > 0 {
		e.Field(fieldHosts, s.hosting.encode)
	}
	if len(s.Readers) > 0 {
		e.Field(fieldReaders, func(e *codec.Encoder) { PutReaders(e, s.Readers) })
	}
	if s.keyEvents != "" {
		e.Field(fieldKeyEvents, func(e *codec.Encoder) { e.B = append(e.B, s.keyEvents...) })
	}
	if s.target.Members > 0 {
		e.Field(fieldTarget, s.target.encode)
	}
	if s.backups != "" {
		e.Field(fieldBackups, func(e *codec.Encoder) { e.B = append(e.B, s.backups...) })
	}
	if s.scale.preferOne {
		e.Field(fieldPreferOne, func(e *codec.Encoder) { e.Bool(true) })
	}
	if len(s.exclusions) > 0 {
		e.Field(fieldExclusions, func(e *codec.Encoder) { codec.PutList(e, s.exclusions, putExclusion) })
	}
	if s.scale.fewest {
		e.Field(fieldFewest, func(e *codec.Encoder) { e.Uint(uint64(s.scale.planned)) })
	}
	if s.scale.memoryOnly {
		e.Field(fieldMemoryOnly, func(e *codec.Encoder) { e.Bool(true) })
	}
}

// Numbers of the fields behind all others: never reused.
const fieldLevel = 1

// decodeNumbered reads the numbered fields. What it does not know is of a later program, for
// clients of its own time: members go along with no level that they do not know.
func (s *State) decodeNumbered(d *codec.Decoder) {
	for d.More() {
		switch number, value := d.Field(); number {
		case fieldScale:
			s.scale = readScale(value)
			d.Err = value.Err
		case fieldPreferOne:
			s.scale.preferOne = value.Bool()
			d.Err = value.Err
		case fieldFewest:
			s.scale.fewest, s.scale.planned = true, int(value.Uint(GroupLimit))
			d.Err = value.Err
		case fieldMemoryOnly:
			s.scale.memoryOnly = value.Bool()
			d.Err = value.Err
		case fieldExclusions:
			s.exclusions = codec.List(value, MaxMembers, readExclusion)
			d.Err = value.Err
		case fieldTarget:
			s.target = readTarget(value)
			d.Err = value.Err
		case fieldLevel:
			s.Level = codec.Level(value)
			d.Err = value.Err
		case fieldDiverged:
			s.diverged = codec.List(value, MaxPartitions, readPartition)
			d.Err = value.Err
		case fieldHosts:
			s.hosting = readHostTable(value)
			d.Err = value.Err
		case fieldReaders:
			s.Readers = ReadReaders(value)
			d.Err = value.Err
		case fieldAccess:
			s.access = string(value.B)
		case fieldBackups:
			s.backups = string(value.B)
		case fieldKeyEvents:
			s.keyEvents = string(value.B)
		}
	}
}

// encodeMended writes which replicas were mended.
func (s *State) encodeMended(e *codec.Encoder) {
	for i := range s.Groups {
		codec.PutList(e, s.Groups[i].Mended, func(e *codec.Encoder, m *Mended) {
			PutMemberID(e, &m.Member)
			e.Uint(m.Times)
		})
	}
}

func (s *State) decodeMended(d *codec.Decoder) {
	for i := range s.Groups {
		s.Groups[i].Mended = codec.List(d, MaxMembers, func(d *codec.Decoder) Mended {
			return Mended{Member: ReadMemberID(d), Times: d.Uint(codec.NoLimit)}
		})
	}
}

func decodeState(format byte, b []byte) (*State, error) {
	d := &codec.Decoder{B: b}
	s := &State{}
	d.Fixed(s.Cluster[:])
	s.Version = d.Uint(codec.NoLimit)
	s.TableVersion = d.Uint(codec.NoLimit)
	s.Copies = int(d.Uint(MaxCopies))
	s.Members = codec.List(d, MaxMembers, ReadMember)
	s.setSpaces(codec.List(d, space.MaxSpaces, ReadDefinition))
	s.LastSpace = space.ID(d.Uint(uint64(^space.ID(0))))
	s.Sinks = codec.List(d, space.MaxSinks, ReadSink)
	s.LastSink = space.SinkID(d.Uint(uint64(^space.SinkID(0))))
	s.Groups = codec.List(d, GroupLimit, group)
	s.Table = table(d)
	ReadSinkSettings(d, s.Sinks)
	s.decodeMended(d)
	if format > snapshotFirst {
		s.decodeNumbered(d)
	}
	if err := d.Done(); err != nil {
		return nil, err
	}
	if err := s.checkStructure(); err != nil {
		return nil, err
	}
	return s, nil
}

// putTable writes the owners of all partitions as runs: how many in a row
// belong to which group.
func putTable(e *codec.Encoder, table []GroupID) {
	e.Uint(uint64(len(table)))
	for i := 0; i < len(table); {
		run := 1
		for i+run < len(table) && table[i+run] == table[i] {
			run++
		}
		e.Uint(uint64(run))
		e.Uint(uint64(table[i]))
		i += run
	}
}

func table(d *codec.Decoder) []GroupID {
	n := int(d.Uint(MaxPartitions))
	var out []GroupID
	for len(out) < n && d.Err == nil {
		run := int(d.Uint(uint64(n - len(out))))
		g := readGroupID(d)
		if run == 0 {
			d.Fail(errors.New("an empty run of partitions"))
		}
		if d.Err != nil {
			return nil
		}
		for range run {
			out = append(out, g)
		}
	}
	return out
}

// checkConditions returns the error for a condition of a constraint that is not valid, or nil.
func (s *State) checkConditions() error {
	for i := range s.Spaces {
		if err := private.Space.ValidateConditions(&s.Spaces[i]); err != nil {
			return err
		}
	}
	return nil
}

// checkStructure says which other invariant of State does not hold, or nil.
func (s *State) checkStructure() error {
	if !s.Formed() {
		if s.Version != 0 || len(s.Members)+len(s.Spaces)+len(s.Groups)+len(s.Table) > 0 {
			return errors.New("a cluster without identity has a state")
		}
		return nil
	}
	if len(s.Table) == 0 || len(s.Groups) == 0 || s.Copies == 0 || s.TableVersion > s.Version {
		return errors.New("a formed cluster has partitions, groups and copies")
	}
	for i := range s.Members {
		if err := s.Members[i].check(); err != nil {
			return err
		}
		if i > 0 && s.Members[i-1].ID >= s.Members[i].ID {
			return errors.New("members are not in order")
		}
	}
	for i := range s.Spaces {
		if err := private.Space.ValidateSettings(&s.Spaces[i]); err != nil {
			return err
		}
		if id := s.Spaces[i].ID; id == 0 || id > s.LastSpace || i > 0 && s.Spaces[i-1].ID >= id {
			return errors.New("spaces are not in order")
		}
	}
	if len(s.named) != len(s.Spaces) {
		return errors.New("two spaces have one name")
	}
	for i := range s.Sinks {
		if id := s.Sinks[i].ID; id == 0 || id > s.LastSink || i > 0 && s.Sinks[i-1].ID >= id {
			return errors.New("sinks are not in order")
		}
	}
	for i := range s.Groups {
		g := &s.Groups[i]
		if !slices.IsSortedFunc(g.Mended, func(a, b Mended) int { return strings.Compare(string(a.Member), string(b.Member)) }) {
			return fmt.Errorf("mended replicas of group %d are not in order", i+1)
		}
		if g.ID != GroupID(i+1) || g.Stage < Unborn || g.Stage > Serving ||
			(g.Durability != Disk && g.Durability != Memory) || s.checkReplicas(g, g.Replicas) != nil {
			return fmt.Errorf("group %d is not in order", i+1)
		}
	}
	for p, g := range s.Table {
		if _, ok := s.Group(g); !ok {
			return fmt.Errorf("partition %d belongs to group %d, which does not exist", p, g)
		}
	}
	return errors.Join(s.checkScale(), s.checkDiverged(), s.hosting.check())
}

package store

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/folder"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// Survey is what Verify has found in a store.
type Survey struct {
	Tables int            // files that hold rows
	Parts  []SurveyedPart // ascending
	// Account is the record called MetaCluster, nil if there is none.
	Account []byte
	Owner   Owner
	// Misplaced counts the entries whose keys belong to another partition. Only Restore accepts any.
	Misplaced uint64
}

// SurveyedPart is one partition of a store.
type SurveyedPart struct {
	Partition space.PartitionID
	Mark      Mark
	Spaces    []Space // ascending by id, with the entries that were counted
	Refused   uint64  // changes that were refused for good
}

// Verify reads all of a store that nobody has open and leaves it as it is: every
// checksum, also of what no reader would come by, and the form of every record. It
// returns what is there, or an error that names what is not as it was written and matches
// ErrDamaged, or one that matches ErrNewerFormat. partitions reads out of the record
// MetaCluster how many the grid has.
func Verify(ctx context.Context, dir string, partitions func(account []byte) (int, error)) (*Survey, error) {
	return verify(ctx, dir, partitions, false)
}

// verify is Verify, which with countMisplaced counts entries in the wrong partition instead of
// failing at the first.
func verify(ctx context.Context, dir string, partitions func([]byte) (int, error), countMisplaced bool) (*Survey, error) {
	s, err := Open(Config{Dir: dir, ReadOnly: true, OnFatal: func(error) {}}) // what fails is returned
	if err != nil && !errors.Is(err, ErrDamaged) {
		return nil, err
	}
	tables, damage := folder.CheckTables(ctx, nil, dir)
	if err != nil {
		return nil, errors.Join(err, damage)
	}
	v := verifier{survey: Survey{Tables: tables}, partitions: s.partitions, countMisplaced: countMisplaced, roots: map[string]*verifiedRoot{}}
	if err = damage; err == nil {
		err = v.read(ctx, s, partitions)
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, ErrNewerFormat) {
		err = fmt.Errorf("%w: %s: %w", ErrDamaged, dir, err)
	}
	if err = errors.Join(err, s.Close()); err != nil {
		return nil, err
	}
	return &v.survey, nil
}

// verifier reads a store from one end to the other.
type verifier struct {
	survey         Survey
	partitions     int // of the grid; 0: nothing says so
	countMisplaced bool
	roots          map[string]*verifiedRoot // by the prefix of their elements' keys
}

func (v *verifier) read(ctx context.Context, s *Store, partitions func([]byte) (int, error)) error {
	account, err := s.Meta(MetaCluster)
	if err == nil {
		v.survey.Account = account
		v.partitions, err = partitions(account)
	}
	if err != nil && !errors.Is(err, ErrNoMeta) {
		return err
	}
	if v.survey.Owner, err = s.Owner(); err != nil {
		return err
	}
	n, err := s.Snapshot()
	if err != nil {
		return err
	}
	err = n.Marks(func(p space.PartitionID, m Mark) (err error) {
		if v.partitions > 0 && int(p) >= v.partitions {
			return &CorruptError{Record: fmt.Sprintf("mark of partition %d", p), Reason: fmt.Sprintf("the grid has %d partitions", v.partitions)}
		}
		part := SurveyedPart{Partition: p, Mark: m}
		if part.Spaces, err = n.Spaces(p, m.Generation); err != nil {
			return err
		}
		for i := range part.Spaces {
			part.Spaces[i].Entries = 0
		}
		v.survey.Parts = append(v.survey.Parts, part)
		return nil
	})
	if err == nil {
		// All records, whoever they belong to: what no mark names has a form too.
		err = cmp.Or(scanRange(ctx, n.at, []byte{0}, []byte{0xff}, v.record), v.checkRoots())
	}
	return errors.Join(err, n.Close())
}

// part returns a partition that has a mark, nil if it has none.
func (v *verifier) part(p space.PartitionID) *SurveyedPart {
	i, ok := slices.BinarySearchFunc(v.survey.Parts, p, func(s SurveyedPart, p space.PartitionID) int { return cmp.Compare(s.Partition, p) })
	if !ok {
		return nil
	}
	return &v.survey.Parts[i]
}

// record checks one record and counts it.
func (v *verifier) record(key, value []byte) error {
	switch key[0] {
	case kindData:
		return v.row(key, value)
	case kindElement:
		return v.element(key, value)
	case kindDead:
		if len(key) != deadKeyBytes {
			break
		}
		if _, err := openDead(key, value); err != nil {
			return err
		}
		p := v.part(space.PartitionID(binary.BigEndian.Uint16(key[1:])))
		if p != nil && binary.BigEndian.Uint64(key[3:]) > 0 {
			p.Refused++
		}
		return nil
	case kindJournal:
		_, err := openJournaled(key, value)
		return err
	case kindMeta, kindSpace, kindMark, kindUnfinished:
		if _, ok := unseal(value, key); !ok {
			return &CorruptError{Record: fmt.Sprintf("record %q", key), Reason: "checksum"}
		}
		return nil
	}
	// The block that it lies in has a checksum, so that somebody wrote it.
	return fmt.Errorf("%w: key %x names nothing that this program knows", ErrNewerFormat, key)
}

// row checks an entry and counts it, if it is of the generation that counts.
func (v *verifier) row(k, value []byte) error {
	p, generation, id, key, ok := splitRowKey(k)
	r, good := decodeRow(value)
	bad := func(reason string) error {
		return &CorruptError{Record: fmt.Sprintf("entry %q of space %d, partition %d", key, id, p), Reason: reason}
	}
	switch {
	case ok && newerRow(value):
		return newer(fmt.Sprintf("entry %q of space %d, partition %d", key, id, p), value)
	case !ok || !good:
		return bad("fields")
	}
	if r.Kind == space.KindFields {
		if err := msgp.Check(r.Value); err != nil {
			return bad(err.Error())
		}
	}
	part := v.part(p)
	if part == nil || part.Mark.History.IsZero() || part.Mark.Generation != generation {
		return nil // of a replacement that never ended
	}
	at := slices.IndexFunc(part.Spaces, func(s Space) bool { return s.Definition.ID == id })
	if at < 0 {
		return bad("the space is not defined")
	}
	if home := part.Spaces[at].Definition.PartitionOf(key, v.partitions); v.partitions > 0 && home != p {
		if !v.countMisplaced {
			return bad(fmt.Sprintf("its key belongs to partition %d (a misplaced entry, which does not prevent a restore)", home))
		}
		v.survey.Misplaced++
	}
	if r.Version == 0 || r.Version > part.Mark.Seq {
		return bad(fmt.Sprintf("version %d, and the partition has come to %d", r.Version, part.Mark.Seq))
	}
	part.Spaces[at].Entries++
	return v.root(k, &r)
}

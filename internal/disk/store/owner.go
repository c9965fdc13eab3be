package store

import (
	"errors"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Owner is whose a store is, as its records tell.
type Owner int

const (
	// Nobody has written anything into the store yet.
	Nobody Owner = iota
	// Member: the store has MetaCluster, without which a grid cannot start from it.
	Member
	// Writer: the store was fed by a sink, and knows the sink alone.
	Writer
	// Unknown: there are partitions, and no record says what they belong to.
	Unknown
)

var (
	// ErrOfWriter is why no member starts from a writer's store. It knows neither the
	// sinks nor the members of the grid, nor what a filter kept from it.
	ErrOfWriter = errors.New("store: it belongs to a spacegrid writer, and no member can start from it " +
		"(go on with it by spacegrid writer; for the member restore a copy of a member's store, see spacegrid store --help, or name an empty data directory)")
	// ErrNoAccount is why no member starts from partitions alone: the entries of spaces
	// that the grid does not know are dropped, and their numbers given away again.
	ErrNoAccount = errors.New("store: it has entries, and no record of the spaces of their grid, so that no member can start from it " +
		"(restore a copy of a member's store, see spacegrid store --help, or name an empty data directory)")
)

// Startable returns why no member may start from a store of this owner, nil if one may.
func (o Owner) Startable() error {
	switch o {
	case Writer:
		return ErrOfWriter
	case Unknown:
		return ErrNoAccount
	case Nobody, Member:
	}
	return nil
}

// Owner returns whose the store is. One that has been both a member's and a writer's is
// the member's: what the grid needs to start is there.
func (s *Store) Owner() (Owner, error) {
	for _, of := range []struct {
		record string
		owner  Owner
	}{{MetaCluster, Member}, {MetaFeed, Writer}} {
		if _, err := s.Meta(of.record); err == nil {
			return of.owner, nil
		} else if !errors.Is(err, ErrNoMeta) {
			return Nobody, err
		}
	}
	n, err := s.Snapshot()
	if err != nil {
		return Nobody, err
	}
	owner := Nobody
	err = n.Marks(func(_ space.PartitionID, m Mark) error {
		if !m.History.IsZero() {
			owner = Unknown
		}
		return nil
	})
	return owner, errors.Join(err, n.Close())
}

// OwnerOf returns whose the store in a folder is, and changes nothing there. Where there
// is no store, or a damaged one, it is nobody's; Open says more.
func OwnerOf(c Config) (Owner, error) {
	c.ReadOnly, c.OnFatal = true, func(error) {} // what fails is returned
	s, err := Open(c)
	if errors.Is(err, ErrNotStore) || errors.Is(err, ErrDamaged) {
		return Nobody, nil
	}
	if err != nil {
		return Nobody, err
	}
	owner, err := s.Owner()
	return owner, errors.Join(err, s.Close())
}

package transfer

import (
	"encoding/json"
	"errors"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

// storedCopy is an open store.
type storedCopy struct {
	*store.Snapshot
	dir    string
	store  *store.Store
	of     string // the cluster, if it was a member's
	grid   int    // partitions of the grid, 0 if nobody has said
	owner  store.Owner
	moment string // the backup of a cluster that it was restored from
}

func openCopy(dir string) (*storedCopy, error) {
	s, err := store.Open(store.Config{Dir: dir, ReadOnly: true, OnFatal: func(error) {}}) // what fails is returned
	if err != nil {
		return nil, err
	}
	c := storedCopy{dir: dir, store: s}
	if err = c.identify(); err == nil {
		c.Snapshot, err = s.Snapshot()
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return &c, nil
}

// identify finds out what grid the store is of.
func (c *storedCopy) identify() (err error) {
	if c.owner, err = c.store.Owner(); err != nil {
		return err
	}
	switch c.owner {
	case store.Member:
		b, err := c.store.Meta(store.MetaCluster)
		if err != nil {
			return err
		}
		g, err := grid.DecodeAccount(b)
		c.of, c.grid, c.moment = "cluster "+g.Cluster.String(), g.Count, g.Moment
		return err
	case store.Writer:
		b, err := c.store.Meta(store.MetaFeed)
		if err != nil {
			return err
		}
		var f struct {
			Partitions int `json:"partitions"`
		}
		err = json.Unmarshal(b, &f)
		c.grid = f.Partitions
		return err
	case store.Nobody, store.Unknown:
		c.grid = c.store.Partitions()
	}
	return nil
}

// CopyError says which of several stores an error is of.
type CopyError struct {
	Dir string
	error
}

func (e *CopyError) Unwrap() error { return e.error }

// blame names the copy in an error that says it is damaged.
func (c *storedCopy) blame(err error) error {
	if errors.Is(err, store.ErrDamaged) {
		return &CopyError{c.dir, err}
	}
	return err
}

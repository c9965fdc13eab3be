package postgres

import (
	"maps"

	"github.com/spacegrid/spacegrid/grid/space"
)

// placesCache keeps the places from one ordered batch to the next, because the table space has a row for each space in each
// partition. Whoever changes those rows also moves a watermark, begins a resync or settles a letter. So they are current while
// the marks are as the last batch has left them.
type placesCache struct {
	catalog *catalog
	marks   map[space.PartitionID]*mark
	known   places
}

// loadPlaces sets o.known, once the marks are locked.
func (o *orderedSession) loadPlaces(partitions []int16) (err error) {
	c := o.w.places.Swap(nil)
	if c != nil && c.catalog == o.catalog && maps.EqualFunc(c.marks, o.marks, func(a, b *mark) bool { return *a == *b }) {
		o.known = c.known
		return nil
	}
	o.known, err = o.places(partitions)
	return err
}

// moveAll is move for the end of a batch. It prepares the cache for the next one, unless a savepoint may have undone a
// change of the places.
func (o *orderedSession) moveAll(due []dueSection) error {
	if err := o.move(due); err != nil || o.placesChanged {
		return err
	}
	marks := maps.Clone(o.marks)
	for _, x := range due {
		moved := *marks[x.Partition]
		moved.epoch, moved.seq, moved.clock = x.Epoch, x.Through, x.Clock
		marks[x.Partition] = &moved
	}
	o.nextPlaces = &placesCache{o.catalog, marks, o.known}
	return nil
}

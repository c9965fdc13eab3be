package postgres

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
)

// A rejection follows references. The database cannot see to that, because another writer's row may have the value that a
// rejected transaction has given to an entry. So the record of that entry keeps the digests of the values to which foreign
// keys can refer, and a write that sets a reference to one of them is rejected too.

// reference is a foreign key between two mapped tables. It has the positions of its columns in each.
type reference struct {
	parent                *layout
	referenced, referring []int
}

// valueDigest stands for the values in the referenced columns of one table.
type valueDigest [16]byte

// readReferences completes the traits of the tables of a sink that can reject.
func (c *catalog) readReferences(ctx context.Context, tx pgx.Tx) error {
	mapped := map[uint32]*layout{}
	for _, l := range c.layouts() {
		mapped[l.oid] = l
	}
	keys, err := pgtable.ForeignKeysFrom(ctx, tx, c.oids()...)
	for _, k := range keys {
		parent, child := mapped[k.Parent], mapped[k.Table]
		if parent == nil || parent.existing == nil || child.existing == nil {
			continue
		}
		r := reference{parent: parent}
		for i := range k.ParentColumns {
			r.referenced, r.referring = append(r.referenced, parent.columnNamed(k.ParentColumns[i])), append(r.referring, child.columnNamed(k.Columns[i]))
		}
		if !slices.Contains(r.referenced, -1) && !slices.Contains(r.referring, -1) {
			child.traits.outgoing, parent.traits.incoming = append(child.traits.outgoing, r), append(parent.traits.incoming, r)
		}
	}
	return err
}

// rejectedValues has the queue of the rejection for each value that only a rejected write has given to an entry. It is pure.
type rejectedValues map[valueDigest]string

func (known sharedRows) rejectedValues() rejectedValues {
	values := rejectedValues{}
	for _, r := range known {
		for _, digest := range r.offered {
			values[digest] = r.queue
		}
	}
	return values
}

// judge rejects a transaction that sets a reference to one of the values, unless it gives that to a row itself.
func (values rejectedValues) judge(t *transaction) {
	if len(values) == 0 {
		return
	}
	own := t.offers()
	for i := range t.all {
		s := &t.all[i]
		if !s.ofExistingTable() {
			continue
		}
		for _, r := range s.layout.traits.outgoing {
			digest, set := s.newValue(&r, r.referring)
			if queue, rejected := values[digest]; set && rejected && !slices.Contains(own, digest) {
				t.queue = cmp.Or(t.queue, queue)
				t.conflict = cmp.Or[error](t.conflict, &fault{"", fmt.Sprintf(
					"row %.64q of table %s: it refers to a row of table %s whose transaction was rejected", s.change.Key, s.layout.table, r.parent.table)})
				return
			}
		}
	}
}

// conclude takes in the verdict on a transaction.
func (values rejectedValues) conclude(t *transaction) {
	if t.conflict == nil && len(values) == 0 {
		return
	}
	for _, digest := range t.offers() {
		if t.conflict == nil {
			delete(values, digest)
		} else {
			values[digest] = t.queue
		}
	}
}

func (t *transaction) offers() (digests []valueDigest) {
	for i := range t.all {
		digests = t.all[i].appendOffers(digests)
	}
	return digests
}

// appendOffers appends the new values of a step to which foreign keys can refer.
func (s *step) appendOffers(digests []valueDigest) []valueDigest {
	if !s.ofExistingTable() {
		return digests
	}
	for _, r := range s.layout.traits.incoming {
		if digest, set := s.newValue(&r, r.referenced); set && !slices.Contains(digests, digest) {
			digests = append(digests, digest)
		}
	}
	return digests
}

// newValue returns what a step leaves in the columns of one side of a foreign key, unless they had that, or one is null.
func (s *step) newValue(r *reference, columns []int) (digest valueDigest, set bool) {
	if s.kind != stepCreate && s.kind != stepUpdate {
		return digest, false
	}
	if digest, set = s.digestOf(s.change.Value, r, columns); set && s.kind == stepUpdate {
		before, _ := s.digestOf(s.before, r, columns)
		set = before != digest
	}
	return digest, set
}

func (s *step) digestOf(fields []byte, r *reference, columns []int) (valueDigest, bool) {
	l := s.layout
	keyRow, err := l.existing.codec.KeyRow(s.change.Key)
	if err != nil {
		return valueDigest{}, false
	}
	named := []byte(r.parent.existing.mapping.Space)
	for i, column := range columns {
		text, _, why := l.columnText(&l.columns[column], &row{entry: space.Entry{Kind: space.KindFields, Value: fields}}, keyRow)
		if text == nil || why != nil {
			return valueDigest{}, false
		}
		named = fmt.Appendf(named, "\x00%s\x00%s", r.parent.columns[r.referenced[i]].name, text)
	}
	sum := sha256.Sum256(named)
	return valueDigest(sum[:]), true
}

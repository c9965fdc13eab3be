package postgres

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
)

// stagePage is how many staged entries are in memory at a time.
const stagePage = 4096

// pass is one writing of what a resync has put aside.
type pass struct {
	// patient leaves what other rows are in the way of for a later pass. What exactly that
	// is, it finds out as far as halvings allow, for each space of a page.
	patient  bool
	halvings int

	waiting int // what was left
	dead    []datapump.DeadLetter
	cleared bool // no rows are left that are not put aside
}

// leaves reports whether what was refused is left for a later pass.
func (x *pass) leaves(err error) bool {
	return x.patient && (ofOtherRows(err) || errors.Is(err, errWouldCascade))
}

// replace writes the definitions and the entries, and makes letters of those that the
// database refuses.
func (r *resync) replace(s *session, x *pass) error {
	p := r.to.Partition
	inUse, err := s.tablesInUse(p)
	if err != nil {
		return err
	}
	if _, err := s.tx.Exec(s.ctx, s.sql.spacesDrop, int16(p)); err != nil {
		return err
	}
	known, shared, mapped := places{}, []int32{}, map[*layout]space.ID{}
	for _, id := range slices.Sorted(maps.Keys(r.defs)) {
		def := r.defs[id]
		l := s.layout(def.Name)
		known[place{p, id}] = l
		if l.shared {
			shared = append(shared, int32(id))
		} else {
			mapped[l] = id
		}
		if err := s.putSpace(p, &def, l); err != nil {
			return err
		}
	}
	if !r.cleared {
		if err := r.clear(s, x, shared, mapped); err != nil {
			return err
		}
		if err := s.clearFormer(p, inUse); err != nil {
			return err
		}
	}
	return r.write(s, x, known)
}

// OthersWriting reports whether a resync of another partition is under way that has not had a pass yet. A pass that leaves
// entries waiting also leaves an empty digest.
func (r *resync) OthersWriting(ctx context.Context) (writing bool, err error) {
	err = r.w.transact(ctx, func(s *session) error {
		query := fmt.Sprintf(`SELECT EXISTS (SELECT FROM %[1]s.watermark w LEFT JOIN %[1]s.content c USING (sink, partition)
			WHERE w.sink = %[2]s AND w.partition <> $1 AND w.build_history <> '' AND c.digest IS DISTINCT FROM '')`, s.sql.schema, s.sql.sink)
		return s.tx.QueryRow(ctx, query, int16(r.to.Partition)).Scan(&writing)
	})
	return writing, err
}

// clear removes the rows of the partition that are not put aside.
func (r *resync) clear(s *session, x *pass, shared []int32, mapped map[*layout]space.ID) error {
	p := r.to.Partition
	// The server does not know yet what the table stage has. It would look through all
	// of it for every row of a table.
	if _, err := s.tx.Exec(s.ctx, "SET LOCAL enable_nestloop = off"); err != nil {
		return err
	}
	if _, err := s.tx.Exec(s.ctx, s.sql.absentShared, int16(p), r.build, shared); err != nil {
		return err
	}
	x.cleared = true
	for _, l := range s.mapped {
		if l.keeps {
			continue
		}
		err := s.within(func() error {
			if l.existing != nil {
				return r.clearExisting(s, l, mapped[l])
			}
			// No space has the number 0: the table of one that is gone loses all rows.
			_, err := s.tx.Exec(s.ctx, l.absent(&s.sql), int16(p), r.build, int32(mapped[l]))
			if err != nil || l.foreignRows != foreignDelete {
				return err
			}
			return r.deleteForeign(s, l, mapped[l])
		})
		if x.leaves(err) {
			x.waiting, x.cleared = x.waiting+1, false
			continue
		}
		if err != nil {
			return err
		}
	}
	_, err := s.tx.Exec(s.ctx, "SET LOCAL enable_nestloop TO DEFAULT")
	return err
}

// clearExisting deletes the rows of the partition from an existing table that are not staged.
func (r *resync) clearExisting(s *session, l *layout, id space.ID) error {
	rows, err := s.tx.Query(s.ctx, s.sql.stageKeys, int16(r.to.Partition), r.build, int32(id))
	if err != nil {
		return err
	}
	var key []byte
	keep := map[string]bool{}
	if _, err := pgx.ForEachRow(rows, []any{&key}, func() error { keep[string(key)] = true; return nil }); err != nil {
		return err
	}
	return l.deleteAbsent(s, new(r.defs[id]), []int16{int16(r.to.Partition)}, keep)
}

// absent returns the statement that removes the stamped rows of a partition from a mapped
// table that are not in the table stage.
func (l *layout) absent(sql *statements) string {
	return fmt.Sprintf("DELETE FROM %s t WHERE t.%s = $1 AND %s AND %s", l.table.quoted(), quote(l.columnOf(fromPartition).name), l.stamped(), l.unstaged(sql))
}

// unstaged returns the SQL condition for a row t whose key is not in the table stage. Its
// parameters are the partition, the build and the space.
func (l *layout) unstaged(sql *statements) string {
	return fmt.Sprintf("NOT EXISTS (SELECT FROM %s.stage s WHERE s.sink = %s AND s.partition = $1 AND s.build = $2 AND s.space = $3 AND s.key = %s)",
		sql.schema, sql.sink, l.keyBytes())
}

// write writes what was put aside, page by page. Once nothing else is compared with that,
// a patient pass leaves there only what waits.
func (r *resync) write(s *session, x *pass, known places) error {
	s.histories[r.to.Partition] = r.to.History
	at, key := int32(-1<<31), []byte{}
	for {
		page, err := r.page(s, at, key)
		if err != nil || len(page) == 0 {
			return err
		}
		last := page[len(page)-1].change
		at, key = int32(last.Space), last.Key
		for len(page) > 0 {
			// Each space by itself: one may have what another waits for.
			n := 1
			for n < len(page) && page[n].change.Space == page[0].change.Space {
				n++
			}
			if known[place{r.to.Partition, page[0].change.Space}] == nil {
				page = page[n:] // dead letters of a space that is gone
				continue
			}
			written, err := r.siftSpace(s, page[:n], known, x)
			if err != nil {
				return err
			}
			if x.patient && (r.cleared || x.cleared) {
				if _, err := s.tx.Exec(s.ctx, s.sql.stageWritten, written); err != nil {
					return err
				}
			}
			page = page[n:]
		}
	}
}

// siftSpace is sift for the entries of one space. Deletes that may cascade come last and apart, so that no write waits with them.
func (r *resync) siftSpace(s *session, entries []staged, known places, x *pass) (written []string, err error) {
	var first, last []staged
	for _, e := range entries {
		if e.change.Op == space.Removed && len(known[place{e.partition, e.change.Space}].traits.paths) > 0 {
			last = append(last, e)
		} else {
			first = append(first, e)
		}
	}
	for _, part := range [][]staged{first, last} {
		if len(part) == 0 {
			continue
		}
		halvings := x.halvings
		more, err := r.sift(s, part, known, x, &halvings)
		if err != nil {
			return nil, err
		}
		written = append(written, more...)
	}
	return written, nil
}

// sift writes entries, in ever smaller parts where the database refuses one for good, and
// makes letters of those that do not wait. It returns where those rest that are written:
// what is refused stays put aside, and is refused again in the last pass, which keeps the
// letters. A table that refuses too many has something wrong as a whole: then nothing is
// replaced.
func (r *resync) sift(s *session, entries []staged, known places, x *pass, halvings *int) (written []string, err error) {
	items := make([]item, len(entries))
	for i := range entries {
		items[i], written = entries[i].item, append(written, entries[i].at)
	}
	err = s.within(func() error { return s.writeResynced(items, known, r.after, x) })
	if err == nil || !forGood(err) {
		return written, err
	}
	if x.leaves(err) {
		if *halvings == 0 || len(entries) == 1 {
			x.waiting += len(entries)
			return nil, nil
		}
		*halvings--
	}
	if half := len(entries) / 2; half > 0 {
		first, err := r.sift(s, entries[:half], known, x, halvings)
		if err != nil {
			return nil, err
		}
		second, err := r.sift(s, entries[half:], known, x, halvings)
		return append(first, second...), err
	}
	if refused, named := errors.AsType[*datapump.RefusedError](err); named {
		err = refused.Err
	}
	if len(x.dead) == datapump.DefaultMaxHeld {
		return nil, &datapump.PartitionError{Partition: r.to.Partition, Err: fmt.Errorf("%w: %w", datapump.ErrTooManyHeld, err)}
	}
	c := entries[0].change
	x.dead = append(x.dead, datapump.DeadLetter{
		Seq: c.Seq, Reason: err.Error(), Space: c.Space, Key: c.Key, Change: c.Append(nil), At: time.Now(),
	})
	return nil, nil
}

// staged is an entry that was put aside, as a change that writes it.
type staged struct {
	item
	at string // its place in the table stage
}

// page reads entries that were put aside, after one.
func (r *resync) page(s *session, at int32, key []byte) ([]staged, error) {
	rows, err := s.tx.Query(s.ctx, s.sql.stagePage, int16(r.to.Partition), r.build, at, key, stagePage)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (x staged, err error) {
		var id int32
		var key, b []byte
		if err := row.Scan(&id, &key, &b, &x.at); err != nil {
			return x, err
		}
		c, _, err := space.DecodeChange(b)
		x.item = item{r.to.Partition, &c}
		return x, err
	})
}

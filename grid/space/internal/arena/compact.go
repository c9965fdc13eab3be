package arena

const (
	// garbageLimit is the part of garbage, in percent of the finished slabs, above
	// which every write compacts a little. Lower saves memory and costs writes
	// more moves: at 22 about 1.4 records a write when all keys are rewritten at
	// random, at 15 about 2.5.
	garbageLimit = 24

	// A small table may have as much garbage as live records, up to smallGarbage bytes: a write
	// then moves a quarter of a record, and the memory is of no account.
	smallGarbage = 256 << 10

	// The work of one write. Four moves keep up with any mix of writes, as a write
	// makes one record of garbage and a victim holds more garbage than the limit.
	// Scanning passes dead records, so it may go further than moving; the bytes
	// matter only where records are long.
	maxMoved      = 4
	maxScanned    = 16
	maxMovedBytes = 64 << 10

	// victimBuckets sorts finished slabs by sixteenths of garbage: close enough to
	// the best victim, at a constant price for each change.
	victimBuckets = 16
)

// compaction is the progress in the slab that is being emptied.
type compaction struct {
	victim *slab // nil between victims
	at     int   // where the scan goes on
}

// compact does one write's share of compaction: it copies live records of the
// victim elsewhere and lets the directories point there. The victim is freed
// when its last live record has moved or died.
func (t *Table) compact() {
	moved, bytes := 0, 0
	for range maxScanned {
		// The victim may have died since, or just now by the last move.
		if c := &t.compaction; c.victim == nil || c.victim.dead == c.victim.used {
			next := t.slabs.takeVictim()
			if next != c.victim { // as a rule there is none, and nothing is written
				c.victim, c.at = next, 0
			}
			if next == nil {
				return
			}
		}
		if moved == maxMoved || bytes > maxMovedBytes {
			return
		}
		victim, at := t.compaction.victim, t.compaction.at
		if at == victim.used {
			panic("arena: a scanned slab has live records left")
		}
		rec := recordAt(victim.buf[at:])
		t.compaction.at += rec.Size()
		if !rec.isDead() {
			t.move(rec, makeRef(victim.id, at))
			moved++
			bytes += rec.Size()
		}
	}
}

// move copies a live record to the others that were moved.
func (t *Table) move(rec Record, from ref) {
	to, buf := t.slabs.append(rec.Size(), &t.slabs.kept)
	rec.copyTo(buf)
	t.pages.replace(rec.Order(), to)
	t.index.move(rec.Key(), from, to)
	t.slabs.discard(from, rec)
}

// takeVictim returns the finished slab with the most garbage, out of the lists,
// or nil while garbage is within its limit.
func (s *slabs) takeVictim() *slab {
	if s.sealedDead*100 <= s.sealedUsed*garbageLimit || !s.tight && s.sealedDead <= min(s.live, smallGarbage) {
		return nil
	}
	for b := len(s.victims) - 1; b >= 0; b-- {
		if sl := s.victims[b]; sl != nil {
			s.unlist(sl)
			return sl
		}
	}
	return nil
}

// list enters a finished slab into the list for its part of garbage.
func (s *slabs) list(sl *slab) {
	sl.bucket = sl.dead * victimBuckets / sl.used
	sl.next = s.victims[sl.bucket]
	if sl.next != nil {
		sl.next.prev = sl
	}
	s.victims[sl.bucket] = sl
}

// unlist takes a slab out of its list, if it is in one.
func (s *slabs) unlist(sl *slab) {
	if sl.bucket == notListed {
		return
	}
	if sl.prev != nil {
		sl.prev.next = sl.next
	} else {
		s.victims[sl.bucket] = sl.next
	}
	if sl.next != nil {
		sl.next.prev = sl.prev
	}
	sl.prev, sl.next, sl.bucket = nil, nil, notListed
}

// relist moves a slab whose garbage has grown. The victim in work is in no list.
func (s *slabs) relist(sl *slab) {
	if sl.bucket != notListed && sl.bucket != sl.dead*victimBuckets/sl.used {
		s.unlist(sl)
		s.list(sl)
	}
}

package readers

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

const (
	// maxWaitingKeys limits the keys that wait to be read again. Beyond it they are forgotten, and all entries are read.
	maxWaitingKeys = 200_000
	// maxDiffering limits the keys that are remembered because they cannot become equal to their rows. More are only counted.
	maxDiffering = 1000
	// blockedPause is how long a key waits after something was in its way.
	blockedPause = 2 * time.Second
)

// obstacle is why an entry cannot get its row.
type obstacle uint8

const (
	noObstacle     obstacle = iota
	obstacleHeld            // the key has a dead letter
	obstacleClaim           // a claim hides the entry
	obstacleHidden          // a claim keeps the entry of a followed table from getting a row that differs
	obstaclePrune           // the row has no entry, and an operator is about to delete such rows
	obstacleNoRow           // the table lacks the row
	obstacleUnfit           // the row cannot be an entry
	obstacles
)

// waitingKey is a key whose row has to be read again.
type waitingKey struct {
	partition space.PartitionID
	// due is the change that the sink must have written first. All changes of clients after it are recorded: last is
	// the latest one, created the latest that made the entry, and fields has the latest of each field.
	due, last, created space.Seq
	fields             map[string]space.Seq
	// migrating says that a migration cannot end before the key has been read.
	migrating bool
	obstacle  obstacle
	retryAt   time.Time
	recreated bool // by a transaction, since the key began to wait
	absent    bool // the last round has found no entry and no claim
	verbatim  bool // the watermark alone settles it
	// early says that the row is read without waiting for due, so that a backlog does not keep it from the entry. It waits for
	// passed even so, which is the watermark up to which the records of changes have been dropped.
	early  bool
	passed space.Seq
	followedKey
	countedKey
}

// changedAfter reports whether a client has changed a field after a change.
func (k *waitingKey) changedAfter(seq space.Seq, name string) bool {
	return k.created > seq || k.fields[name] > seq
}

// waitingKeys follows the changes of one space, and knows which keys have to be read again. It is pure.
type waitingKeys struct {
	source *space.Source
	policy *rereadPolicy
	// at is how far each partition has been followed. The history is zero until the stream has begun.
	at   []space.Position
	keys map[string]*waitingKey
	// epoch counts the times that keys may have been missed. A sweep over all entries makes up for those before it.
	epoch uint64
	// differing counts the keys without a fitting row, and uncounted those that were forgotten since the last sweep.
	differing, uncounted int

	// The rest is for a followed table. floor has the last change of each partition that may be missing from keys.
	floor []space.Seq
	// pruning says that rows without an entry are about to be deleted, so they get none.
	pruning bool
	// namings counts the keys that the replication stream has named, and reading is that count at the start of the round.
	namings, reading uint64
	// obsolete has the sink's records that can be removed, and rejections counts the entries that got their rows back meanwhile.
	obsolete   map[string]source.RowRecord
	rejections int
	// kept has the version of each of the sink's records that judgeKept has handed over.
	kept map[string]string
	// unfit has the rows of other writers that cannot be entries, until they get their dead letters. It holds maxDeadLetters.
	unfit map[string]error
	verbatimState
	counterState
}

// forget drops all keys.
func (w *waitingKeys) forget() {
	w.keys, w.epoch, w.differing, w.uncounted = map[string]*waitingKey{}, w.epoch+1, 0, 0
	w.floor, w.obsolete, w.additions = make([]space.Seq, len(w.at)), map[string]source.RowRecord{}, 0
	w.kept = map[string]string{}
	w.verbatimState = verbatimState{doubted: make([]space.Seq, len(w.at)), urgent: true}
	for p := range w.at {
		w.floor[p] = w.at[p].Seq
	}
}

// note takes in a change of the space.
func (w *waitingKeys) note(p space.PartitionID, c *space.Change) {
	defer w.noteCounters(p, c)
	defer w.noteRecreated(c)
	k := w.keys[string(c.Key)]
	if k != nil && (!k.verbatim || !w.source.WritesBack(c) || !w.writesVerbatim(c)) {
		w.needRow(k)
	}
	switch {
	case c.Op == space.Removed && w.policy.follows:
		w.noteRemoval(p, c)
		return
	case c.Op == space.Removed:
		w.drop(string(c.Key))
		return
	case c.Op != space.Written && c.Op != space.Updated && c.Op != space.Released, !w.source.WritesBack(c):
		return
	case k == nil && !w.policy.wants(c.Value):
		return
	case k == nil:
		k = w.add(p, string(c.Key), c.Seq)
		k.inMemory, k.verbatim = true, w.writesVerbatim(c)
		w.urgent = w.urgent || !k.verbatim || len(w.keys) >= maxWaitingKeys/4
		if w.counters == nil { // otherwise the row may be read before the sink has this change
			return
		}
	}
	k.owed, k.inMemory, k.foreign = false, true, k.foreign && c.Op != space.Written
	if k.last, k.retryAt = c.Seq, (time.Time{}); c.Before == nil {
		k.created = c.Seq
		return
	}
	if k.fields == nil {
		k.fields = map[string]space.Seq{}
	}
	for _, pair := range [][2][]byte{{c.Value, c.Before}, {c.Before, c.Value}} {
		for name, value := range msgp.EachField(pair[0]) {
			if !bytes.Equal(value, field(pair[1], string(name))) {
				k.fields[string(name)] = c.Seq
			}
		}
	}
}

// add makes a key wait for a change, unless it waits already.
func (w *waitingKeys) add(p space.PartitionID, key string, due space.Seq) *waitingKey {
	k := w.keys[key]
	if k == nil {
		if len(w.keys) >= maxWaitingKeys {
			w.forget()
		}
		k = &waitingKey{partition: p, due: due, last: due}
		w.keys[key] = k
	}
	return k
}

// addSwept makes the key of an entry in a snapshot wait. Its changes since then have not been recorded,
// so they count as changes of all fields.
func (w *waitingKeys) addSwept(p space.PartitionID, e *space.Entry) {
	if w.policy.follows { // all changes are recorded
		w.name(e.Key, false)
		w.keys[string(e.Key)].inMemory, w.keys[string(e.Key)].hidden = true, e.Claimed
	}
	known := w.keys[string(e.Key)] != nil
	k := w.add(p, string(e.Key), e.Version)
	if k.migrating, k.retryAt = w.policy.migrating(), (time.Time{}); !known {
		k.created = w.at[p].Seq
	}
}

func (w *waitingKeys) drop(key string) {
	if k := w.keys[key]; k != nil {
		w.obstruct(k, noObstacle)
		w.floor[k.partition], w.additions = max(w.floor[k.partition], k.last), w.additions-len(k.additions)
		delete(w.keys, key)
	}
}

func (w *waitingKeys) obstruct(k *waitingKey, o obstacle) {
	if k.obstacle >= obstacleNoRow {
		w.differing--
	}
	if k.obstacle = o; o >= obstacleNoRow {
		w.differing++
	}
}

// written reports whether a watermark has reached the change that a key waits for.
func (w *waitingKeys) written(k *waitingKey, marks map[space.PartitionID]space.Position) bool {
	mark := marks[k.partition]
	return !mark.History.IsZero() && mark.History == w.at[k.partition].History && (k.early || mark.Seq >= k.due) && mark.Seq >= k.passed &&
		(!w.policy.follows || mark.Seq >= w.floor[k.partition])
}

// due returns the keys whose rows can be read. With a zero time, that includes those that wait after an obstacle.
func (w *waitingKeys) due(marks map[space.PartitionID]space.Position, now time.Time) (keys [][]byte) {
	for key, k := range w.keys {
		if !k.verbatim && w.written(k, marks) && (now.IsZero() || !now.Before(k.retryAt)) {
			keys = append(keys, []byte(key))
		}
	}
	return keys
}

// block records the obstacle that keeps an entry from getting its row.
func (w *waitingKeys) block(key string, o obstacle, now time.Time) {
	switch k := w.keys[key]; {
	case k == nil:
	case o == obstacleClaim && !k.migrating: // its release is a change
		w.drop(key)
		w.skipped = true
	case o >= obstacleNoRow && k.obstacle < obstacleNoRow && w.differing >= maxDiffering:
		w.drop(key)
		w.uncounted, w.skipped = w.uncounted+1, true
	default:
		w.obstruct(k, o)
		k.retryAt, k.migrating, k.owed = now.Add(blockedPause), k.migrating && o < obstacleNoRow, false
	}
}

// settle records that a key has got its row as of a watermark. It goes on waiting if it has later changes.
func (w *waitingKeys) settle(key string, k *waitingKey, watermark space.Seq, complete bool) {
	switch {
	case w.keys[key] != k: // the entry has been removed meanwhile
	case k.named > w.reading: // the row has changed again, perhaps after it was read
	case max(k.last, k.created, k.restored) <= watermark && complete && k.corrected <= k.judged:
		w.drop(key)
	default:
		w.obstruct(k, noObstacle)
		k.due, k.migrating = max(k.last, k.created, k.due), k.migrating && !complete
		k.owed, k.early = false, k.corrected > k.judged
		w.dropAdditions(k, watermark)
		maps.DeleteFunc(k.fields, func(_ string, seq space.Seq) bool { return seq <= watermark })
	}
}

// census is a count of the keys that wait for their rows.
type census struct {
	// migrating counts the keys that a migration waits for, and moving those of them without an obstacle.
	migrating, moving int
	owed              int // keys that the last round should have read
	count             [obstacles]int
	example           [obstacles]string // the least key
}

func (w *waitingKeys) census() (c census) {
	for key, k := range w.keys {
		if k.verbatim {
			continue
		}
		if k.owed && k.named <= w.reading {
			c.owed++
		}
		if k.migrating {
			if c.migrating++; k.obstacle == noObstacle {
				c.moving++
			}
		}
		if c.count[k.obstacle]++; c.count[k.obstacle] == 1 || key < c.example[k.obstacle] {
			c.example[k.obstacle] = key
		}
	}
	c.count[obstacleNoRow] += w.uncounted
	return c
}

// begun reports whether the stream has a position in every partition.
func (w *waitingKeys) begun() bool {
	return !slices.ContainsFunc(w.at, func(at space.Position) bool { return at.History.IsZero() })
}

package changescan

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
)

const (
	// MaxChanges limits the changes that are returned for a partition.
	MaxChanges = 200
	// MaxCriteria limits the keys of a Query, and its transactions.
	MaxCriteria = 1024
	// maxScanned limits the changes that are read. The backlog of a sink can make a changelog much longer than ten minutes.
	maxScanned = 2 << 20
	// maxTrims is how often a search goes on after a trim has overtaken it.
	maxTrims     = 100
	readBytes    = 256 << 10
	maxTextBytes = 300
)

// Log is the changelog of a partition.
type Log struct {
	Partition space.PartitionID
	// Extent returns the seq of the last change, and how many are kept.
	Extent func() (last space.Seq, kept uint64)
	// Read is as in space.Changelog.
	Read func(dst []space.Change, after space.Seq, maxBytes int) ([]space.Change, error)
	// Time returns when a change was made, or zero.
	Time func(*space.Change) time.Time
	// Definition returns that of a space, or nil if it is gone or the user may not read it.
	Definition func(space.ID) *space.Definition
}

// Search returns the changes that q selects, up to the last one at the time of the call.
func (l *Log) Search(ctx context.Context, q *Query) (Found, error) {
	if len(q.Keys) > MaxCriteria || len(q.Transactions) > MaxCriteria {
		return Found{}, &space.Error{Code: space.CodeTooLarge, Detail: fmt.Sprintf("a search of the changelog has at most %d keys and transactions", MaxCriteria)}
	}
	found, selects := Found{Partition: l.Partition}, q.selector(l.Partition)
	last, kept := l.Extent()
	after := last - min(last, space.Seq(min(kept, maxScanned)))
	var page, selected []space.Change
	for first, trims := true, 0; after < last && ctx.Err() == nil; {
		var err error
		if page, err = l.Read(page[:0], after, readBytes); errors.Is(err, space.ErrTrimmed) && trims < maxTrims {
			newest, left := l.Extent()
			after, first, trims = max(after+1, newest-min(newest, space.Seq(left))), true, trims+1
			continue
		}
		if err != nil {
			return Found{}, fmt.Errorf("read the changelog of partition %d: %w", l.Partition, err)
		}
		if len(page) == 0 {
			break
		}
		if first {
			found.Since, found.Whole, first = l.Time(&page[0]), after == 0, false
		}
		for i := range page {
			if selects(&page[i]) {
				selected = append(selected, page[i])
			}
		}
		if excess := len(selected) - MaxChanges; excess > 0 {
			selected, found.Skipped = slices.Delete(selected, 0, excess), found.Skipped+excess
		}
		after = page[len(page)-1].Seq
	}
	found.Whole = found.Whole || last == 0
	var told *space.Change
	for i := range selected {
		if c := &selected[i]; told == nil || !hides(told, c) {
			found.Changes, told = append(found.Changes, l.summarize(c)), c
		}
	}
	return found, ctx.Err()
}

// selector returns the test for the changes of a partition.
func (q *Query) selector(p space.PartitionID) func(*space.Change) bool {
	keys, transactions := map[space.ID]map[string]bool{}, map[transactionID]bool{}
	for _, k := range q.Keys {
		if keys[k.Space] == nil {
			keys[k.Space] = map[string]bool{}
		}
		keys[k.Space][string(k.Key)] = true
	}
	for _, text := range q.Transactions {
		transactions[parseTransaction(text)] = true
	}
	return func(c *space.Change) bool {
		switch {
		case c.Op.OfElements() || len(c.Key) == 0:
			return false
		case keys[c.Space][string(c.Key)]:
			return true
		case len(transactions) == 0 && q.RequestID == "":
			return false
		}
		mark, _ := order.MarkOf(c.Extra)
		if id := transactionOf(p, c, &mark); id != (transactionID{}) && transactions[id] {
			return true
		}
		if q.RequestID == "" || !strings.Contains(string(mark.Place.Note), q.RequestID) {
			return false
		}
		origin, ok := mark.Place.Note.Origin()
		return ok && origin.RequestID == q.RequestID
	}
}

// transactionID names a transaction by its commit, and its number among those that share that. A commit over several partitions
// has an id, and any other is known by its last change.
type transactionID struct {
	txn       space.TxnID
	partition space.PartitionID
	last      space.Seq
	number    uint32
}

// transactionOf returns the zero value for a change that has no place.
func transactionOf(p space.PartitionID, c *space.Change, mark *order.Mark) transactionID {
	switch {
	case mark.Place.Write == 0:
		return transactionID{}
	case c.Txn != (space.TxnID{}):
		return transactionID{txn: c.Txn, number: mark.Place.Txn}
	}
	return transactionID{partition: p, last: c.Seq + space.Seq(c.More), number: mark.Place.Txn}
}

const transactionFormat = "%x.%x.%x.%x.%x"

func (id transactionID) text() string {
	if id == (transactionID{}) {
		return ""
	}
	return fmt.Sprintf(transactionFormat, uint64(id.txn.Session), id.txn.Number, uint64(id.partition), uint64(id.last), id.number)
}

// parseTransaction returns the zero value for a malformed text.
func parseTransaction(text string) (id transactionID) {
	if _, err := fmt.Sscanf(text, transactionFormat, &id.txn.Session, &id.txn.Number, &id.partition, &id.last, &id.number); err != nil {
		return transactionID{}
	}
	return id
}

// hides reports whether c only hides the entry that the same command has just written. That is a delay, which the write's fields tell.
func hides(write, c *space.Change) bool {
	return c.Op == space.Claimed && write.Op != space.Claimed && c.Seq <= write.Seq+space.Seq(write.More) && c.Space == write.Space && bytes.Equal(c.Key, write.Key)
}

func (l *Log) summarize(c *space.Change) Change {
	mark, _ := order.MarkOf(c.Extra)
	s := Change{Partition: l.Partition, Seq: c.Seq, At: l.Time(c), Transaction: transactionOf(l.Partition, c, &mark).text(), Write: mark.Place.Write}
	def := l.Definition(c.Space)
	if def == nil {
		return s
	}
	s.Key, s.Op, s.Cause, s.ForTable = Key{c.Space, c.Key}, c.Op, c.Cause, def.Source.Number != 0 && def.Source.WritesBack(c)
	switch {
	case c.Kind != space.KindFields:
	case jobstate.HasTimers(def):
		request, _ := msgp.Field(c.Value, jobstate.TimerRequestField)
		s.Job.Due, s.Fields = jobstate.TimerDue(c.Value), text(request)
	default:
		s.Job.Awaits = jobstate.AwaitsOf(c.Value) != nil
		if s.Fields = text(changedFields(jobstate.Strip(c.Before), jobstate.Strip(c.Value))); !s.Job.Awaits {
			s.Job.Due = jobstate.DueOf(c.Value)
		}
	}
	if f := jobstate.FailureOf(c.Value); f != nil && c.Kind == space.KindFields {
		s.Job.Failure, s.Job.FailedAt = f.Error, f.Last
	}
	if o, ok := mark.Place.Note.Origin(); ok && o.Method != "" {
		s.Call = &Call{Method: o.Unit + "." + o.Method, RequestID: o.RequestID, Request: text(o.Request)}
	}
	awaited, _ := mark.Place.Note.Awaited()
	for _, job := range awaited.Jobs {
		if l.Definition(space.ID(job.Space)) != nil {
			s.Awaiting = append(s.Awaiting, Key{space.ID(job.Space), job.Key})
		}
	}
	return s
}

// changedFields returns a map of the fields that differ, in which a removed one is null. It is nil if there are none.
func changedFields(before, after []byte) []byte {
	var fields []byte
	var count int
	for name, value := range msgp.EachField(after) {
		if old, _ := msgp.Field(before, string(name)); !bytes.Equal(old, value) {
			fields, count = append(msgp.AppendString(fields, name), value...), count+1
		}
	}
	for name := range msgp.EachField(before) {
		if _, kept := msgp.Field(after, string(name)); !kept && len(after) > 0 {
			fields, count = msgp.AppendNil(msgp.AppendString(fields, name)), count+1
		}
	}
	if count == 0 {
		return nil
	}
	return append(msgp.AppendMapHeader(nil, count), fields...)
}

// text returns a value as JSON that is cut to maxTextBytes, or "" if it is empty or malformed.
func text(value []byte) string {
	b, err := msgp.AppendJSON(nil, value)
	switch {
	case err != nil:
		return ""
	case len(b) > maxTextBytes:
		return strings.ToValidUTF8(string(b[:maxTextBytes]), "") + "…"
	}
	return string(b)
}

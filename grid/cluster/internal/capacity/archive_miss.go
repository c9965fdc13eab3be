package capacity

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// missWait is how long a request waits for rows before its keys count as unreachable. The query
	// goes on for up to missTimeout, so that a retry finds the row.
	missWait    = 2 * time.Second
	missTimeout = 10 * time.Second
	// missBreak is how long misses fail at once after a query has failed. Requests to a group share
	// batches, so waiting for a database that is away would delay other spaces too.
	missBreak = 500 * time.Millisecond
	// maxMissBatch limits the keys of one query, and maxMissQueue those that wait for one.
	maxMissBatch = 256
	maxMissQueue = 16384
	// maxBacklogScan limits the changes of a partition that are searched for a key's last write.
	maxBacklogScan = 1 << 16
)

// RowFinder is implemented by the sinks of a member that has readers.
type RowFinder interface {
	// FindRows looks up keys of a reader's space, and returns the rows and the lease that they get.
	FindRows(ctx context.Context, id space.ID, keys [][]byte) ([]source.Row, time.Duration, error)
}

// missLoader loads the rows of spaces with Source.OnMiss, on the group's leader. It combines single
// flight with batching: a key is queued once however many requests wait for it, each space has one
// query in flight, and the keys that arrive meanwhile form the next one. Results reach the requests
// through the partition, which decides whether they are still valid.
type missLoader struct {
	*group.Group
	rows    RowFinder // nil if the member has no readers
	workers sync.WaitGroup

	mu     sync.Mutex // guards queues, and the start of workers
	queues map[space.ID]*missQueue
}

// missQueue holds the look-ups of one space.
type missQueue struct {
	waiting []rpc.Get
	done    map[string]chan struct{} // by key, for those waiting or in flight
	running bool
	began   time.Time // of the query in flight
	failed  time.Time // of the last query that failed
}

// LoadRows returns when the partitions have an answer for those gets that miss in a space which a reader loads on a miss.
// Their keys share queries.
func (a *Archiver) LoadRows(ctx context.Context, l *group.Leadership, gets []rpc.Get) error {
	return a.misses.load(ctx, l, gets)
}

// close waits for the workers. The replica's context must have ended.
func (m *missLoader) close() {
	m.mu.Lock()
	m.rows = nil
	m.mu.Unlock()
	m.workers.Wait()
}

// loadFor loads the rows that commands need, before they are proposed.
func (m *missLoader) loadFor(ctx context.Context, l *group.Leadership, subs []rpc.Submission) {
	var gets []rpc.Get
	for p, ops := range m.FSM.OpsIn(subs, (*group.Hosted).LoadsOnMiss) {
		for j := range ops {
			if o := &ops[j]; p.NeedsRow(o) {
				gets = append(gets, rpc.Get{Partition: p.ID(), Space: o.Space, Key: o.Key})
			}
		}
	}
	_ = m.load(ctx, l, gets) // Apply refuses a command that still lacks a row, and it is retried
}

// read answers a get that has missed. A follower refers to the leader.
func (m *missLoader) read(ctx context.Context, p *group.Hosted, get *rpc.Get, found *rpc.Found) error {
	for {
		if found.Entry, found.Code = p.Get(get.Space, get.Key); found.Code != space.CodeArchived {
			return nil
		}
		l := m.Leadership()
		if l == nil || m.FSM.Partition(get.Partition) != p {
			return m.NotLeader()
		}
		if err := m.load(ctx, l, []rpc.Get{*get}); err != nil {
			return err
		}
	}
}

// load returns when the partitions have an answer for those gets that miss. If the database gives
// none within missWait, the answer is space.CodeUnreachable.
func (m *missLoader) load(ctx context.Context, l *group.Leadership, gets []rpc.Get) error {
	if gets = m.missing(gets); len(gets) == 0 {
		return nil
	}
	waits, cancel := context.WithTimeout(ctx, missWait)
	defer cancel()
	for pause := backoff.Min; ; pause = backoff.Next(pause) {
		flights := m.enqueue(gets)
		for _, done := range flights {
			select {
			case <-done:
			case <-waits.Done():
			}
		}
		if gets = m.missing(gets); len(gets) == 0 {
			return nil
		}
		if len(flights) == 0 || !backoff.Pause(waits, pause) {
			break
		}
	}
	ops := make([]space.Op, len(gets))
	for i := range gets {
		ops[i] = m.result(&gets[i], 0, space.CodeUnreachable)
	}
	if err := errors.Join(ctx.Err(), m.install(ctx, l, gets, ops)); err != nil {
		return fmt.Errorf("%w: %w", rpc.ErrUnavailable, rpc.WithoutDoubt(err))
	}
	return nil
}

// missing returns the gets that need a look-up.
func (m *missLoader) missing(gets []rpc.Get) (left []rpc.Get) {
	for _, get := range gets {
		if p := m.FSM.Partition(get.Partition); p != nil && p.LoadsOnMiss() && p.NeedsRow(&space.Op{Code: space.OpRead, Space: get.Space, Key: get.Key}) {
			left = append(left, get)
		}
	}
	return left
}

// enqueue queues look-ups, and returns a channel for each that is closed when it ends. It leaves out
// those of a space whose queue is full, or whose database is failing or hangs.
func (m *missLoader) enqueue(gets []rpc.Get) (flights []chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.rows == nil {
		return nil
	}
	for _, get := range gets {
		q := m.queues[get.Space]
		if q == nil {
			q = &missQueue{done: map[string]chan struct{}{}}
			m.queues[get.Space] = q
		}
		if time.Since(q.failed) < missBreak || q.running && time.Since(q.began) > missWait {
			continue
		}
		key := string(get.Key)
		if q.done[key] == nil {
			if len(q.waiting) >= maxMissQueue {
				continue
			}
			get.Key = []byte(key) // the request may end first
			q.waiting, q.done[key] = append(q.waiting, get), make(chan struct{})
		}
		flights = append(flights, q.done[key])
		if !q.running {
			q.running, q.began = true, time.Now()
			rows := m.rows
			m.workers.Go(func() { m.work(rows, q) })
		}
	}
	return flights
}

// work runs the queries of a space until its queue is empty.
func (m *missLoader) work(rows RowFinder, q *missQueue) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for len(q.waiting) > 0 {
		n := min(len(q.waiting), maxMissBatch)
		batch := q.waiting[:n:n]
		q.waiting, q.began = q.waiting[n:], time.Now()
		m.mu.Unlock()
		err := m.lookUp(rows, m.missing(batch))
		m.mu.Lock()
		if err != nil {
			m.Log.Debug("rows were not loaded", "space", batch[0].Space, "err", err)
			q.failed, batch, q.waiting = time.Now(), append(batch, q.waiting...), nil
		}
		for _, get := range batch {
			close(q.done[string(get.Key)])
			delete(q.done, string(get.Key))
		}
	}
	q.running, q.waiting = false, nil
}

// lookUp asks the database for keys of one space, and proposes the results.
func (m *missLoader) lookUp(finder RowFinder, gets []rpc.Get) error {
	l := m.Leadership()
	if l == nil || len(gets) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(m.Ctx, missTimeout)
	defer cancel()
	backlogs, err := m.backlogs(ctx, gets)
	if err != nil {
		return err
	}
	var decided []rpc.Get
	var ops []space.Op
	var keys [][]byte
	for i := range gets {
		b := backlogs[gets[i].Partition]
		deleted, unwritten := b.keys[string(gets[i].Key)]
		if b.keys == nil || unwritten && !deleted {
			continue // the request asks again, until the sink has caught up
		}
		decided, ops = append(decided, gets[i]), append(ops, m.result(&gets[i], b.seq, space.CodeNotFound))
		if !deleted {
			keys = append(keys, gets[i].Key)
		}
	}
	if len(keys) > 0 {
		rows, lease, err := finder.FindRows(ctx, gets[0].Space, keys)
		if err != nil {
			return err
		}
		fillResults(ops, rows, lease)
	}
	return m.install(ctx, l, decided, ops)
}

// result returns the operation that reports a look-up without a row.
func (m *missLoader) result(get *rpc.Get, since space.Seq, code space.Code) space.Op {
	o := space.Op{Code: space.OpLoadRow, Space: get.Space, Key: get.Key, Match: since, Limit: int(code)}
	if p := m.FSM.Partition(get.Partition); p != nil {
		o.Target = p.Source(get.Space).Number
	}
	return o
}

// fillResults puts rows into the results for their keys.
func fillResults(ops []space.Op, rows []source.Row, lease time.Duration) {
	byKey := make(map[string]*source.Row, len(rows))
	for i := range rows {
		byKey[string(rows[i].Key)] = &rows[i]
	}
	for i := range ops {
		switch o, row := &ops[i], byKey[string(ops[i].Key)]; {
		case row == nil:
		case errors.Is(row.Err, source.ErrParked):
			o.Limit = int(space.CodeUnreachable)
		case row.Err != nil:
			o.Limit = int(space.CodeWrongKind)
		case len(row.Value) > space.MaxValueBytes:
			o.Limit = int(space.CodeTooLarge)
		default:
			o.Limit, o.Kind, o.Value, o.Lease = int(space.OK), space.KindFields, row.Value, lease
		}
	}
}

// install proposes results, each as a command of its own in the partition of its get.
func (m *missLoader) install(ctx context.Context, l *group.Leadership, gets []rpc.Get, ops []space.Op) error {
	commands := make([]group.SystemCommand, len(ops))
	for i := range ops {
		commands[i] = group.SystemCommand{Partition: gets[i].Partition, Command: space.Command{Ops: ops[i : i+1]}}
	}
	return l.ProposeSystem(ctx, commands)
}

// sinkBacklog is what a table lacks of one partition, as of the change seq.
type sinkBacklog struct {
	seq space.Seq
	// keys are those with a change that the sink may not have written, for which the table is out of
	// date. The value says that the last change deleted the row. It is nil if they are not known.
	keys map[string]bool
}

// backlogs returns the backlog of each partition of gets, which are of one space.
func (m *missLoader) backlogs(ctx context.Context, gets []rpc.Get) (map[space.PartitionID]sinkBacklog, error) {
	id, statuses := gets[0].Space, map[*group.Hosted]space.Status{}
	err := m.Raft.Inspect(ctx, func() {
		for i := range gets {
			if p := m.FSM.Partition(gets[i].Partition); p != nil {
				statuses[p] = p.Status()
			}
		}
	})
	backlogs := make(map[space.PartitionID]sinkBacklog, len(statuses))
	for p, status := range statuses {
		b, src := sinkBacklog{seq: status.Seq}, p.Source(id)
		if src.ReadOnly {
			b.keys = map[string]bool{}
		} else if written, ok := m.sinkWatermark(&status, src.Number); ok {
			b.keys = unwrittenKeys(p.Partition, id, written, status.Seq)
		}
		backlogs[p.ID()] = b
	}
	return backlogs, err
}

// sinkWatermark returns the last change of a partition that a reader's sink is known to have.
func (m *missLoader) sinkWatermark(status *space.Status, reader uint64) (space.Watermark, bool) {
	for _, r := range m.Control.State().Readers {
		for _, w := range status.Watermarks {
			if r.Number == reader && w.Sink == r.Sink {
				return w, true
			}
		}
	}
	return space.Watermark{}, false
}

// unwrittenKeys returns sinkBacklog.keys for the changes after a sink's watermark, through to. The changelog
// or the sink's backlog has them, because the sink is required.
func unwrittenKeys(p *space.Partition, id space.ID, written space.Watermark, to space.Seq) map[string]bool {
	from, scanned := written.Seq, 0
	if _, apart := p.BacklogStart(written.Sink); !apart && to-from > maxBacklogScan {
		return nil
	}
	keys, src := map[string]bool{}, p.Source(id)
	var changes []space.Change
	for from < to {
		var err error
		if changes, err = p.Changelog().Read(changes[:0], from, maxLookupBytes); errors.Is(err, space.ErrTrimmed) {
			changes, err = p.ReadBacklog(written.Sink, changes[:0], from, maxLookupBytes)
		}
		if scanned += len(changes); err != nil || len(changes) == 0 || scanned > maxBacklogScan {
			return nil
		}
		for i := range changes {
			if c := &changes[i]; c.Space == id && src.WritesBack(c) && (c.Op != space.Removed || c.Cause == space.Deleted || c.Cause == space.Taken) {
				keys[string(c.Key)] = c.Op == space.Removed
			}
		}
		from = changes[len(changes)-1].Seq
	}
	return keys
}

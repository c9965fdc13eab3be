package history

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/rejected"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/changescan"
)

const (
	// maxTransactions is how many of the subject's last transactions are shown with their other writes.
	maxTransactions = 20
	// maxJobs limits the jobs that are followed, and also the queues that are searched for the entry's key.
	maxJobs = 64
	// maxLetters limits the dead letters that are searched, which arrive in pages.
	maxLetters, letterPage = 10_000, 1000
	// sourceTimeout limits the wait for one answer, so that a database that is away does not take the story with it.
	sourceTimeout = 5 * time.Second
)

const withheldEnd = "Spaces that you may not read, or that have been dropped, are left out."

// OfEntry returns the story of the entry under a key, which need not exist any more. It fails if the space does not, or if the
// user may not read it. A source that does not answer is reported in the story.
func OfEntry(ctx context.Context, g *grid.Grid, spaceName string, key []byte) (*Story, error) {
	if len(key) == 0 {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: "a history needs a key"}
	}
	def, err := g.Describe(ctx, spaceName)
	if err != nil {
		return nil, err
	}
	c, err := newCollector(ctx, g)
	if err != nil {
		return nil, err
	}
	if err := c.who.Check(access.Need{Right: access.Read, Name: spaceName}); err != nil {
		return nil, err
	}
	q, err := jobs.Open(ctx, g, spaceName)
	if err == nil { // this tries the rights of a client; unlike a read, a listing loads no row
		_, err = q.List(ctx, jobs.Selection{Key: key, State: jobs.Ready})
	}
	if errors.Is(err, grid.ErrDenied) {
		return nil, err
	}
	c.entry, c.spaces[def.ID] = changescan.Key{Space: def.ID, Key: key}, &def
	return c.story(ctx, changescan.Query{Keys: []changescan.Key{c.entry}})
}

// OfRequest returns the story of the calls with a request id. Only those that have written to a reader with a shared table record it.
func OfRequest(ctx context.Context, g *grid.Grid, id string) (*Story, error) {
	if id == "" {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: "a history needs a request id"}
	}
	c, err := newCollector(ctx, g)
	if err != nil {
		return nil, err
	}
	c.requestID = id
	return c.story(ctx, changescan.Query{RequestID: id})
}

// collector asks the sources.
type collector struct {
	facts
	g      *grid.Grid
	router *cluster.Router
	state  *cluster.State
	// who is the user of a port. The router does not know them, so their rights are checked here. Members check those of a client.
	who *access.Who
}

func newCollector(ctx context.Context, g *grid.Grid) (*collector, error) {
	c := &collector{g: g, router: engine.Router(g), who: access.From(ctx)}
	if err := c.who.Check(access.Need{Right: access.Operate, For: "history"}); err != nil {
		return nil, err
	}
	if err := c.router.Agree(ctx); err != nil {
		return nil, err
	}
	if c.state = c.router.State(); c.state.Level < space.LevelIndexChecks {
		return nil, &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("a history needs a grid at level %d", space.LevelIndexChecks), Hint: "upgrade all members, then run spacegrid upgrade finish",
		}
	}
	c.partitions = len(c.state.Table)
	c.spaces, c.watermarks = map[space.ID]*space.Definition{}, map[space.PartitionID]map[string]space.Seq{}
	for i := range c.state.Spaces {
		if def := &c.state.Spaces[i]; c.mayRead(def.Name) {
			c.spaces[def.ID] = def
		}
	}
	return c, nil
}

func (c *collector) mayRead(name string) bool {
	return c.who.May(access.Need{Right: access.Read, Name: name}) == nil
}

// story reads the watermarks before the database, which therefore has the outcome of all that they have passed.
func (c *collector) story(ctx context.Context, subject changescan.Query) (_ *Story, err error) {
	if c.own, err = c.search(ctx, subject); err != nil {
		return nil, err
	}
	if _, err := c.search(ctx, changescan.Query{Transactions: c.transactions()}); err != nil {
		return nil, err
	}
	if err := c.followJobs(ctx); err != nil {
		return nil, err
	}
	for _, reader := range c.readers() {
		c.askDatabase(ctx, reader)
	}
	return c.tell(), ctx.Err()
}

// transactions returns the last ones of the subject.
func (c *collector) transactions() (ids []string) {
	for _, change := range slices.Backward(c.own) {
		if change.Transaction == "" || slices.Contains(ids, change.Transaction) {
			continue
		}
		if len(ids) == maxTransactions {
			c.endf("Only the last %d transactions are shown with their other writes.", maxTransactions)
			break
		}
		ids = append(ids, change.Transaction)
	}
	return ids
}

// search asks the leaders for the changes that a query selects, adds the new ones to the facts, and returns all in order.
func (c *collector) search(ctx context.Context, q changescan.Query) (selected []changescan.Change, _ error) {
	q.Do, q.Partitions = changescan.Do, c.partitionsOf(&q)
	var since time.Time
	var failure error
	for _, member := range c.state.Members {
		if len(q.Partitions) == 0 || member.State == cluster.Lost {
			continue
		}
		var answers []changescan.Found
		err := c.ask(ctx, member.ID, &q, &answers)
		if errors.Is(err, grid.ErrDenied) || ctx.Err() != nil {
			return nil, cmp.Or(err, ctx.Err())
		}
		failure = cmp.Or(err, failure)
		for i := range answers {
			found := &answers[i]
			q.Partitions = slices.DeleteFunc(q.Partitions, func(p space.PartitionID) bool { return p == found.Partition })
			if selected = append(selected, c.take(found)...); !found.Whole {
				since = later(since, cmp.Or(found.Since, c.g.Wall()))
			}
		}
	}
	if len(q.Partitions) > 0 {
		c.incomplete = true
		c.endf("The changes of %d partitions are missing, because their leaders have not answered: %v.", len(q.Partitions), cmp.Or(failure, errors.New("none is elected")))
	}
	if first := c.own == nil && len(q.Transactions) == 0; first && !since.IsZero() {
		c.endf("The changelog begins at %s. Earlier calls and changes are not known.", since.UTC().Format(time.RFC3339))
	}
	sortChanges(selected)
	return selected, nil
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// partitionsOf returns those in which a query can select a change.
func (c *collector) partitionsOf(q *changescan.Query) (partitions []space.PartitionID) {
	for p := range space.PartitionID(c.partitions) {
		if q.RequestID != "" || len(q.Transactions) > 0 || slices.ContainsFunc(q.Keys, func(k changescan.Key) bool {
			return c.definition(k.Space).PartitionOf(k.Key, c.partitions) == p
		}) {
			partitions = append(partitions, p)
		}
	}
	return partitions
}

// take adds the answer for a partition to the facts, and returns its changes.
func (c *collector) take(found *changescan.Found) []changescan.Change {
	if c.watermarks[found.Partition] = found.Watermarks; found.Skipped > 0 {
		c.endf("Only the last %d changes of a partition are shown.", changescan.MaxChanges)
	}
	for i := range found.Changes {
		change := &found.Changes[i]
		change.Awaiting = slices.DeleteFunc(change.Awaiting, func(k changescan.Key) bool { return c.spaces[k.Space] == nil })
		if c.spaces[change.Space] == nil {
			change.Withhold()
			c.endf(withheldEnd)
		}
		if !slices.ContainsFunc(c.changes, func(known changescan.Change) bool {
			return known.Partition == change.Partition && known.Seq == change.Seq
		}) {
			c.changes = append(c.changes, *change)
		}
	}
	return found.Changes
}

// ask sends a request to a member, and decodes its answer.
func (c *collector) ask(ctx context.Context, member cluster.MemberID, request, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	svc, err := c.router.Member(ctx, member)
	if err == nil {
		body, err = svc.Operate(ctx, body)
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(body, answer)
}

// followJobs finds the later changes and the states of the jobs and timers that the transactions have written. Those that only have
// the entry's key are listed too, and followed if no transaction is known.
func (c *collector) followJobs(ctx context.Context) error {
	var keys []changescan.Key
	add := func(key changescan.Key) {
		switch {
		case hasKey(keys, key):
		case len(keys) == maxJobs:
			c.endf("Only %d jobs and timers are shown.", maxJobs)
		default:
			keys = append(keys, key)
		}
	}
	for i := range c.changes {
		if change := &c.changes[i]; isQueue(c.definition(change.Space)) {
			add(change.Key)
		}
		for _, key := range c.changes[i].Awaiting {
			add(key)
		}
	}
	linked := len(keys)
	for i := range c.state.Spaces {
		if def := &c.state.Spaces[i]; c.entry.Space != 0 && isQueue(c.definition(def.ID)) {
			add(changescan.Key{Space: def.ID, Key: c.entry.Key})
		}
	}
	followed := keys[:linked]
	if len(keys) > linked && len(c.own) > 0 && len(c.transactions()) == 0 {
		followed = keys
		c.endf("Timers and jobs are matched by their keys, because only a transaction that writes a table is known as one.")
	}
	if len(followed) > 0 {
		if _, err := c.search(ctx, changescan.Query{Keys: followed}); err != nil {
			return err
		}
	}
	for i, key := range keys {
		c.findJob(ctx, key, i >= linked && !sameKey(key, c.entry))
	}
	return nil
}

func (c *collector) findJob(ctx context.Context, key changescan.Key, onlySameKey bool) {
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	name := c.definition(key.Space).Name
	q, err := jobs.Open(ctx, c.g, name)
	var l *jobs.Listing
	if err == nil {
		l, err = q.List(ctx, jobs.Selection{Key: key.Key, Limit: jobs.DefaultLimit})
	}
	switch {
	case errors.Is(err, grid.ErrDenied):
		c.endf(withheldEnd)
	case err != nil:
		c.endf("The jobs of queue %s are missing: %v.", name, err)
	default:
		for i := range l.Jobs {
			c.jobs = append(c.jobs, foundJob{l.Jobs[i], name, key.Key, onlySameKey})
		}
	}
}

// readers returns the one of the entry, or for a request all that can reject it.
func (c *collector) readers() (all []*cluster.Reader) {
	for i := range c.state.Readers {
		r := &c.state.Readers[i]
		if r.Name == c.definition(c.entry.Space).Source.Reader || c.entry.Space == 0 && r.Sink != 0 {
			all = append(all, r)
		}
	}
	return all
}

// askDatabase adds the rows, rejections and dead letters of a reader.
func (c *collector) askDatabase(ctx context.Context, reader *cluster.Reader) {
	q := source.TraceRequest{Do: source.DoTrace, Reader: reader.Name, RequestID: rejected.TraceText(c.requestID)}
	if c.entry.Space != 0 {
		q.Entry = source.TracedEntry{Space: c.definition(c.entry.Space).Name, Key: rejected.TraceText(string(c.entry.Key))}
	}
	for _, key := range c.subjectRows() {
		if def := c.definition(key.Space); def.Source.Reader == reader.Name {
			q.Rows = append(q.Rows, source.TracedRow{Space: def.Name, Key: key.Key})
		}
	}
	traced, err := c.trace(ctx, &q)
	if err == nil && reader.Sink != 0 {
		err = c.findLetters(ctx, reader.Name)
	}
	if err != nil {
		c.incomplete = true
		c.endf("The rows, rejections or dead letters of reader %s are missing: %v.", reader.Name, err)
	}
	c.rows = append(c.rows, traced.Rows...)
	for _, r := range traced.Rejections {
		if r.Entries = slices.DeleteFunc(r.Entries, func(e source.TracedEntry) bool { return !c.mayRead(e.Space) }); len(r.Entries) > 0 {
			c.rejections = append(c.rejections, r)
		}
	}
	if len(traced.Rejections) == source.MaxTracedRejections {
		c.endf("Only the last %d rejections are shown.", source.MaxTracedRejections)
	}
}

// trace asks the first member that can be reached. All have the same database, so a timeout ends the attempt.
func (c *collector) trace(ctx context.Context, q *source.TraceRequest) (traced source.Traced, err error) {
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	err = grid.ErrUnavailable
	for _, member := range c.state.Members {
		if member.State != cluster.Lost && errors.Is(err, grid.ErrUnavailable) && ctx.Err() == nil {
			err = c.ask(ctx, member.ID, q, &traced)
		}
	}
	return traced, err
}

// findLetters goes through the dead letters of a sink, for those of the subject and of the changes.
func (c *collector) findLetters(ctx context.Context, sink string) error {
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	var after grid.DeadLetterID
	for seen := 0; seen < maxLetters; {
		page, err := c.g.DeadLetters(ctx, sink, after, letterPage)
		if err != nil || len(page) == 0 {
			return err
		}
		for _, l := range page {
			if l.Space == c.definition(c.entry.Space).Name && bytes.Equal(l.Key, c.entry.Key) || slices.ContainsFunc(c.changes, func(change changescan.Change) bool {
				return !change.Withheld() && l.DeadLetterID == grid.DeadLetterID{Partition: change.Partition, Seq: change.Seq}
			}) {
				c.letters = append(c.letters, l)
			}
		}
		after, seen = page[len(page)-1].DeadLetterID, seen+len(page)
	}
	c.endf("Only the first %d dead letters of sink %s were searched.", maxLetters, sink)
	return nil
}

package grid

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/internal/readers"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// readerStatusTimeout is how long Readers waits for one member.
	readerStatusTimeout = 3 * time.Second
	// readerPartitionsTimeout is how long AddReader and AlterReader wait for the partitions.
	readerPartitionsTimeout = 30 * time.Second
	// restoredWait is how long AlterReader waits until the entries of rejected writes have their rows back.
	restoredWait = 15 * time.Second
)

type (
	// ReaderKind is a kind of database that readers take rows from: see Config.Readers. Package
	// reader/postgres has the one for PostgreSQL.
	ReaderKind = source.Kind
	// ReaderStatus is the progress of a reader.
	ReaderStatus = overview.Reader
	// ReaderComparison is the result of comparing a table with its space.
	ReaderComparison = readers.Comparison
)

// Errors about the spaces of readers, for errors.Is. The request had no effect.
var (
	// ErrLoading means that a reader is still loading the space, so what was asked for may not have
	// arrived. Retry, or use [Grid.WaitReader].
	ErrLoading error = handle.ErrLoading
	// ErrReadOnly means that a database owns the space's entries.
	ErrReadOnly error = handle.ErrReadOnly
)

// AddReader defines a reader, which fills spaces from the tables of a database. config holds the
// settings for the kind. A member first checks the database, its own memory, and that the spaces are
// empty or absent; if that fails, AddReader returns ErrInvalid and nothing is created. It returns before
// the tables are loaded, but only when every partition refuses writes to their spaces until then. If a partition
// has not got that far when ctx ends, or after 30 seconds, the error matches ErrIndeterminate, and the reader exists.
// Adding a reader again with the same settings is not an error, and waits for the partitions again.
func (g *Grid) AddReader(ctx context.Context, name, kind, config string) error {
	if err := cmp.Or(g.needLevel(ctx, space.LevelOrigins, "a reader"), g.router.Agree(ctx)); err != nil {
		return err
	}
	add := &cluster.AddReader{Name: name, Kind: kind, Digest: source.Digest(config)}
	if known := g.knownReader(name); known == nil || control.IsDeclared(known) { // otherwise the control group compares the digests
		if _, err := g.checkReader(ctx, add, config); err != nil {
			return err
		}
	}
	if _, err := g.router.Control(ctx, add); err != nil {
		return handle.AsRefusal(err)
	}
	return g.awaitReaderPartitions(ctx, name)
}

// CheckReader makes the checks of AddReader, or of AlterReader if the reader exists, and changes nothing.
// It blocks until the database has answered. The notes name what the database does by itself to the rows
// of tables that the grid owns, such as triggers and cascades, and the indexes and types that an existing space lacks.
func (g *Grid) CheckReader(ctx context.Context, name, kind, config string) (notes []string, err error) {
	if err := g.needLevel(ctx, space.LevelOrigins, "a reader"); err != nil {
		return nil, err
	}
	checked, err := g.checkReader(ctx, &cluster.AddReader{Name: name, Kind: kind}, config)
	return checked.Notes, err
}

// checkReader has a member check the settings of a reader, and completes its definition from the answer.
func (g *Grid) checkReader(ctx context.Context, def *cluster.AddReader, config string) (checked readers.Checked, err error) {
	if err := g.askAboutReader(ctx, &readers.Request{Do: readers.DoCheck, Reader: def.Name, Kind: def.Kind, Config: config}, &checked); err != nil {
		return checked, err
	}
	def.Config, def.SinkKind, def.SinkConfig = checked.Config, checked.SinkKind, checked.SinkConfig
	for _, b := range checked.Spaces {
		d, err := space.DecodeDefinition(b)
		if err != nil {
			return checked, err
		}
		def.Spaces = append(def.Spaces, d)
	}
	return checked, nil
}

// AlterReader replaces the settings of a reader. Tables are matched by their spaces. A new one is loaded
// as by AddReader. One that is left out keeps its entries, in an ordinary space. The others go on serving
// while their changes take effect; WaitReader blocks until they have.
//
// It returns ErrNotFound if there is no such reader, and ErrInvalid if a check fails or a setting cannot
// be altered. Before a table that the grid owns is left out, it fails as CheckDelivered does, and
// waits until rejected writes are undone, unless force is set. In all these cases nothing has changed. It needs space.LevelOrdered.
func (g *Grid) AlterReader(ctx context.Context, name, config string, force bool) error {
	if err := cmp.Or(g.needLevel(ctx, space.LevelOrdered, "altering a reader"), g.router.Agree(ctx)); err != nil {
		return err
	}
	r := g.knownReader(name)
	if r == nil || control.IsDeclared(r) {
		return readers.NoReader(name)
	}
	alter := &control.AlterReader{To: cluster.AddReader{Name: name, Kind: r.Kind, Digest: source.Digest(config)}}
	checked, err := g.checkReader(ctx, &alter.To, config)
	if err != nil {
		return err
	}
	if released := alter.Unwritten(g.router.State()); len(released) > 0 && !force {
		if err := g.CheckDelivered(ctx, name, released...); err != nil {
			return err
		}
		if err := g.awaitRestored(ctx, name); err != nil {
			return err
		}
	}
	alter.Before = checked.Before
	if _, err := g.router.Control(ctx, alter); err != nil {
		return handle.AsRefusal(err)
	}
	return g.awaitReaderPartitions(ctx, name)
}

// awaitRestored blocks until a reader with a shared table has undone the writes that its sink has rejected so far.
func (g *Grid) awaitRestored(ctx context.Context, name string) error {
	all, err := g.readerStatuses(ctx, "")
	shares := func(t overview.ReaderTable) bool { return t.Owner == string(source.OwnerShared) }
	if !slices.ContainsFunc(all, func(s ReaderStatus) bool { return s.Name == name && slices.ContainsFunc(s.Tables, shares) }) {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, restoredWait)
	defer cancel()
	if _, err := g.awaitCaughtUp(limited, name); err != nil {
		return &space.Error{
			Code: space.CodeUnreachable, Detail: "the entries of a table that is left out may still have rejected writes: " + err.Error(),
			Hint: "nothing was changed; repeat this when spacegrid reader wait succeeds, or force it",
		}
	}
	return nil
}

// awaitReaderPartitions blocks until a member has seen every partition tie the spaces of a reader to it. It asks the
// members in turn, since one may be cut off from a leader.
func (g *Grid) awaitReaderPartitions(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, readerPartitionsTimeout)
	defer cancel()
	for {
		lags := false
		for _, m := range g.Members() {
			if m.State == cluster.Lost {
				continue
			}
			asking, endAsking := context.WithTimeout(ctx, readerStatusTimeout)
			err := g.askMember(asking, m.ID, &readers.Request{Do: readers.DoAwait, Reader: name}, new(struct{}))
			endAsking()
			switch {
			case err == nil:
				return nil
			case errors.Is(err, ErrNotFound), errors.Is(err, ErrDenied):
				// A member of an earlier release lacks the request, and takes it for one about a sink without a name.
			default:
				lags = true
			}
		}
		if !lags {
			return nil
		}
		if !backoff.Pause(ctx, operateRetryInterval) {
			return fmt.Errorf("%w: reader %s has its settings, but some partitions have not confirmed that, and may accept writes "+
				"that do not reach its tables; see spacegrid doctor, and repeat this before anything writes to its spaces", ErrIndeterminate, name)
		}
	}
}

// Readers returns the status of every reader, in the order in which they were added. It asks all
// members, and blocks for up to three seconds if one does not answer.
func (g *Grid) Readers(ctx context.Context) ([]ReaderStatus, error) { return g.readerStatuses(ctx, "") }

// WaitReader blocks until a reader has loaded its tables, and has applied everything that the database
// had committed before the call, including changes of columns. In the tables that the grid owns, that is what the
// database has computed for the rows that the sink had written; call FlushSink first to cover all writes. If they are followed,
// it is also what other writers have changed, and the transactions that were rejected have become jobs. Entries that cannot
// become equal to their rows do not hold it up: ReaderStatus.Differences lists them afterwards. If no table is followed, the
// same goes for a database that has been away for two seconds. If a table has local reads, it then waits two seconds for their views.
//
// It also waits while the reader is failing. If ctx ends first, the error says what the reader is doing. It returns
// ErrNotFound if there is no such reader.
func (g *Grid) WaitReader(ctx context.Context, name string) error {
	status, err := g.awaitCaughtUp(ctx, name)
	if err != nil || !slices.ContainsFunc(status.Tables, func(t overview.ReaderTable) bool { return t.LocalReads }) {
		return err
	}
	return awaitLocalViews(ctx, name)
}

// awaitCaughtUp is WaitReader without the wait for local views. It returns the reader's last status.
func (g *Grid) awaitCaughtUp(ctx context.Context, name string) (ReaderStatus, error) {
	var target, term, round uint64
	reached := false // the target
	last := ReaderStatus{State: overview.ReaderStarting}
	for {
		all, err := g.readerStatuses(ctx, name)
		at := slices.IndexFunc(all, func(s ReaderStatus) bool { return s.Name == name })
		switch {
		case ctx.Err() != nil || errors.Is(err, ErrUnavailable):
		case err != nil:
			return last, err
		case at < 0:
			return last, readers.NoReader(name)
		default:
			last = all[at]
			rounds := overview.RoundsOf(&last)
			if last.Term != term || round == 0 || rounds.Asked < round {
				round = rounds.Asked
			}
			if last.State != overview.ReaderFollowing || last.Term != term || target == 0 {
				target, term = last.Head, last.Term // a new load may be of another server
			}
			followed := last.State == overview.ReaderFollowing && target != 0 && last.Position >= target
			if followed && !reached && slices.ContainsFunc(last.Tables, func(t overview.ReaderTable) bool { return t.Follow }) {
				round = rounds.Asked + 1 // the log has only named the rows, and the next round reads them
			}
			stopped := slices.ContainsFunc(last.Differences, func(text string) bool { return strings.Contains(text, source.LostColumns) })
			if reached = followed; (last.State == overview.ReaderLoaded || followed || stopped) && rounds.Done >= round {
				return last, nil
			}
		}
		if !backoff.Pause(ctx, operateRetryInterval) {
			return last, fmt.Errorf("grid: reader %s is still %s: %w", name, last.Describe(), ctx.Err())
		}
	}
}

// RefreshReader gives the entries of a table that the grid owns the values that some columns have in the database, as
// after a backfill in SQL. table names the table or its space. A field keeps a write that the sink has not delivered
// yet. It returns once the request is recorded, and WaitReader blocks until it has been carried out.
//
// It returns ErrNotFound if there is no such reader, and ErrInvalid for a table or column that the reader does not
// have. It needs space.LevelTables.
func (g *Grid) RefreshReader(ctx context.Context, name, table string, columns ...string) error {
	if err := g.needLevel(ctx, space.LevelTables, "reading columns again"); err != nil {
		return err
	}
	if table == "" || len(columns) == 0 {
		return &space.Error{Code: space.CodeInvalid, Detail: "a refresh without a table or columns", Hint: "nothing was changed; name the columns to read again"}
	}
	return g.askAboutReader(ctx, &readers.Request{Do: source.DoReload, Reader: name, Table: table, Columns: columns}, new(struct{}))
}

// VerifyReader compares every table of a reader with its space, row by row, while both stay in use.
// It waits for the reader as WaitReader does, and reads each table in full.
func (g *Grid) VerifyReader(ctx context.Context, name string) ([]ReaderComparison, error) {
	if err := g.needLevel(ctx, space.LevelOrigins, "a reader"); err != nil {
		return nil, err
	}
	var all []ReaderComparison
	err := g.askAboutReader(ctx, &readers.Request{Do: readers.DoVerify, Reader: name}, &all)
	return all, err
}

// RemoveReader stops a reader. Its spaces keep their entries and become ordinary spaces, whose writes never reach
// the tables. While a running unit declares them as tables, they refuse writes with ErrReadOnly. It blocks until
// the tables that the grid owns have all earlier writes, and the database has dropped what the reader
// created there. If ctx ends first, the removal goes on by itself. While the reader's sink has dead letters,
// it returns ErrConflict and changes nothing. Letters that arise during the removal hold it up.
//
// With force it waits for nothing. Writes that the tables lack then never reach them, and a replication
// slot stays in the database and retains its log. It returns ErrNotFound if there is no such reader.
func (g *Grid) RemoveReader(ctx context.Context, name string, force bool) error {
	if err := g.router.Agree(ctx); err != nil {
		return err
	}
	r := g.knownReader(name)
	if r == nil {
		return readers.NoReader(name)
	}
	if r.Sink != 0 && !force {
		// If the database is away, the host repeats this check when it returns.
		if err := g.CheckDelivered(ctx, name); errors.Is(err, ErrConflict) {
			return err
		}
	}
	if _, err := g.router.Control(ctx, &cluster.RemoveReader{Number: r.Number, Finish: force}); err != nil {
		return handle.AsRefusal(err)
	}
	last := ReaderStatus{State: overview.ReaderRemoving}
	for {
		if all, err := g.readerStatuses(ctx, ""); err == nil && ctx.Err() == nil {
			if now := g.knownReader(name); now == nil || now.Number != r.Number {
				return nil
			}
			if at := slices.IndexFunc(all, func(s ReaderStatus) bool { return s.Name == name }); at >= 0 {
				last = all[at]
			}
		}
		if !backoff.Pause(ctx, operateRetryInterval) {
			return fmt.Errorf("grid: reader %s has stopped, and its removal goes on; it is %s: %w", name, last.Describe(), ctx.Err())
		}
	}
}

func (g *Grid) knownReader(name string) *cluster.Reader {
	known := g.router.State().Readers
	if at := slices.IndexFunc(known, func(r cluster.Reader) bool { return r.Name == name }); at >= 0 {
		return &known[at]
	}
	return nil
}

// readerStatuses merges what the members know of the readers. The host of the reader fresh first
// measures the database's log.
func (g *Grid) readerStatuses(ctx context.Context, fresh string) ([]ReaderStatus, error) {
	if err := g.router.Agree(ctx); err != nil {
		return nil, err
	}
	state := g.router.State()
	if state.Level < space.LevelOrigins {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, readerStatusTimeout)
	defer cancel()
	parts, errs := make([]overview.ReaderReports, len(state.Members)), make([]error, len(state.Members))
	var asking sync.WaitGroup
	for i := range state.Members {
		if state.Members[i].State != cluster.Lost {
			asking.Go(func() {
				errs[i] = g.askMember(ctx, state.Members[i].ID, &readers.Request{Do: readers.DoStatus, Reader: fresh, Version: state.Version}, &parts[i])
			})
		}
	}
	asking.Wait()
	if at := slices.IndexFunc(errs, func(err error) bool { return errors.Is(err, ErrDenied) || errors.Is(err, ErrLogin) }); at >= 0 {
		return nil, errs[at]
	}
	var all []ReaderStatus
	for _, r := range state.Readers {
		s := overview.NewReader(r.Name, r.Kind)
		s.Merge(slices.Concat(parts...))
		all = append(all, s)
	}
	return all, nil
}

// askAboutReader sends a request to the first member that answers.
func (g *Grid) askAboutReader(ctx context.Context, q *readers.Request, answer any) error {
	err := errUnformed
	for _, m := range g.Members() {
		if m.State == cluster.Lost {
			continue
		}
		if err = g.askMember(ctx, m.ID, q, answer); !errors.Is(err, ErrUnavailable) || ctx.Err() != nil {
			break
		}
	}
	return err
}

// askMember sends a request, which changes nothing, and decodes the answer.
func (g *Grid) askMember(ctx context.Context, member MemberID, q *readers.Request, answer any) error {
	request, err := json.Marshal(q)
	if err != nil {
		return fmt.Errorf("grid: ask about a reader: %w", err)
	}
	svc, err := g.router.Member(ctx, member)
	if err != nil {
		return err
	}
	b, err := svc.Operate(ctx, request)
	if err != nil {
		return asUnavailable(ctx, err)
	}
	if err := json.Unmarshal(b, answer); err != nil {
		return fmt.Errorf("grid: the answer of member %s about a reader: %w", member, err)
	}
	return nil
}

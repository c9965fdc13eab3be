//go:build proof

package pgoracle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

const (
	// lease is long enough for the writes that must precede its end.
	lease        = 400 * time.Millisecond
	trafficPause = 10 * time.Millisecond
	// drawsPerTransaction bounds the attempts of a round, in which all keys may be frozen.
	drawsPerTransaction = 6
	// correctionTurns bounds how often the operator drops letters and corrects entries.
	correctionTurns = 4
)

// run is the life of one schema.
type run struct {
	*testing.T
	*stand
	gen *Generator
	db  *database
	app *client
	// story has everything that has happened, and counts how often each verdict and event has.
	story  []string
	counts map[string]int
	// jobs has those that the round has led to, and dump the tables at its start if they are to be set back.
	jobs map[Key]string
	dump []byte
}

func (s *stand) runSchema(t *testing.T, schema *Schema) {
	r := &run{T: t, stand: s, gen: NewGenerator(schema), db: &database{schema, t.Context(), s.conn}, app: &client{schema, t.Context(), s.g}, counts: map[string]int{}}
	config := schema.Config("env:" + dsnEnv)
	if schema.Distant {
		config = schema.Config("env:" + distantEnv)
	}
	defer func() {
		if t.Failed() {
			_ = r.db.exec("ROLLBACK") // an open transaction would keep other readers from making their slots
			t.Logf("to repeat: -oracle.seed=%d -oracle.schemas=1 -oracle.transactions=%d\n%s%s%s", schema.Seed, *transactions, schema.DDL, config, strings.Join(r.story, "\n"))
		}
	}()
	r.must(r.db.create())
	r.attach(config)
	for r.see(); r.counts["transactions"] < *transactions; {
		r.round(r.gen.NextRound(*transactions - r.counts["transactions"]))
	}
	r.gen.Expected, r.jobs = Expected{}, map[Key]string{}
	r.must(r.app.lookUp())
	o := r.read()
	o.LookedUp = true
	r.compare(o)
	r.detach()
	t.Log(r.counts)
}

func (r *run) must(err error) {
	r.Helper()
	labtest.Must(r.T, err)
}

func (r *run) notef(format string, args ...any) {
	r.story = append(r.story, fmt.Sprintf(format, args...))
}

func (r *run) mustRun(args ...string) {
	r.Helper()
	if failure := r.command(r.Context(), args...); failure != "" {
		r.Fatal(failure)
	}
}

// attach ties the grid to the tables.
func (r *run) attach(config string) {
	name := r.gen.Name()
	if r.gen.Reader {
		r.mustRun("reader", "add", name, "--config", config, "--wait")
		return
	}
	args := []string{"sink", "add", name, "--kind", "postgres", "--config", config}
	for _, t := range r.gen.Tables {
		_, err := r.g.CreateSpace(r.Context(), space.Definition{Name: r.gen.Space(t.Name), Shape: space.ShapeFields})
		r.must(err)
		args = append(args, "--space", r.gen.Space(t.Name))
	}
	r.mustRun(args...)
	r.mustRun("pump", "flush", name)
}

func (r *run) detach() {
	if r.gen.Reader {
		r.must(r.g.RemoveReader(r.Context(), r.gen.Name(), true))
	} else {
		r.must(r.g.RemoveSink(r.Context(), r.gen.Name()))
	}
	for _, t := range r.gen.Tables {
		r.must(r.g.DropSpace(r.Context(), r.gen.Space(t.Name)))
	}
	r.dropSlots()
	r.must(r.db.drop())
}

func (r *run) see() {
	rows, err := r.db.snapshot()
	r.must(err)
	r.gen.See(rows)
}

func (r *run) pause(paused bool) {
	r.must(r.g.AlterSink(r.Context(), r.gen.Name(), grid.SinkAlteration{Paused: &paused}))
}

func (r *run) round(round Round) {
	r.notef("-- %+v", round)
	r.counts[string(round.Event)]++
	if r.jobs = map[Key]string{}; round.Event == SetBack {
		r.dump = r.dumpTables()
	}
	if round.Paused {
		r.pause(true)
	}
	goal := r.counts["transactions"] + round.Transactions
	for range drawsPerTransaction * round.Transactions {
		if t := r.gen.Next(); len(t) > 0 && r.counts["transactions"] < goal {
			r.send(t, false)
		}
		if r.counts["transactions"] >= goal {
			break
		}
	}
	for try := 0; round.Invalid && try < drawsPerTransaction && r.gen.Expected.Doubtful == nil; try++ {
		if t := r.gen.Next(); len(t) > 0 {
			r.send(t, true)
		}
	}
	r.strike(round)
	if round.Paused {
		r.pause(false)
	}
	r.conclude(round)
}

// send tries a transaction in the reference, and commits it there if the grid takes it too.
func (r *run) send(t Transaction, last bool) {
	trial, err := r.db.try(t)
	r.must(err)
	verdict, end := r.gen.Judge(t, trial, last), "ROLLBACK"
	if verdict != Skip {
		err = r.app.commit(t)
		r.notef("%-6s %s", verdict, t)
		switch {
		case err == nil:
			r.gen.Acknowledged(t, trial, verdict)
			r.counts["transactions"]++
			if r.counts[string(verdict)]++; verdict == Commit {
				end = "COMMIT"
			}
		case errors.Is(err, grid.ErrLoading), errors.Is(err, space.CodeUnreachable.Err()), // a look-up may meet a lost connection
			verdict != Commit && (errors.Is(err, grid.ErrInvalid) || errors.Is(err, grid.ErrNotFound) || errors.Is(err, grid.ErrExists)):
			r.notef("       refused at once: %v", err)
			r.counts["refused"]++
		default:
			r.Fatalf("the grid fails with %v: %s", err, t)
		}
	}
	r.must(r.db.exec(end))
}

func (r *run) strike(round Round) {
	switch round.Event {
	case NoEvent:
	case Expiry:
		r.expire()
	case Migrate:
		r.migrate(round)
	case Disconnect:
		r.must(r.db.disconnect())
	case Crash:
		r.members.KillAll()
		r.restart()
	case ColdStart:
		r.coldStart(round)
	case OtherWriter, LostSlot:
		r.writeBySQL(round)
	case Restore, SetBack:
		r.restore(round)
	}
}

func (r *run) restart() {
	r.start(r.T)
	r.app.g = r.g
}

func (r *run) expire() {
	key, detach, ok := r.gen.NextLease()
	if !ok {
		return
	}
	table := r.gen.Table(key.Table)
	_, err := r.g.Renew(r.Context(), r.gen.Space(key.Table), []byte(key.ID), lease)
	r.must(err)
	began := time.Now()
	r.notef("       %s gets a lease", key)
	for _, t := range detach {
		r.send(t, false)
	}
	gone := func(context.Context) error {
		entries, err := r.app.entries(table)
		if err = errors.Join(err, r.app.writeOtherSpace()); err == nil && entries[key] != nil {
			err = errors.New("the entry is still there")
		}
		return err
	}
	if gone(r.Context()) == nil && table.ExpiryDeletes() && len(detach) > 0 {
		r.notef("       the lease has ended too early to tell the order")
		r.gen.Expected.AnyLetters, r.gen.Expected.Precision = true, Unknown
		for _, t := range detach {
			r.gen.Expected.Unordered = append(r.gen.Expected.Unordered, t[0].Key)
		}
	}
	for time.Since(began) < lease+trafficPause { // a command of another space is to be the first that finds it ended
		r.must(r.app.writeOtherSpace())
		time.Sleep(trafficPause)
	}
	labtest.Await(r.T, patience, "the lease ends", gone)
	if r.notef("       %s has expired", key); table.ExpiryDeletes() {
		r.must(r.db.exec(r.gen.SQL(&Write{Key: key, Kind: Delete})))
	} else {
		r.gen.Expired(key)
	}
}

func (r *run) migrate(round Round) {
	m := r.gen.NextMigration()
	if m.Flushed {
		if round.Paused {
			r.pause(false)
		}
		r.compare(r.settle())
	}
	r.notef("       %s", m.SQL)
	r.must(r.db.migrate(m.SQL))
	if m.Applied(); m.Resync {
		r.notef("       pump resync")
		r.must(r.g.ResyncSink(source.WithOverwrite(r.Context()), r.gen.Name()))
		r.gen.Expected.AnyLetters = true
	}
}

// coldStart does what the manual says if the sink has stopped.
func (r *run) coldStart(round Round) {
	r.must(r.members.StopAll())
	for _, m := range r.members.All() {
		r.must(m.RemoveLogs())
	}
	r.restart()
	r.pause(false)
	if strings.Contains(r.command(r.Context(), "pump", "flush", r.gen.Name()), source.MissedChanges) {
		r.chooseSide(round)
	}
}

// chooseSide resumes a sink that has stopped.
func (r *run) chooseSide(round Round) {
	name := r.gen.Name()
	if round.KeepGrid {
		r.notef("       reader resume --keep grid")
		failure := r.command(r.Context(), "reader", "resume", name, "--keep", "grid", "--yes")
		if strings.Contains(failure, "would cascade to entry") { // as the lost delete has done in the copy
			failure = r.command(r.Context(), "reader", "resume", name, "--keep", "grid", "--yes", "--force")
		}
		switch onMiss := slices.ContainsFunc(r.gen.Tables, func(t *Table) bool { return t.OnMiss }); {
		case failure == "", strings.Contains(failure, "entries differ from their rows"): // the comparison asks for the reason
			r.gen.Expected.AnyLetters, r.gen.Expected.Precision = true, Resynced
			return
		case !onMiss || !strings.Contains(failure, "on a miss"):
			r.Fatal(failure)
		}
	}
	r.notef("       reader resume --keep database")
	r.mustRun("reader", "resume", name, "--keep", "database", "--yes")
	r.gen.Expected.Precision = Unknown
	r.gen.Reloaded()
}

// settle runs the commands that promise equality, and reads both sides.
func (r *run) settle() *Observed {
	flush, wait := r.command(r.Context(), "pump", "flush", r.gen.Name()), ""
	if r.gen.Reader {
		wait = r.command(r.Context(), "reader", "wait", r.gen.Name())
	}
	o := r.read()
	o.Flush, o.Wait = flush, wait
	return o
}

func (r *run) read() *Observed {
	o := &Observed{Letters: map[Key]string{}, Jobs: r.jobs}
	if r.gen.Shared {
		r.must(r.app.takeJobs(r.jobs))
	}
	var errs [3]error
	o.Entries, errs[0] = r.app.entries(r.gen.Tables...)
	o.Rows, errs[1] = r.db.rows(r.gen.Name())
	o.Reference, errs[2] = r.db.rows(referenceSchema)
	r.must(errors.Join(errs[:]...))
	for _, l := range r.letters() {
		if k := r.app.keyOf(&l); o.Letters[k] == "" {
			o.Letters[k] = l.Reason
		}
	}
	return o
}

// letters outlasts connections that were cut.
func (r *run) letters() (letters []grid.DeadLetter) {
	labtest.Await(r.T, patience, "list the dead letters", func(context.Context) (err error) {
		letters, err = r.app.letters()
		return err
	})
	return letters
}

func (r *run) compare(o *Observed) {
	const shown = 8
	r.counts["comparisons"]++
	if found := r.gen.Compare(o); len(found) > 0 {
		r.Fatalf("broken promises: %d\n%s\nflush: %q\nwait: %q\nletters: %q\njobs: %q", len(found), strings.Join(found[:min(shown, len(found))], "\n"), o.Flush, o.Wait, o.Letters, o.Jobs)
	}
}

// conclude compares, has the operator settle what was reported, and gives the next round a reference that equals the tables.
func (r *run) conclude(round Round) {
	o, e := r.settle(), r.gen.Expected
	r.compare(o)
	keys := slices.Concat(SortedKeys(o.Letters), e.Strays, e.Unordered)
	for turn := 0; len(keys) > 0 && (turn == 0 || len(o.Letters) > 0); turn++ {
		if turn == correctionTurns {
			r.Fatalf("dead letters remain: %q", o.Letters)
		}
		if turn > 0 || !round.CorrectFirst {
			r.dropLetters()
		}
		keys = append(keys, SortedKeys(o.Letters)...)
		o = r.correct(keys)
	}
	if len(keys) > 0 {
		r.gen.Expected, o.Jobs = Expected{Precision: Unknown}, nil
		r.compare(o)
	}
	if len(keys) > 0 || e.Doubtful != nil || e.Precision != Exact {
		r.must(r.db.adopt())
	}
	r.see()
}

func (r *run) dropLetters() {
	for {
		letters := r.letters()
		at := slices.IndexFunc(letters, func(l grid.DeadLetter) bool { return !l.Parked })
		if at < 0 {
			return
		}
		r.notef("       pump dead drop: %s", r.app.keyOf(&letters[at]))
		if err := r.g.DropDeadLetter(r.Context(), r.gen.Name(), letters[at].DeadLetterID); !errors.Is(err, grid.ErrNotFound) {
			r.must(err)
		}
	}
}

// correct gives some entries their rows back.
func (r *run) correct(keys []Key) *Observed {
	set := map[Key]bool{}
	for _, k := range keys {
		set[k] = true
	}
	if r.gen.Reader {
		r.must(r.g.WaitReader(r.Context(), r.gen.Name())) // a migration may have waited for the letters
	}
	if t := r.gen.Corrections(SortedKeys(set), r.read()); len(t) > 0 {
		r.notef("%-6s %s", "fix", t)
		r.must(r.app.commit(t))
	}
	r.gen.Reloaded(keys...)
	return r.settle()
}

//go:build proof

package sites

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

// traffic says whether the clients write at the new primary before the tail is recovered.
type traffic bool

const quiet, busy traffic = false, true

// farWrites is how often a worker writes to an eventual space while there is no primary.
const farWrites = 20

// After kill -9 of the primary, the promoted site has whole transactions and every write from before the printed time. Its state and
// the tail together have every acknowledged write. Without new writes a recovery makes the sites equal, and with them it overwrites
// none. The last failover follows an outage of the storage in which the changelog was trimmed.
func TestFailovers(t *testing.T) {
	s := newStage(t, newS3(t))
	s.addTable()
	var lost int
	for i := range *failovers {
		last := i == *failovers-1
		lost += s.failOver(traffic((i+i/2)%2 == 1 && !last), last) // each site fails in both ways
	}
	if lost == 0 {
		t.Error("no failover has lost a write, so nothing was recovered")
	}
}

// failover is one round of a test of failovers.
type failover struct {
	*stage
	load    *load
	old     *site
	guest   string // a user who is removed just before the kill
	file    string
	tail    []tailLine
	resumed state // of the new primary, before the recovery
}

// failOver kills the primary under load, promotes the standby, recovers the tail, and lets the old site rejoin. It returns the
// number of the load's entries in the tail.
func (s *stage) failOver(mode traffic, trimmed bool) (lost int) {
	began, items := time.Now(), s.jumpClocks()
	var o loadOptions
	if mode == busy {
		o.far = s.dial(s.primary, s.standby)
	}
	f := failover{stage: s, load: s.startLoad(s.client, newLedger(), o), old: s.primary, guest: fmt.Sprint("leaver", s.rounds)}
	s.mustRun(s.primary, "user", "add", f.guest, "read:default")
	f.load.awaitProgress()
	s.awaitStored()
	s.awaitFollowing(s.standby)
	heal := func() {}
	if trimmed {
		heal = s.storage.cutOff(f.old.name)
		f.load.awaitProgress()
		s.fillChangelog()
	}
	f.load.awaitProgress()
	s.mustRun(s.primary, "user", "remove", f.guest)
	f.old.KillAll()
	killed := time.Now()
	heal()

	until, serving := f.promote(mode)
	f.resumed = s.observe(s.client)
	s.audit("after the promotion", f.load.ledger, f.resumed, func(c call) bool { return c.acknowledged.Before(until) || c.begun.After(killed) })
	s.auditTimed(items)
	rows := s.rows()

	must(s, f.old.StartAll())
	f.file, f.tail = s.saveTail(f.old)
	s.auditWithTail(f.load, f.resumed, f.tail)
	f.repeatRevocation()
	if mode == quiet {
		f.recoverAll()
	} else {
		f.recoverAround()
	}
	f.resumeTable(rows)
	s.rejoin(f.old)
	s.dropTimed()
	for i := range f.tail {
		if e := f.tail[i].Entry; e != nil && judged(e.Space) {
			lost++
		}
	}
	s.Logf("round %d, new writes %t: %s serves %s after the kill, and lacked %d entries of the last %s; the round took %s", s.rounds, mode, s.primary.name,
		serving.Sub(killed).Round(time.Millisecond), lost, killed.Sub(until).Round(time.Millisecond), time.Since(began).Round(time.Second))
	return lost
}

// promote promotes the standby, and stops the load before or after that. It returns the time that the command has printed.
func (f *failover) promote(mode traffic) (until, serving time.Time) {
	far := f.load.prefix + "far"
	if mode == quiet {
		f.load.abort()
	} else {
		f.writeWithoutAPrimary(far)
	}
	var printed struct {
		Until time.Time `json:"until"`
	}
	f.ask(&printed, nil, "site", "promote", f.standby.name, "--yes")
	f.changeRoles()
	if serving = time.Now(); mode == busy {
		f.load.awaitProgress()
		f.load.stop()
		if x, err := f.load.spaces[eventualSpace].Read(f.Context(), far); err != nil || x.N != farWrites {
			f.Fatalf("%d pending additions have become %d, %v", farWrites, x.N, err)
		}
	}
	return printed.Until, serving
}

// writeWithoutAPrimary has the far worker write and read an eventual space in its own memory.
func (f *failover) writeWithoutAPrimary(key string) {
	ctx, eventual := f.Context(), f.load.eventual
	must(f, eventual.Write(ctx, item{ID: key}))
	for range farWrites {
		must(f, eventual.Change(ctx, key, grid.Add("n", 1)))
	}
	if x, err := eventual.Read(ctx, key); err != nil || x.N != farWrites {
		f.Fatalf("the worker reads %d of its %d additions, %v", x.N, farWrites, err)
	}
}

// saveTail waits until a former primary is sealed, and saves its tail. Before that, it must refuse to rejoin.
func (s *stage) saveTail(old *site) (file string, lines []tailLine) {
	s.awaitReplaced(old)
	if _, err := s.run(old, "site", "rejoin"); exitStatus(err) != exitConflict {
		s.Fatalf("a rejoin before the tail is saved: %v", err)
	}
	text := s.mustRun(old, "site", "tail")
	lines, err := parseTail(text)
	file = s.path("lost.jsonl")
	must(s, errors.Join(err, os.WriteFile(file, text, 0o600)))
	return file, lines
}

// auditWithTail checks that a state and a tail together have every acknowledged write, once.
func (s *stage) auditWithTail(l *load, now state, tail []tailLine) {
	s.Helper()
	h := now.without(s.settled).holdings()
	h.addTail(tail)
	s.failOn("the state with the tail", l.ledger.judge(h, always, l.eventualKey()))
}

func (s *stage) rejoin(old *site, flags ...string) {
	s.mustRun(old, append([]string{"site", "rejoin"}, flags...)...)
	s.awaitFollowing(old)
}

// repeatRevocation checks that the tail begins with the removal of the guest if the failover has undone that, and only then.
func (f *failover) repeatRevocation() {
	listed, undone := f.tail[1].Revoked != nil && f.tail[1].Revoked.User == f.guest, f.hasUser(f.guest)
	if listed != undone {
		f.Fatalf("the removal of %s is undone: %t, and listed first: %t", f.guest, undone, listed)
	}
	if undone {
		f.mustRun(f.primary, "user", "remove", f.guest)
	}
}

// recoverAll recovers a tail that has no conflict. The sites must then be equal.
func (f *failover) recoverAll() {
	f.finishHeldJobs()
	f.mustRun(f.primary, "site", "recover", f.file, "--dry-run")
	f.wantUnchanged("a dry run")
	f.mustRun(f.primary, "site", "recover", f.file)
	old := f.dial(f.old)
	was, now := f.observe(old), f.settle("after the recovery", f.load.ledger)
	must(f, old.Close())
	f.failOn("the two sites", was.differences(now, false), now.without(was).differences(was, false))
	f.resumed = now
	f.mustRun(f.primary, "site", "recover", f.file)
	f.wantUnchanged("a second recovery")
}

// finishHeldJobs acknowledges the jobs that were running at the fork and have finished in the tail. They are still claimed, so
// their lines would be conflicts, and are deleted from the file.
func (f *failover) finishHeldJobs() {
	text, err := os.ReadFile(f.file)
	must(f, err)
	var kept []byte
	for i, line := range slices.Collect(bytes.Lines(text)) {
		if e := f.tail[i].Entry; e != nil && e.Space == jobSpace && e.Fork != nil && e.Lost == nil {
			claim, _ := f.load.claims.Load(f.tail[i].key())
			if held, ok := claim.(*grid.Claim); ok && held.Ack(f.Context()) == nil {
				continue
			}
		}
		kept = append(kept, line...)
	}
	must(f, os.WriteFile(f.file, kept, 0o600))
	f.resumed = f.observe(f.client)
}

func (f *failover) wantUnchanged(by string) {
	f.Helper()
	now := f.observe(f.client)
	f.failOn(by, f.resumed.differences(now, true), now.without(f.resumed).differences(f.resumed, true))
}

// recoverAround recovers a tail after new writes. An entry whose version is not the fork's must be reported and left alone, and every
// other must get its lost value.
func (f *failover) recoverAround() {
	kept, free := f.resumed.without(nil), map[string]*tailValue{}
	conflicts := map[string]bool{}
	for i := range f.tail {
		e := f.tail[i].Entry
		if e == nil || e.Skip != "" || !judged(e.Space) {
			continue
		}
		key := f.tail[i].key()
		if is, exists := f.resumed[key]; exists != (e.Fork != nil) || exists && is.version != e.Fork.Version {
			conflicts[key] = true
		} else {
			free[key] = e.Lost
			delete(kept, key)
		}
	}
	if len(conflicts) > 0 {
		if _, err := f.run(f.primary, "site", "recover", f.file); exitStatus(err) != exitConflict {
			f.Fatalf("a recovery with %d conflicts: %v", len(conflicts), err)
		}
		f.wantUnchanged("a refused recovery")
	}
	printed := f.mustRun(f.primary, "site", "recover", f.file, "--skip-conflicts")
	now := f.observe(f.client)
	faults := kept.differences(now, true)
	for key := range conflicts {
		_, stays := f.resumed[key]
		if _, exists := now[key]; exists != stays || !bytes.Contains(printed, bytes.Replace([]byte(key+": "), []byte("/"), []byte(" "), 1)) {
			faults = append(faults, "the conflict at "+key+" was written, or not printed")
		}
	}
	for key, lost := range free {
		// A job that the new primary has claimed keeps its version, and is a conflict too.
		if is, exists := now[key]; (exists != (lost != nil) || is.N != lost.n()) && !bytes.Contains(printed, []byte(jobSpace+" "+is.ID+": ")) {
			faults = append(faults, key+" has no conflict, and was not recovered")
		}
	}
	f.failOn("after --skip-conflicts", faults)
	f.settled = now
}

// resumeTable checks that the table has been left alone since the failover, and then makes it equal to the grid.
func (f *failover) resumeTable(rows state) {
	if now := f.rows(); !f.isPaused(tableSink) || len(slices.Concat(rows.differences(now, false), now.differences(rows, false))) > 0 {
		f.Fatal("the sink is not paused, or the table has changed since the failover")
	}
	if _, err := f.run(f.primary, "pump", "resume", tableSink); err != nil { // it is ahead
		await(f, "resync the table", func(context.Context) error { return failure(f.run(f.primary, "pump", "resync", tableSink, "--yes")) })
	}
	f.auditTable(f.settled)
}

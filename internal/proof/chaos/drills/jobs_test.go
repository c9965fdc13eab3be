//go:build proof

package drills

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/processingunit"
)

type mail struct {
	ID string `grid:"id,key"`
}

// work runs a unit as a worker in the test's process.
func (s *stage) work(u *processingunit.Unit) {
	g, err := grid.Dial(s.t.Context(), s.Member(0).Addr())
	s.must(err)
	s.t.Cleanup(func() { g.Close() })
	s.must(u.DeployWorkers(s.t.Context(), g))
}

// failsUntil returns a job's function that fails until mended is set.
func failsUntil[T any](mended *atomic.Bool) func(context.Context, *processingunit.Job[T]) error {
	return func(context.Context, *processingunit.Job[T]) error {
		if mended.Load() {
			return nil
		}
		return errors.New("the mail server is down")
	}
}

func mailer(mended *atomic.Bool) *processingunit.Unit {
	u := processingunit.New("post")
	processingunit.Claim(u, processingunit.Space[mail](u, "mails"), failsUntil[mail](mended), processingunit.WorkOptions{Attempts: 1})
	return u
}

func jobsDead(t *testing.T) trouble {
	s, mended := start(t, 1), new(atomic.Bool)
	s.work(mailer(mended))
	s.run(`spacegrid write mails '{"id":"m-1"}'`)
	return trouble{s, "queue mails", func() { mended.Store(true) }}
}

func jobsOld(t *testing.T) trouble {
	s, mended := start(t, 1), new(atomic.Bool)
	mended.Store(true)
	u := mailer(mended)
	s.work(u)
	u.Drain()
	s.run(`spacegrid write mails '{"id":"m-1"}'`)
	time.Sleep(overview.OldJob)
	return trouble{s, "queue mails", func() { s.work(mailer(mended)) }}
}

func queueUnfit(t *testing.T) trouble {
	s := start(t, 1)
	s.work(mailer(new(atomic.Bool)))
	s.run(`spacegrid space alter mails --memory-limit 64MiB`)
	return trouble{s, "queue mails", nil}
}

func scheduleLate(t *testing.T) trouble {
	s, mended, u := start(t, 1), new(atomic.Bool), processingunit.New("post")
	processingunit.Every(u, "report", "@every 2s", failsUntil[processingunit.Tick](mended), processingunit.WorkOptions{Pause: time.Minute})
	s.work(u)
	time.Sleep(overview.LateRun)
	return trouble{s, "schedule post/report", func() { mended.Store(true) }}
}

// The ticket shop's bank is down until its payments are dead. The console and doctor name the queue and the
// error, and one click retries the payments. Their deaths have freed the seats, so each is charged and refunded once.
func TestConsoleRetriesDeadJobs(t *testing.T) {
	const orders = 12
	all := figures(t)
	s := plan(t, 3)
	s.must(exec.Command("go", "build", "-o", s.Folder(), "../../../../examples/tickets", "../../../../examples/tickets/bank").Run())
	bank, program := s.free(1)[0], filepath.Join(s.Folder(), "member")
	// The lab passes the subcommand serve, which the shop does not have.
	s.must(os.WriteFile(program, fmt.Appendf(nil, "#!/bin/sh\nshift\nexec %s/tickets --bank %s --hold 30m \"$@\"\n", s.Folder(), bank), 0o700))
	for _, m := range s.All() {
		m.Use(program)
	}
	s.up()
	s.run(`spacegrid call tickets open gala '{"show":"gala","seats":100}'; spacegrid space alter payments --max-attempts 3`)
	u := processingunit.NewWith("tickets", processingunit.Config{Version: "2.1.0"})
	processingunit.Every(u, "report", "TZ=Europe/Berlin 30 2 * * *", func(context.Context, *processingunit.Job[processingunit.Tick]) error { return nil }, processingunit.WorkOptions{})
	s.work(u)
	for range orders {
		s.run(`spacegrid call tickets buy gala "$(spacegrid call tickets hold gala '{"show":"gala"}')"`)
	}
	s.run(`spacegrid call tickets hold gala '{"show":"gala"}'`) // its timer waits
	s.await(time.Minute, func() error {
		return errorOf(s.shell("spacegrid query payments-dead --addr " + s.Member(0).Addr() + " | grep -q gala"))
	})
	all["doctor_after_s"] = s.await(raisedWithin, func() error {
		return errorOf(s.shell("spacegrid doctor --addr " + s.Member(0).Addr() + " | grep 'Queue payments has .* dead job.*connection refused'"))
	}).Seconds()
	s.await(time.Minute, func() error {
		return errorOf(s.shell(fmt.Sprintf("spacegrid jobs list --addr %s | grep -E '^payments +0 +0 +0 +%d '", s.Member(0).Addr(), orders)))
	})
	t.Log(s.run("spacegrid doctor; spacegrid unit list; spacegrid unit status tickets; spacegrid jobs list payments --limit 2; spacegrid top; spacegrid top seats"))

	s.beside("bank", filepath.Join(s.Folder(), "bank"), "--listen", bank, "--file", filepath.Join(s.Folder(), "bank.jsonl"))
	s.await(time.Minute, func() error { return errorOf(s.shell("curl -s http://" + bank)) })
	s.browse("jobs.js", all)

	books, seats := s.run("cat bank.jsonl"), s.run("spacegrid query seats --limit 100 -o json")
	if strings.Count(books, `"what":"charge"`) != orders || strings.Count(books, `"what":"refund"`) != orders || strings.Count(seats, `"free"`) != 99 {
		t.Errorf("the books are\n%s\nand the seats\n%s", books, seats)
	}
}

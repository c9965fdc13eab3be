//go:build proof

package closed

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/cert"
)

// crowd repeats requests, each some fifty times a second.
type crowd struct {
	sync.WaitGroup
	over atomic.Bool
}

func (c *crowd) repeat(request func()) {
	c.Go(func() {
		for !c.over.Load() {
			request()
			time.Sleep(20 * time.Millisecond)
		}
	})
}

func (c *crowd) stop() {
	c.over.Store(true)
	c.Wait()
}

// The authority is replaced, users lose their rights and leaders are killed, all under load.
// Nobody else has an error, and no right is used for more than a second after it has gone.
func TestChangesUnderLoad(t *testing.T) {
	all, next := three(t), t.TempDir()
	first := all[0]
	must(t, cert.NewAuthority(next))
	authority := first.read(filepath.Join(next, "ca.crt"))
	issuer := func(p *process) string { return strings.Fields(p.admin("cert status"))[8] }
	before := issuer(first)
	first.admin("user add other write:default --password-stdin")
	other := first.handle(grid.Login{User: "other", Password: password, CAFile: first.ca()}.Dial)
	var served, failed atomic.Int64
	count := func(err error) {
		if served.Add(1); err != nil && failed.Add(1) < 5 {
			t.Errorf("somebody else notices: %v", err)
		}
	}
	var others crowd
	defer others.stop()
	for i := range 4 {
		others.repeat(func() { count(write(t.Context(), other, fmt.Sprint("k", i))) })
	}
	var latest time.Duration
	for round, step := range []struct {
		file    string
		content []byte
	}{
		{"ca.crt", append(first.read(first.ca()), authority...)}, {}, {"ca.key", first.read(filepath.Join(next, "ca.key"))}, {}, {"ca.crt", authority}, {},
	} {
		for _, p := range all {
			if file := filepath.Join(p.dir, "certs", step.file); step.file != "" {
				must(t, errors.Join(os.WriteFile(file+".new", step.content, 0o600), os.Rename(file+".new", file)))
			}
		}
		latest = max(latest, cutOff(t, all, round, count))
	}
	for _, p := range all {
		if issuer(p) == before {
			t.Error("a member has a certificate of the old authority")
		}
	}
	others.stop()
	first.admin("status --verify")
	if latest > time.Second {
		t.Errorf("a right was used %v after it had gone", latest)
	}
	figure(t, "requests_of_others", float64(served.Load()))
	figure(t, "errors_of_others", float64(failed.Load()))
	figure(t, "right_used_after_ms", float64(latest.Milliseconds()))
}

// cutOff kills the leader of the control group and takes a busy user's right. It returns for how
// long after that the user was served.
func cutOff(t *testing.T, all []*process, round int, count func(error)) time.Duration {
	leader, name := controlLeader(all[0]), fmt.Sprint("u", round)
	killed, door, desk := all[leader], all[(leader+1)%3], all[(leader+2)%3]
	desk.admin("user add " + name + " write:default --password-stdin")
	g := door.handle(grid.Login{User: name, Password: password, CAFile: door.ca()}.Dial)
	client, other, ctx := door.redis(name, door.trust()), door.redis("other", door.trust()), t.Context()
	var last [3]atomic.Int64
	note := func(way int, err error) {
		if err == nil {
			last[way].Store(time.Now().UnixNano())
		}
	}
	var load crowd
	defer load.stop()
	load.repeat(func() { count(other.Incr(ctx, "n").Err()) })
	load.repeat(func() { note(0, client.Set(ctx, name, 1, 0).Err()) })
	load.repeat(func() { note(1, write(ctx, g, name+"a", name+"b", name+"c")) })
	w, err := g.Watch(ctx, grid.DefaultSpace, grid.WatchOptions{})
	must(t, err)
	defer g.Close()
	load.Go(func() {
		for _, err := range w.Events(ctx) {
			note(2, err)
		}
	})
	if !within(time.Minute, func() bool { return min(last[0].Load(), last[1].Load(), last[2].Load()) > 0 }) {
		t.Fatal("the user is not served to begin with")
	}
	users := desk.admin("user list")
	killed.child.Kill()
	// The command waits for the dead member. The time counts from when the others have agreed.
	command := desk.command([]string{"user disable " + name, "user revoke " + name + " write:default"}[round%2])
	gone := time.Now()
	must(t, command.Start())
	within(time.Minute, func() bool { gone = time.Now(); return desk.admin("user list") != users })
	killed.start(killed.line...).ready() // with the users that it had
	note(0, killed.redis(name, killed.trust()).Get(ctx, name).Err())
	must(t, command.Wait())
	time.Sleep(2 * time.Second)
	return time.Unix(0, max(last[0].Load(), last[1].Load(), last[2].Load())).Sub(gone)
}

func controlLeader(p *process) int {
	var status struct {
		Groups []struct {
			Leader string `json:"leader"`
		} `json:"groups"`
	}
	g := p.handle(access.AdminDialer(p.dir))
	within(time.Minute, func() bool {
		b, err := g.Inspect(p.Context(), "m0", "status")
		return err == nil && json.Unmarshal(b, &status) == nil && status.Groups[0].Leader != ""
	})
	return int(status.Groups[0].Leader[1] - '0')
}

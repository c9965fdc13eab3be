package elastic

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/workload"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

const (
	// enoughStrikes is how often each must have hit for the outcome not to be unknown.
	enoughStrikes = 3
	// strikeTries bounds the moves for one hit, and trapTime how long each may take to its step.
	strikeTries = 5
	trapTime    = 10 * time.Second
	trapEvery   = 2 * time.Millisecond
	sprung      = ".sprung"
)

// Trap is a member's log. When the member tells of the step of a move that a file names, it
// renames the file and stands still until that is gone: a step of a millisecond could not be hit
// otherwise.
type Trap struct {
	Log  io.Writer
	File string
}

func (t *Trap) Write(line []byte) (int, error) {
	n, err := t.Log.Write(line)
	if !bytes.Contains(line, []byte(scale.MoveMessage)) {
		return n, err
	}
	step, unset := os.ReadFile(t.File)
	if unset == nil && bytes.Contains(line, []byte(" step="+string(step)+" ")) && os.Rename(t.File, t.File+sprung) == nil {
		awaitFile(t.File+sprung, false)
	}
	return n, err
}

// awaitFile reports whether a file has come to be there, or gone, within trapTime.
func awaitFile(path string, there bool) bool {
	for began := time.Now(); time.Since(began) < trapTime; time.Sleep(trapEvery) {
		if _, err := os.Stat(path); (err == nil) == there {
			return true
		}
	}
	return false
}

func (r *run) trap() string { return filepath.Join(r.Folder, "trap") }

// strikes kills the leader of the source, the target and the control group at each step of a move.
func (r *run) strikes(ctx context.Context) error {
	least := r.Rounds
	var acts []act
	for _, step := range scale.Steps {
		acts = append(acts, r.step("killed at "+step, func(ctx context.Context) error {
			for victim := range 3 {
				hits := 0
				for tries := 0; hits < r.Rounds && tries < strikeTries*r.Rounds; tries++ {
					hit, err := r.strike(ctx, step, victim)
					if err = errors.Join(err, os.RemoveAll(r.trap()), os.RemoveAll(r.trap()+sprung)); err != nil {
						return err
					}
					if hit {
						hits++
					}
					if err := inOrder(ctx, rest(rand.N(500*time.Millisecond)), r.join(0, 1, 2), r.settled(3)); err != nil {
						return err
					}
				}
				least = min(least, hits)
			}
			return nil
		}))
	}
	err := inOrder(ctx, r.loaded(acts...), r.quiet)
	r.result.Figures["least_hits"], r.result.Figures["killed"] = float64(least), float64(r.lab.Killed())
	if least < enoughStrikes {
		r.result.Outcome = workload.Undecided
	}
	return err
}

// strike begins a move and reports whether the victim was killed at the step.
func (r *run) strike(ctx context.Context, step string, victim int) (bool, error) {
	if err := errors.Join(r.lab.Died(), r.g.Router().Agree(ctx), os.WriteFile(r.trap(), []byte(step), 0o644)); err != nil {
		return false, err
	}
	s := r.g.Router().State()
	p := rand.IntN(len(s.Table))
	from := int(s.Table[p])
	to := from%len(s.Groups) + 1
	if err := manage.Move(ctx, r.g, strconv.Itoa(p), to); err != nil || !awaitFile(r.trap()+sprung, true) {
		return false, err
	}
	for _, m := range r.lab.All() {
		var its memberStatus
		if m.Ask(ctx, "status", &its) != nil {
			continue
		}
		for _, g := range its.Groups {
			if g.Serving && g.Group == []int{from, to, 0}[victim] {
				m.Kill()
				return true, nil
			}
		}
	}
	return false, nil
}

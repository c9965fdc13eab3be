package lab

import (
	"sync"

	"github.com/spacegrid/spacegrid/internal/sys/process"
)

// Process is the process of a member, or of a program beside the members.
type Process = process.Process

// processes are all those of one lab.
type processes struct {
	mu  sync.Mutex
	all []*Process
}

func (ps *processes) add(p *Process) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.all = append(ps.all, p)
}

// killed counts the processes that ended by SIGKILL.
func (ps *processes) killed() int {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	n := 0
	for _, p := range ps.all {
		if p.Killed() {
			n++
		}
	}
	return n
}

// end kills what still runs, frozen or not.
func (ps *processes) end() {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, p := range ps.all {
		if p.Running() {
			p.Kill()
		}
	}
}

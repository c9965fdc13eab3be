package surge

import (
	"errors"
	"fmt"
)

// Processors are the numbers of the processors that a run with Config.Pin has given to each side.
type Processors struct {
	Members   []int `json:"members"`
	Generator []int `json:"generator"`
	all       []int
}

// splitProcessors gives the first half of this process's processors to the members, and the rest to the generator.
func splitProcessors() (*Processors, error) {
	all, err := ownProcessors()
	switch {
	case err != nil:
		return nil, fmt.Errorf("surge: read the processors of this process: %w", err)
	case len(all) < 2:
		return nil, errors.New("surge: members and generator need a processor each (leave out pin)")
	}
	return &Processors{Members: all[:len(all)/2], Generator: all[len(all)/2:], all: all}, nil
}

// startOn calls start while this process runs on some processors, which its children inherit. It then moves it to those
// of the generator. Without pinning, it only calls start.
func (p *Processors) startOn(choose func(*Processors) []int, start func() error) error {
	if p == nil {
		return start()
	}
	if err := moveTo(choose(p)); err != nil {
		return err
	}
	return errors.Join(start(), moveTo(p.Generator))
}

func (p *Processors) ofMembers() []int { return p.Members }
func (p *Processors) ofWorkers() []int { return p.all }

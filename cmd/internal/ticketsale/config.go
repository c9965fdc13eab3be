package ticketsale

import (
	"fmt"
	"io"
	"math/rand/v2"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

const (
	minSeats   = 100
	maxSeats   = 1_000_000
	maxBuyers  = 1_000_000
	maxSeconds = 600
)

// Config describes one sale. [Config.Register] sets the defaults.
type Config struct {
	// MemberCommand are the arguments with which this program runs a member. Those of package lab follow them.
	MemberCommand []string
	// Prepare is called before the members start. It may be nil.
	Prepare func(*lab.Lab)
	// Progress receives the phases of the sale, and its counters once a second.
	Progress io.Writer

	seats   int
	buyers  int
	members int
	seconds int
	seed    uint64
	keep    bool
}

// FlagSet is what the flag sets of the standard library and of cobra have in common.
type FlagSet interface {
	IntVar(p *int, name string, value int, usage string)
	Uint64Var(p *uint64, name string, value uint64, usage string)
	BoolVar(p *bool, name string, value bool, usage string)
}

// Register adds the flags of a sale to a flag set.
func (c *Config) Register(flags FlagSet) {
	flags.IntVar(&c.seats, "seats", 30000, "seats of the venue")
	flags.IntVar(&c.buyers, "buyers", 9000, "buyers in the burst")
	flags.IntVar(&c.members, "members", 3, "member processes, 3 to 5")
	flags.IntVar(&c.seconds, "seconds", 12, "length of the burst")
	flags.Uint64Var(&c.seed, "seed", 0, "seed of the buyers' arrivals and choices (default: drawn)")
	flags.BoolVar(&c.keep, "keep", false, "leave the data directory, with the members' logs")

	// Drawn after the registration, so that the help does not show it as the default.
	c.seed = rand.Uint64N(1 << 32)
}

// Check returns an error that names the first flag whose value is out of range.
func (c *Config) Check() error {
	switch {
	case c.seats < minSeats || c.seats > maxSeats:
		return fmt.Errorf("--seats %d: %d to %d", c.seats, minSeats, maxSeats)
	case c.buyers < 1 || c.buyers > maxBuyers:
		return fmt.Errorf("--buyers %d: 1 to %d", c.buyers, maxBuyers)
	case c.members < 3 || c.members > 5:
		return fmt.Errorf("--members %d: 3 to 5, or there is no majority when one is killed", c.members)
	case c.seconds < 1 || c.seconds > maxSeconds:
		return fmt.Errorf("--seconds %d: 1 to %d", c.seconds, maxSeconds)
	}
	return nil
}

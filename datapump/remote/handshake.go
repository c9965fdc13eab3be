package remote

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/wire"
)

// Versions of the protocol, the first field of every greeting. A writer takes all of them. A
// member begins with the newest and, if the writer refuses that, tries the one before, so that
// members and writers can be upgraded in any order.
const (
	oldestVersion = 3 // of release 0.1.0-dev
	version       = 4 // changes and definitions may have numbered fields
)

const (
	maxNameBytes    = space.MaxNameBytes
	maxContentBytes = 1 << 20 // as the definition of a sink, with which it comes
)

// Greeting says who feeds a sink with what.
type Greeting struct {
	Cluster    string // the name that keeps clusters apart
	Member     string // whose pump it is; a cluster has one of that name
	Sink       string // as the cluster has defined it
	Partitions int    // of the grid
	// Content says what determines what the sink is given of the grid, such as some spaces
	// or a filter, in any form of at most maxContentBytes; empty: everything.
	Content string
}

func encodeGreeting(version uint64, g *Greeting) []byte {
	dst := binary.AppendUvarint(nil, version)
	dst = wire.AppendString(dst, g.Cluster)
	dst = wire.AppendString(dst, g.Member)
	dst = wire.AppendString(dst, g.Sink)
	dst = binary.AppendUvarint(dst, uint64(g.Partitions))
	return wire.AppendString(dst, g.Content)
}

func parseGreeting(b []byte) (Greeting, error) {
	p := wire.NewParser(b)
	if v := p.Uvarint(); p.Err() == nil && (v < oldestVersion || v > version) {
		return Greeting{}, fmt.Errorf("remote: the member speaks version %d of the protocol, this writer %d to %d (run the same release on both)", v, oldestVersion, version)
	}
	g := Greeting{Cluster: p.String(maxNameBytes), Member: p.String(maxNameBytes), Sink: p.String(maxNameBytes)}
	n := p.Uvarint()
	if g.Member == "" || n > space.MaxPartitions {
		p.Fail(wire.ErrMalformed)
	}
	g.Partitions = int(n)
	g.Content = p.String(maxContentBytes)
	return g, p.End()
}

// legacyBatch returns a batch as a writer of version 0.1.0-dev reads it.
func legacyBatch(b *datapump.Batch) *datapump.Batch {
	legacy := &datapump.Batch{Sections: slices.Clone(b.Sections)}
	for i := range legacy.Sections {
		s := &legacy.Sections[i]
		s.Changes, s.Dead = slices.Clone(s.Changes), legacyLetters(s.Dead)
		for j := range s.Changes {
			s.Changes[j] = s.Changes[j].Bare()
		}
	}
	return legacy
}

// legacyLetters does so with dead letters.
func legacyLetters(letters []datapump.DeadLetter) []datapump.DeadLetter {
	letters = slices.Clone(letters)
	for i := range letters {
		if c, _, err := space.DecodeChange(letters[i].Change); err == nil {
			bare := c.Bare()
			letters[i].Change = bare.Append(nil)
		}
	}
	return letters
}

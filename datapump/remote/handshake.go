package remote

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Protocol versions. The version is the first field of the handshake, and a writer accepts all of
// them. A member tries the newest first and falls back to the previous one if the writer rejects
// it, so members and writers can be upgraded in any order.
const (
	oldestVersion = 3 // of release 0.1.0-dev
	// Version 4 has numbered fields in changes and definitions.
	elementsVersion = 5 // structures; the reply to a fence ends with whether the sink takes them
	version         = elementsVersion
)

const (
	maxNameBytes    = space.MaxNameBytes
	maxContentBytes = 1 << 20 // as the definition of a sink, with which it comes
)

// Greeting is the handshake message. It identifies the member that feeds a sink, and the data that
// it sends.
type Greeting struct {
	Cluster    string // the name that keeps clusters apart
	Member     string // the member that runs the pump; unique in its cluster
	Sink       string // as the cluster has defined it
	Partitions int    // of the grid
	// Content describes which part of the grid the sink receives, such as a list of spaces or a
	// filter. It may have any format, up to maxContentBytes. Empty means everything.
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

// greetingVersion returns the version of a greeting that parseGreeting has accepted.
func greetingVersion(b []byte) uint64 { return wire.NewParser(b).Uvarint() }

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

// legacyBatch converts a batch to the form that a writer of version 0.1.0-dev reads.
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

// legacyLetters does the same for dead letters.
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

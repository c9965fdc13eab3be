package space_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	scopedSink space.SinkID = 2
	// The sink takes the space ownSpace of a priceList, and not otherSpace.
	ownSpace, otherSpace space.ID = 1, 2
)

func newScopedSink(t *testing.T, level space.Level) *priceList {
	l := newPriceList(t, level)
	l.apply(space.DefineCommand(&space.Definition{ID: otherSpace, Name: "other", Shape: space.ShapeFields}))
	l.apply(space.SinkCommand(space.Sink{ID: scopedSink, Name: "db", Required: true}))
	return l
}

func (l *priceList) trimPast(watermark, floor space.Seq) space.Code {
	return l.apply(space.TrimCommand(space.Trim{
		Floor: floor, Watermarks: []space.Watermark{{Sink: scopedSink, Seq: watermark}},
		Scopes: []space.SinkScope{{Sink: scopedSink, Spaces: "absent,prices"}},
	})).Code
}

// readAsSink reads as a pump does, and returns the sink's changes by command, and the seq that it has reached.
func (l *priceList) readAsSink(after space.Seq, maxBytes int) (commands []string, through space.Seq) {
	l.Helper()
	changes, err := l.p.Changelog().Read(nil, after, maxBytes)
	if errors.Is(err, space.ErrTrimmed) {
		changes, err = l.p.ReadBacklog(scopedSink, nil, after, maxBytes)
	}
	if err != nil {
		l.Fatalf("after %d: %v", after, err)
	}
	for through = after; len(changes) > 0; changes = changes[changes[0].More+1:] {
		command := ""
		for _, c := range changes[:changes[0].More+1] {
			if through = c.Seq; c.Space == ownSpace && c.Op != space.Defined {
				command += string(c.Value)
			}
		}
		if command != "" {
			commands = append(commands, command)
		}
	}
	return commands, through
}

// restore replaces the partition by one from its export, which must have the same digest.
func (l *priceList) restore() {
	l.Helper()
	var export bytes.Buffer
	if err := l.p.Image().Export(&export); err != nil {
		l.Fatal(err)
	}
	p, err := space.Restore(&export)
	if err != nil || p.Image().Digest() != l.p.Image().Digest() {
		l.Fatalf("the restored partition differs: %v", err)
	}
	l.p = p
}

// Whatever is trimmed, spilled and restored, a sink reads each command on its space once, whole and in order.
func TestBacklogKeepsWhatTheSinkLacks(t *testing.T) {
	for seed := range uint64(10) {
		l, r := newScopedSink(t, space.LevelOrdered), rand.New(rand.NewPCG(seed, 0))
		var want, got []string
		var watermark space.Seq
		deliver := func(maxBytes int) {
			commands, through := l.readAsSink(watermark, maxBytes)
			got, watermark = append(got, commands...), through
		}
		for step := range 3000 {
			switch n := r.IntN(200); {
			case n < 185:
				want = append(want, l.writeMixed(r, step)...)
			case n < 193:
				l.trimPast(watermark, l.p.Changelog().Last()-space.Seq(r.IntN(3)))
			case n < 197:
				deliver(r.IntN(8 << 10))
			case n < 198:
				l.restore()
			case l.p.Backlogs() != nil:
				_, _ = l.p.Backlogs()[scopedSink].Spill(1<<14, func(chunk []byte) (func() ([]byte, error), error) {
					kept := bytes.Clone(chunk)
					return func() ([]byte, error) { return kept, nil }, nil
				})
			}
		}
		for watermark < l.p.Changelog().Last() {
			deliver(1 << 12)
		}
		if l.trimPast(watermark, watermark); !slices.Equal(got, want) || l.p.Backlogs() != nil {
			t.Fatalf("seed %d: got %d commands of %d, and the backlogs %v", seed, len(got), len(want), l.p.Backlogs())
		}
	}
}

// writeMixed applies a command that writes to both spaces, and returns what the sink has to get of it.
func (l *priceList) writeMixed(r *rand.Rand, step int) []string {
	var c space.Command
	own := ""
	for i := range 1 + r.IntN(4) {
		op := l.row(fmt.Sprint(i), fmt.Sprintf(`{"text":"%0100d"}`, step))
		if op.Space = ownSpace + space.ID(r.IntN(2)); op.Space == ownSpace {
			own += string(op.Value)
		}
		c.Ops = append(c.Ops, op)
	}
	if l.apply(c); own == "" {
		return nil
	}
	return []string{own}
}

// A sink that is down keeps no changes of other spaces, and nothing once it has been removed.
func TestBacklogOmitsOtherSpaces(t *testing.T) {
	l := newScopedSink(t, space.LevelOrdered)
	l.write("a", "1")
	op := l.row("k", `{"n":1}`)
	op.Space = otherSpace
	for range 2000 {
		l.apply(space.Command{Ops: []space.Op{op}})
	}
	l.trimPast(0, l.p.Changelog().Last())
	if kept := l.p.Changelog().Bytes() + l.p.Backlogs()[scopedSink].Bytes(); kept > 500 {
		t.Errorf("%d bytes are kept", kept)
	}
	if commands, _ := l.readAsSink(0, 1<<20); len(commands) != 1 {
		t.Errorf("the sink reads %q", commands)
	}
	if l.apply(space.SinkCommand(space.Sink{ID: scopedSink})); l.p.Backlogs() != nil {
		t.Error("a removed sink has a backlog")
	}
	if code := newScopedSink(t, space.LevelOrdered-1).trimPast(0, 1); code != space.CodeInvalid {
		t.Errorf("below the level: %v", code)
	}
}

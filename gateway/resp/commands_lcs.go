package resp

import (
	"cmp"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
)

// LCS finds the longest common subsequence of two strings by dynamic programming.

// maxLCSCells bounds the product of the two lengths. The table takes two bytes for each.
const maxLCSCells = 1 << 24

type lcsOptions struct {
	length, indexes, withLength bool
	minMatch                    int64
}

// lcsMatch is a run of bytes that both strings have, at a and at b.
type lcsMatch struct{ a, b, length int }

func stageLCS(cs *connState, c Command) {
	a, o := &argReader{rest: c.Args[3:]}, lcsOptions{}
	for a.more() {
		switch {
		case a.word("IDX"):
			o.indexes = true
		case a.word("LEN"):
			o.length = true
		case a.word("WITHMATCHLEN"):
			o.withLength = true
		case a.option("MINMATCHLEN", 1):
			o.minMatch = a.int()
		default:
			a.fail(textSyntax)
		}
	}
	a.failIf(o.indexes && o.length, "ERR If you want both the length and indexes, please just use IDX.")
	cs.addReply(c, cs.getAll(c.Args[1:3]), 2, func(cs *connState, p *pendingReply) {
		x, hasX, errX := cs.entry(p.at)
		y, hasY, errY := cs.entry(p.at + 1)
		switch err := cmp.Or(errX, errY); {
		case err != nil:
			cs.fail(err)
		case hasX && x.Kind != space.KindBytes, hasY && y.Kind != space.KindBytes:
			cs.error("ERR The specified keys must contain string values")
		case a.refusal != "":
			cs.error(a.refusal)
		case int64(len(x.Value))*int64(len(y.Value)) > maxLCSCells:
			cs.error("ERR Insufficient memory, the lengths of the strings of LCS multiply to at most 16777216")
		default:
			o.reply(cs, x.Value, commonRuns(x.Value, y.Value))
		}
	})
}

// commonRuns returns the runs that make up a longest common subsequence, from the last to the first.
func commonRuns(a, b []byte) (runs []lcsMatch) {
	width := len(b) + 1
	table := make([]uint16, (len(a)+1)*width) // the shorter string has at most 4,096 bytes
	for i := range a {
		for j := range b {
			at := (i+1)*width + j + 1
			if table[at] = max(table[at-width], table[at-1]); a[i] == b[j] {
				table[at] = table[at-width-1] + 1
			}
		}
	}
	for i, j, inRun := len(a), len(b), false; i > 0 && j > 0; {
		same := a[i-1] == b[j-1]
		switch {
		case same:
			if i, j = i-1, j-1; !inRun {
				runs = append(runs, lcsMatch{})
			}
			runs[len(runs)-1] = lcsMatch{i, j, runs[len(runs)-1].length + 1}
		case table[(i-1)*width+j] > table[i*width+j-1]:
			i--
		default:
			j--
		}
		inRun = same
	}
	return runs
}

func (o *lcsOptions) reply(cs *connState, a []byte, runs []lcsMatch) {
	var common []byte
	for _, m := range slices.Backward(runs) {
		common = append(common, a[m.a:m.a+m.length]...)
	}
	switch {
	case o.length:
		cs.out.Int(int64(len(common)))
	case o.indexes:
		cs.out.Map(2)
		cs.out.BulkString("matches")
		o.writeRuns(cs, slices.DeleteFunc(runs, func(m lcsMatch) bool { return int64(m.length) < o.minMatch }))
		cs.namedInt("len", len(common))
	default:
		cs.out.Bulk(common)
	}
}

func (o *lcsOptions) writeRuns(cs *connState, runs []lcsMatch) {
	cs.out.Array(len(runs))
	for _, m := range runs {
		if o.withLength {
			cs.out.Array(3)
		} else {
			cs.out.Array(2)
		}
		for _, start := range []int{m.a, m.b} {
			cs.out.Array(2)
			cs.out.Int(int64(start))
			cs.out.Int(int64(start + m.length - 1))
		}
		if o.withLength {
			cs.out.Int(int64(m.length))
		}
	}
}

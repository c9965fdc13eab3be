package resp

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// Unions, intersections and differences of sets and sorted sets. An intersection reads only its smallest input, and a
// difference only its first. They look those members up in the others.

func algebraActions() map[string]commandAction {
	actions := map[string]commandAction{}
	for prefix, kind := range map[string]structure.Kind{"s": structure.Set, "z": structure.SortedSet} {
		for name, op := range map[string]setOperator{"union": union, "inter": intersection, "diff": difference} {
			actions[prefix+name] = transactional(setExpression{kind: kind, op: op}.run)
			actions[prefix+name+"store"] = transactional(setExpression{kind: kind, op: op, stores: true}.run)
		}
		actions[prefix+"intercard"] = transactional(setExpression{kind: kind, op: intersection, counts: true}.run)
	}
	return actions
}

const textNumKeys = "ERR numkeys should be greater than 0"

type setOperator uint8

const (
	union setOperator = iota
	intersection
	difference
)

// setExpression is one of the commands. The fields from inputs on come from its arguments.
type setExpression struct {
	kind           structure.Kind
	op             setOperator
	stores, counts bool

	inputs     []setInput
	aggregate  func(a, b float64) float64
	withScores bool
	limit      int64
}

type setInput struct {
	keySummary
	key    []byte
	weight float64
}

type scoredMember struct {
	member []byte
	score  float64
}

func (x setExpression) run(cs *connState, c Command) {
	a := &argReader{rest: c.Args[1:]}
	if x.stores {
		a.next()
	}
	// Redis checks the types of sorted sets before their options, and those of sets afterwards.
	var err error
	if keys := x.parseKeys(a, c); a.refusal == "" {
		err = x.loadInputs(cs, keys)
	}
	if x.parseOptions(a); a.refusal != "" && (err == nil || x.kind == structure.Set) {
		cs.error(a.refusal)
		return
	}
	var members []scoredMember
	if err == nil {
		members, err = x.evaluate(cs)
	}
	switch {
	case err != nil:
		cs.fail(err)
	case x.counts:
		cs.out.Int(min(int64(len(members)), cmp.Or(x.limit, math.MaxInt64)))
	case x.stores:
		cs.replyStored(c.Args[1], x.kind, x.elements(members))
	case x.kind == structure.Set:
		replyMemberSet(cs, &structure.Result{Elements: x.elements(members)})
	default:
		replyRange(x.withScores)(cs, &structure.Result{Elements: x.elements(members)})
	}
}

func (x *setExpression) parseKeys(a *argReader, c Command) [][]byte {
	switch {
	case x.kind == structure.SortedSet:
		n := a.int()
		a.failIf(n < 1, "ERR at least 1 input key is needed for '"+strings.ToLower(string(c.Name()))+"' command")
		return a.several(n, textSyntax)
	case x.counts:
		return a.several(a.atLeast(1, textNumKeys), "ERR Number of keys can't be greater than number of args")
	}
	return a.several(int64(len(a.rest)), textSyntax)
}

func (x *setExpression) loadInputs(cs *connState, keys [][]byte) error {
	found, err := cs.summaries(keys...)
	for i, s := range found {
		if s.kind != space.KindSet {
			err = cmp.Or(err, s.check(x.kind))
		}
		x.inputs = append(x.inputs, setInput{keySummary: s, key: keys[i], weight: 1})
	}
	return err
}

func (x *setExpression) parseOptions(a *argReader) {
	x.aggregate = addScores
	for weighs := x.op != difference && !x.counts; a.more(); {
		switch {
		case weighs && a.option("WEIGHTS", len(x.inputs)):
			for i := range x.inputs {
				x.inputs[i].weight = a.float("ERR weight value is not a float")
			}
		case weighs && a.option("AGGREGATE", 1):
			if a.word("SUM") {
				x.aggregate = addScores
			} else if a.either("MIN", "MAX") {
				x.aggregate = higherScore
			} else {
				x.aggregate = lowerScore
			}
		case !x.stores && !x.counts && a.word("WITHSCORES"):
			x.withScores = true
		case x.counts && a.option("LIMIT", 1):
			x.limit = a.atLeast(0, "ERR LIMIT can't be negative")
		default:
			a.fail(textSyntax)
		}
	}
}

// The aggregates never return NaN, as long as a is a number.

func addScores(a, b float64) float64 { return zeroIfNaN(a + b) }

func lowerScore(a, b float64) float64 {
	if b < a {
		return b
	}
	return a
}

func higherScore(a, b float64) float64 { return -lowerScore(-a, -b) }

func zeroIfNaN(f float64) float64 {
	if math.IsNaN(f) {
		return 0
	}
	return f
}

// score returns the weighted score of an element. The members of a set count 1.
func (in *setInput) score(value []byte) float64 {
	if in.kind == space.KindSet {
		return in.weight
	}
	return in.weight * structure.ScoreOf(value)
}

func (x *setExpression) evaluate(cs *connState) (members []scoredMember, err error) {
	if x.op != difference { // this is also the order in which Redis rounds its sums
		slices.SortStableFunc(x.inputs, func(a, b setInput) int { return cmp.Compare(a.Len, b.Len) })
	}
	index := map[string]int{}
	for i := 0; i < len(x.inputs) && err == nil; i++ {
		switch in := &x.inputs[i]; {
		case !in.exists:
		case i == 0 || x.op == union:
			members, err = x.add(cs, in, members, index)
		default:
			members, err = x.filter(cs, in, members)
		}
	}
	return members, err
}

// add adds all members of an input. index has the position of each member.
func (x *setExpression) add(cs *connState, in *setInput, members []scoredMember, index map[string]int) ([]scoredMember, error) {
	r, err := cs.request(in.key, readAll(structure.Kind(in.kind)))
	for _, e := range r.Elements {
		score := zeroIfNaN(in.score(e.Value))
		if at, known := index[string(e.ID)]; known {
			members[at].score = x.aggregate(members[at].score, score)
			continue
		}
		if x.op == union {
			index[string(e.ID)] = len(members)
		}
		members = append(members, scoredMember{e.ID, score})
	}
	return members, err
}

// filter keeps the members that an input has, or for a difference those that it lacks.
func (x *setExpression) filter(cs *connState, in *setInput, members []scoredMember) ([]scoredMember, error) {
	kept := members[:0]
	for chunk := range chunksOf(members, func(m scoredMember) int { return len(m.member) }) {
		get := &structure.Get{Kind: structure.Kind(in.kind)}
		for _, m := range chunk {
			get.IDs = append(get.IDs, m.member)
		}
		r, err := cs.request(in.key, get)
		if err != nil {
			return nil, err
		}
		for i, m := range chunk {
			switch found := r.Numbers[i] >= 0; {
			case found && x.op == intersection:
				kept = append(kept, scoredMember{m.member, x.aggregate(m.score, in.score(r.Elements[i].Value))})
			case !found && x.op == difference:
				kept = append(kept, m)
			}
		}
	}
	return kept, nil
}

// elements returns the result as the elements of a set, or as those of a sorted set in their order.
func (x *setExpression) elements(members []scoredMember) []structure.Element {
	elements := make([]structure.Element, len(members))
	for i, m := range members {
		if elements[i].ID = m.member; x.kind == structure.SortedSet {
			elements[i].Value = structure.Score(m.score)
		}
	}
	if x.kind == structure.SortedSet {
		slices.SortFunc(elements, func(a, b structure.Element) int {
			return cmp.Or(bytes.Compare(a.Value, b.Value), bytes.Compare(a.ID, b.ID))
		})
	}
	return elements
}

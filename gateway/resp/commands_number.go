package resp

import (
	"math"
	"slices"
	"strconv"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// integer parses an integer as strictly as Redis does: no plus sign, no leading zero and no spaces.
func integer(b []byte) (int64, bool) {
	const digits = 20
	if len(b) == 0 || len(b) > digits {
		return 0, false
	}
	n, err := strconv.ParseInt(string(b), 10, 64)
	if err != nil || b[0] == '+' || len(b) > 1 && (b[0] == '0' || b[0] == '-' && b[1] == '0') {
		return 0, false
	}
	return n, true
}

// parseFloat parses a floating-point number. It rejects NaN.
func parseFloat(b []byte) (float64, bool) {
	const digits = 256
	if len(b) == 0 || len(b) > digits {
		return 0, false
	}
	f, err := strconv.ParseFloat(string(b), 64)
	if err != nil || math.IsNaN(f) {
		return 0, false
	}
	return f, true
}

// isWord reports whether arg equals word, ignoring case. word must be in upper case.
func isWord(arg []byte, word string) bool {
	if len(arg) != len(word) {
		return false
	}
	for i, c := range arg {
		if 'a' <= c && c <= 'z' {
			c -= 'a' - 'A'
		}
		if c != word[i] {
			return false
		}
	}
	return true
}

// floatAddition returns the mutation of INCRBYFLOAT, or of HINCRBYFLOAT if it has a field. f is the value of text. From
// space.LevelEviction on it has the text, so that the sum has the precision of Redis. A field that is declared as an
// integer keeps the float, which the grid converts.
func (cs *connState) floatAddition(f float64, text, field []byte) space.Mutation {
	state := engine.Router(cs.commands.grid).State()
	def, _ := state.Space(databaseName(cs.session.DB()))
	isInteger := func(d space.Field) bool { return d.Type == predicate.Int && d.Path == string(field) }
	if state.Level < space.LevelEviction || math.IsInf(f, 0) || def != nil && slices.ContainsFunc(def.Fields, isInteger) {
		return space.Mutation{Code: space.MutAddFloat, Arg: msgp.AppendFloat(nil, f)}
	}
	return space.Mutation{Code: space.MutAddFloat, Arg: msgp.AppendString(nil, text)}
}

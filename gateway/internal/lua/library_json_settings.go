package lua

import (
	"fmt"
	"math"
	"slices"
)

// maxJSONDepth limits the nesting of JSON whatever the settings say, because each level uses the Go stack.
const maxJSONDepth = 1000

// jsonSetting identifies a setting of lua-cjson.
type jsonSetting uint8

const (
	// An array is too sparse if its length exceeds sparseSafe, and sparseRatio times its elements. With sparseConvert
	// it becomes an object instead of an error.
	sparseConvert jsonSetting = iota
	sparseRatio
	sparseSafe
	encodeDepth
	decodeDepth
	numberPrecision
	keepBuffer // has no visible effect in lua-cjson either
	encodeInvalid
	decodeInvalid
	jsonSettingCount
)

// The values of a setting that is a switch. They are the indexes of switchWords.
const settingOff, settingOn, settingNull = 0, 1, 2

var switchWords = []string{"off", "on", "null"}

// jsonSettings holds the values of one run.
type jsonSettings [jsonSettingCount]int

// jsonRanges has the default and the range of each setting.
var jsonRanges = [jsonSettingCount]struct {
	initial, least, most int
	isSwitch             bool
}{
	sparseConvert:   {settingOff, settingOff, settingOn, true},
	sparseRatio:     {2, 0, math.MaxInt32, false},
	sparseSafe:      {10, 0, math.MaxInt32, false},
	encodeDepth:     {maxJSONDepth, 1, math.MaxInt32, false},
	decodeDepth:     {maxJSONDepth, 1, math.MaxInt32, false},
	numberPrecision: {14, 1, 14, false},
	keepBuffer:      {settingOn, settingOff, settingOn, true},
	encodeInvalid:   {settingOff, settingOff, settingNull, true},
	decodeInvalid:   {settingOn, settingOff, settingOn, true},
}

func (s *State) jsonSetting(which jsonSetting) int {
	if s.json == nil {
		return jsonRanges[which].initial
	}
	return s.json[which]
}

// jsonSetter returns a function with one optional argument for each setting. It returns their values afterwards.
func jsonSetter(settings ...jsonSetting) Native {
	return func(s *State, args []Value) (values []Value) {
		if len(args) > len(settings) {
			s.argError(len(settings), "found too many arguments")
		}
		for i, which := range settings {
			if at(args, i) != nil {
				s.setJSON(which, s.settingArg(args, i, which))
			}
			switch n := s.jsonSetting(which); {
			case !jsonRanges[which].isSwitch:
				values = append(values, Number(n))
			case n == settingNull:
				values = append(values, String(switchWords[n]))
			default:
				values = append(values, Bool(n == settingOn))
			}
		}
		return values
	}
}

func (s *State) setJSON(which jsonSetting, value int) {
	if s.json == nil {
		s.json = &jsonSettings{}
		for i, r := range jsonRanges {
			s.json[i] = r.initial
		}
	}
	s.json[which] = value
}

func (s *State) settingArg(args []Value, i int, which jsonSetting) int {
	r := jsonRanges[which]
	switch {
	case !r.isSwitch:
		n := s.intArg(args, i)
		if n < r.least || n > r.most {
			s.argError(0, fmt.Sprintf("expected integer between %d and %d", r.least, r.most)) // lua-cjson always names the first
		}
		return n
	case args[i] == Bool(true):
		return settingOn
	case args[i] == Bool(false):
		return settingOff
	}
	word := s.stringArg(args, i)
	n := slices.Index(switchWords[:r.most+1], word)
	if n < 0 {
		s.argError(i, "invalid option '"+word+"'")
	}
	return n
}

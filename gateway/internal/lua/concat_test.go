package lua

import (
	"errors"
	"testing"
)

// Strings that grow at their end are charged by their size, and not by the sum of their sizes. Those that share
// a buffer keep their own bytes, and copies of one still count.
func TestGrowingStrings(t *testing.T) {
	for source, want := range map[string]error{
		`local a, b = '', '' for i = 1, 3000 do a = a .. 'item:' .. i b = b .. i .. ',' end assert(#a == 25893 and #b == 13893)`:                     nil,
		`local s = ('x'):rep(300) for i = 1, 99 do s = s .. 'x' local a, b = s .. 'a', s .. 'b' assert(a:sub(-2) == 'xa' and b:sub(-2) == 'xb') end`: nil,
		`local s, t = ('x'):rep(1e4) .. 'x', {} for i = 1, 200 do t[i] = s .. 'x' end`:                                                               ErrMemory,
		`local s, x = '', ('x'):rep(1e3) while true do s = s .. x end`:                                                                               ErrMemory,
	} {
		if err := run(source, ""); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", source, err, want)
		}
	}
}

// The settings of cjson end with their run, and cannot raise the depth beyond what the stack holds.
func TestJSONSettingsLastForOneRun(t *testing.T) {
	for range 2 {
		if err := run(`assert(cjson.encode(1/8) == '0.125') cjson.encode_number_precision(1) assert(cjson.encode(1/8) == '0.1')
			cjson.decode_max_depth(1e9) assert(select(2, pcall(cjson.decode, ('['):rep(2000))):find('too many nested'))`, ""); err != nil {
			t.Error(err)
		}
	}
}

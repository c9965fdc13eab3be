package space_test

import (
	"bytes"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// contentCheck checks that an entry of space 1 has some bytes.
func contentCheck(key, value string) space.Op {
	return space.Op{Code: space.OpCheckValue, Space: 1, Key: []byte(key), Value: space.Fingerprint([]byte(value))}
}

// A check by content holds for whoever wrote the content, and for nothing else.
func TestCheckByContent(t *testing.T) {
	p := newPartition(t)
	apply(t, p, 0, space.LevelCommand(space.LevelRows))
	apply(t, p, 1, command(put("k", "v")))
	apply(t, p, 1, command(space.Op{Code: space.OpWrite, Space: 1, Key: []byte("fields"), Kind: space.KindFields, Value: encode(map[string]any{})}))
	for _, x := range []struct {
		what string
		op   space.Op
		want space.Code
	}{
		{"what is there", contentCheck("k", "v"), space.OK},
		{"another value", contentCheck("k", "w"), space.CodeConflict},
		{"no entry", contentCheck("none", ""), space.CodeConflict},
		{"the same bytes of another kind", contentCheck("fields", "\x80"), space.CodeConflict},
	} {
		r := apply(t, p, 2, command(x.op, put("done", x.what)))
		if r.Results[0].Code != x.want {
			t.Errorf("%s: %v", x.what, r.Results[0].Code)
		}
	}
	if r := apply(t, p, 3, command(put("k", "new"), contentCheck("k", "new"))); r.Err() != nil || r.Results[1].Version != r.Results[0].Version {
		t.Errorf("after a write of the same command: %+v", r)
	}
}

// Below its level the operation is answered as one that nobody knows, byte by byte, also where
// a transaction has locked the key: members of the release before do so.
func TestCheckByContentNeedsItsLevel(t *testing.T) {
	unknown := func(o space.Op) space.Op {
		o.Code = 99
		return o
	}
	for _, level := range []space.Level{space.LevelFirst, space.LevelFields} {
		a, b := newPartition(t), newPartition(t)
		for _, p := range []*space.Partition{a, b} {
			apply(t, p, 0, space.LevelCommand(level))
			apply(t, p, 1, command(put("k", "v")))
			apply(t, p, 1, command(put("locked", "v")))
			apply(t, p, 1, prepareOps(1, on(space.OpRead, "locked")))
		}
		for _, o := range []space.Op{contentCheck("k", "v"), contentCheck("none", "v"), contentCheck("locked", "v")} {
			x, y := command(o), command(unknown(o))
			if got, want := a.Apply(2, &x), b.Apply(2, &y); !bytes.Equal(got, want) {
				t.Errorf("level %d, %s: %x, an operation that nobody knows: %x", level, o.Key, got, want)
			}
		}
	}
}

// A check by writer passes only after the named command has committed with the given mark, and until the entry
// changes again, even to the same value.
func TestCheckByWriter(t *testing.T) {
	p, key, mark := space.New(0, space.History{1}), []byte("k"), space.Fingerprint([]byte("mark"))
	for _, c := range []space.Command{space.LevelCommand(space.LevelStructures), space.DefineCommand(&space.Definition{ID: 1, Name: "s"})} {
		p.Apply(1, &c)
	}
	sequence := uint64(0)
	commits := func(ops ...space.Op) bool {
		sequence++
		reply, err := space.DecodeReply(p.Apply(1, &space.Command{History: space.History{1}, Session: 7, Sequence: sequence, Deadline: 100, Ops: ops}))
		return err == nil && reply.Code == space.OK
	}
	writtenBy := func(number uint64, mark []byte) bool {
		return commits(space.Op{Code: space.OpCheckValue, Space: 1, Key: key, Txn: space.TxnID{Session: 7, Number: number}, Value: mark})
	}
	write := space.Op{Code: space.OpWrite, Space: 1, Key: key, Value: []byte("v")}
	marked := []space.Op{write, {Code: space.OpRespond, Value: mark}, {Code: space.OpRespond, Value: []byte("response")}}
	if !commits(marked...) || commits(append([]space.Op{{Code: space.OpCheck, Space: 1, Key: key}}, marked...)...) {
		t.Fatal("the first command must commit, and the second abort")
	}
	if !writtenBy(1, mark) {
		t.Error("the check of the writer fails")
	}
	if writtenBy(1, space.Fingerprint(nil)) || writtenBy(2, mark) || writtenBy(99, mark) {
		t.Error("a check passes with another mark, an aborted command or an unknown one")
	}
	if !commits(write) || writtenBy(1, mark) {
		t.Error("the check passes after another write")
	}
}

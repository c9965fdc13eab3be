package slowlog

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// The log keeps the latest entries, like a plain list, however its length changes.
func TestAgainstAList(t *testing.T) {
	random, l := rand.New(rand.NewPCG(1, 2)), New()
	var want []string // newest first
	for i := range 2000 {
		switch n := random.IntN(100); {
		case n < 7:
			l.SetMaxLen(int64(n))
		case n == 7:
			l.Reset()
			want = nil
		default:
			l.Add(Call{}, [][]byte{[]byte(strconv.Itoa(i))})
			want = slices.Insert(want, 0, strconv.Itoa(i))
		}
		want = want[:min(len(want), l.MaxLen())]
		var got []string
		for _, e := range l.Latest(MaxLen) {
			got = append(got, e.Args...)
		}
		if !slices.Equal(got, want) || l.Len() != len(want) {
			t.Fatalf("step %d: %v, want %v", i, got, want)
		}
	}
}

// A full log takes further entries without allocating, and no setting or client makes it exceed its limits.
func TestLimits(t *testing.T) {
	l, args := New(), slices.Repeat([][]byte{make([]byte, 1000)}, 100)
	if l.SetMaxLen(1 << 40); l.MaxLen() != MaxLen {
		t.Errorf("the log keeps %d entries", l.MaxLen())
	}
	l.SetMaxLen(1)
	l.Add(Call{Name: strings.Repeat("n", 1000)}, args)
	if e := l.Latest(1)[0]; len(e.Name) != MaxArgBytes || len(e.Args) != MaxArgs || len(l.mu.ring[0].bytes) > MaxArgs*MaxArgBytes {
		t.Errorf("kept a name of %d bytes and %d arguments", len(e.Name), len(e.Args))
	}
	if n := testing.AllocsPerRun(100, func() { l.Add(Call{}, args) }); n > 0 {
		t.Errorf("%v allocations for an entry", n)
	}
}

// No credential is stored, even if its command is mistyped.
func TestSecrets(t *testing.T) {
	l := New()
	for sent, want := range map[string]string{
		"AUTH secret": "AUTH ?", "auth ann secret more": "auth ? ? ?",
		"HELLO 3 AUTH ann secret": "HELLO 3 ? ? ?", "hello 3 AUHT secret": "hello 3 ? ?", "HELLO secret": "HELLO ?",
		"ACL SETUSER ann >secret": "ACL SETUSER ? ?", "acl dryrun ann auth secret": "acl dryrun ? ? ?",
		"CONFIG SET hz 1 RequirePass secret": "CONFIG SET hz 1 RequirePass ?", "COMMAND GETKEYS AUTH secret": "COMMAND GETKEYS ? ?",
		"SET auth value": "SET auth value", "COMMAND": "COMMAND",
	} {
		l.Add(Call{}, bytes.Fields([]byte(sent)))
		if got := strings.ReplaceAll(strings.Join(l.Latest(1)[0].Args, " "), Redacted, "?"); got != want {
			t.Errorf("%s is logged as %s", sent, got)
		}
	}
}

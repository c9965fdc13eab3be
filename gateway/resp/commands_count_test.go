package resp

import (
	"io"
	"maps"
	"strings"
	"testing"
)

// Each command of a pipeline is counted once, under the result of its own reply.
func TestEveryCommandIsCountedOnce(t *testing.T) {
	h, address := startCommands(t, CommandsConfig{})
	pipeline := [][2]string{
		{"SET a x", "write ok"}, {"INCR a", "change invalid"}, {"GET a", "read ok"}, {"NOSUCH", "other invalid"},
		{"HGET a f", "read wrong_kind"}, {"MGET a b c", "read ok"}, {"RENAME none b", "change invalid"}, {"PING", "connection ok"},
		{"MULTI", "transaction ok"}, {"INCR a", "change ok"}, {"INCR a", "change ok"}, {"EXEC", "transaction ok"},
		{"MULTI", "transaction ok"}, {"INCR a", "change ok"}, {"SET b 1", "write ok"}, {"SET c 1", "write ok"}, {"EXEC", "transaction ok"},
		{"EXEC", "transaction invalid"}, {"SPACE.QUERY none", "query space_not_found"}, {"DEL a b", "take ok"}, {"QUIT", "connection ok"},
	}
	var sent strings.Builder
	want, got := map[string]uint64{"timed": uint64(len(pipeline))}, map[string]uint64{}
	for _, c := range pipeline {
		sent.WriteString(c[0] + "\r\n")
		want[c[1]]++
	}
	p := dialPeer(t, address)
	io.WriteString(p, sent.String())
	replies, _ := io.ReadAll(p.r)
	for key, r := range h.grid.Node().Monitor().Requests.Read() {
		got["timed"] += r.Times.Count()
		for result, n := range r.Results {
			got[key.Op+" "+result] = n
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("counted %v\nwant %v\n%s", got, want, replies)
	}
	for spec, a := range h.actions {
		if a.op == opOther {
			t.Errorf("%s is counted as no operation: add it to opWord", spec.Name)
		}
	}
}

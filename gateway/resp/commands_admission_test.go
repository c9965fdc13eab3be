package resp

import (
	"context"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

// A refused command has no effect, a refused EXEC discards its transaction, and the connection keeps its state.
func TestRefusedCommands(t *testing.T) {
	h, address := startCommands(t, CommandsConfig{})
	p, other := dialPeer(t, address), dialPeer(t, address)
	dialog := func(p *peer, steps ...[2]string) {
		t.Helper()
		for _, step := range steps {
			if reply, err := p.call(strings.Fields(step[0])...); reply != step[1] {
				t.Errorf("%s: %s, %v; want %s", step[0], reply, err, step[1])
			}
		}
	}
	// The first write uses up the quota for hours.
	h.admission.SetQuotas(map[string]admission.Quota{"127.0.0.1": {Bytes: 1, Connections: 1}})
	refused := "-" + textOverQuota
	dialog(p, [][2]string{
		{"SET padding " + strings.Repeat("x", 1000), "+OK"},
		{"SET a 1", refused},
		{"GET a", refused},
		{"EVAL redis.call('set','a','2') 0", refused},
		{"PING", "+PONG"},
		{"WATCH a", "+OK"},
		{"MULTI", "+OK"},
		{"SET a 3", "+QUEUED"},
		{"EXEC", refused},
		{"EXEC", "-ERR EXEC without MULTI"},
		{"XACK stream group 1-1", "0"},
	}...)
	dialog(other, [2]string{"GET a", "-" + textQuotaConns})

	// A pipeline of transactions would otherwise share a commit.
	if _, err := p.Write([]byte(strings.Repeat("MULTI\r\nSET a 4\r\nEXEC\r\n", 2))); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"+OK", "+QUEUED", refused, "+OK", "+QUEUED", refused} {
		if reply, err := showReply(p.r); reply != want {
			t.Errorf("in a pipeline: %s, %v; want %s", reply, err, want)
		}
	}
	h.admission.SetQuotas(nil)
	dialog(p, [2]string{"EXISTS a", "0"})
}

// A bulk pipeline is slowed down where single commands would be refused.
func TestBulkPipelineIsNotRefused(t *testing.T) {
	h, address := startCommands(t, CommandsConfig{})
	h.admission.SetQuotas(map[string]admission.Quota{admission.AnyClient: {Requests: 15}})
	p := dialPeer(t, address)
	for range 2 { // the second batch waits for longer than a single command may
		if _, err := p.Write([]byte(strings.Repeat("INCR n\r\n", bulkCommands))); err != nil {
			t.Fatal(err)
		}
		for range bulkCommands {
			if reply, err := showReply(p.r); err != nil || strings.HasPrefix(reply, "-") {
				t.Fatal(reply, err)
			}
		}
	}
}

// blockingHandler blocks in every batch until its context ends.
type blockingHandler struct{ began, ended chan uint64 }

func (h blockingHandler) Serve(ctx context.Context, s *Session, _ []Command) {
	s.droppable.Store(true)
	h.began <- s.ID()
	<-ctx.Done()
	h.ended <- s.ID()
	s.Close()
}

func (blockingHandler) Closed(*Session) {}

// Running commands are ended if their client has closed the connection after waiting, and no others.
func TestAbandonedCommandsAreDropped(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux tells of a close without a read")
	}
	h := blockingHandler{make(chan uint64, 2), make(chan uint64, 2)}
	server, address := start(t, Config{Handler: h})
	leaving, staying := dialPeer(t, address), dialPeer(t, address)
	var ids []uint64
	for _, p := range []*peer{leaving, staying} {
		if err := p.send("SET", "a", "1"); err != nil {
			t.Fatal(err)
		}
		ids = append(ids, <-h.began)
	}
	time.Sleep(2 * admission.MinPatience)
	leaving.Close()
	for deadline := time.Now().Add(time.Minute); len(h.ended) == 0 && time.Now().Before(deadline); time.Sleep(pollInterval) {
		server.dropAbandoned()
	}
	if len(h.ended) != 1 || <-h.ended != ids[0] {
		t.Error("the commands of the client that has left should end, and only those")
	}
}

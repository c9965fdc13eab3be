package web_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/gateway/web"
)

// wantText reads the next message, which must be this text.
func (s *socket) wantText(want string) {
	s.t.Helper()
	_ = s.ws.SetReadDeadline(time.Now().Add(time.Minute))
	if _, got, err := s.ws.ReadMessage(); string(got) != want || err != nil {
		s.t.Fatalf("got %.200s, %v; want %s", got, err, want)
	}
}

// Messages from the route and from a WebSocket reach the subscriptions of a WebSocket unchanged, without
// credit, until they are ended. Mistakes get an error and leave the connection open.
func TestChannels(t *testing.T) {
	d := open(t, web.Config{})
	reader, writer := d.connect(), d.connect()
	reader.send(`{"t":"subscribe","id":1,"channels":["a/b"],"patterns":["news.*"]}`)
	reader.wantText(`{"t":"subscribed","id":1}`)

	var answer struct{ Receivers int }
	if d.want(http.StatusOK, "POST", "/v1/channels/a/b", `{"n": "<1>"}`, "Content-Type", "text/plain").decode(t, &answer); answer.Receivers != 1 {
		t.Errorf("%+v", answer)
	}
	reader.wantText(`{"t":"message","id":1,"channel":"a/b","payload":"{\"n\": \"<1>\"}"}`)
	for _, payload := range []string{`"é"`, `""`, `{"$string":"/wA="}`} {
		writer.send(`{"t":"publish","id":7,"channel":"news.x","payload":` + payload + `}`)
		writer.wantText(`{"t":"published","id":7,"receivers":1}`)
		reader.wantText(`{"t":"message","id":1,"channel":"news.x","pattern":"news.*","payload":` + payload + `}`)
	}

	writer.send(`{"t":"publish","id":8,"channel":"nobody","payload":{"$bytes":"/wA="}}`)
	writer.wantText(`{"t":"published","id":8,"receivers":0}`)

	d.refused("TOO_LARGE", "POST", "/v1/channels/a", strings.Repeat("x", 1<<20+1))
	for _, mistake := range []string{`{"t":"publish","id":2,"channel":"a","payload":{"n":1}}`, `{"t":"publish","id":2,"channel":"a"}`, `{"t":"subscribe","id":2}`} {
		if writer.send(mistake); writer.want("error").Name != "INVALID" {
			t.Errorf("%s is not invalid", mistake)
		}
	}
	if metrics := d.want(http.StatusOK, "GET", "/metrics", "").body; !strings.Contains(metrics, "spacegrid_pubsub_delivered_total 4") {
		t.Error("the metrics do not count the messages")
	}
	reader.send(`{"t":"unsubscribe","id":1}`)
	for deadline := time.Now().Add(time.Minute); answer.Receivers > 0; time.Sleep(time.Millisecond) {
		if d.want(http.StatusOK, "POST", "/v1/channels/a/b", "").decode(t, &answer); time.Now().After(deadline) {
			t.Fatal("the subscription does not end")
		}
	}
}

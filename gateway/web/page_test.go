package web_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/gateway/web"
)

func readText(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// The conversation in docs/websocket.md takes place as it is shown; … stands for any text.
func TestPageShowsAConversation(t *testing.T) {
	d := open(t, web.Config{})
	s := d.dial()
	s.ws.SetReadDeadline(time.Now().Add(time.Minute))
	lines := regexp.MustCompile(`(?m)^(client|server|PUT) +(.*)$`).FindAllStringSubmatch(readText(t, "../../docs/websocket.md"), -1)
	if len(lines) < 10 {
		t.Fatalf("the conversation has %d lines", len(lines))
	}
	for _, line := range lines {
		switch who, text := line[1], line[2]; who {
		case "PUT":
			path, body, _ := strings.Cut(text, " ")
			d.want(204, who, path, body)
		case "client":
			s.send(text)
		default:
			got := ""
			for got == "" || strings.HasPrefix(got, `{"t":"mark"`) {
				_, b, err := s.ws.ReadMessage()
				if err != nil {
					t.Fatalf("%v instead of %s", err, text)
				}
				got = string(b)
			}
			if !regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(text), "…", ".*") + "$").MatchString(got) {
				t.Errorf("the server says\n%s\nand the page\n%s", got, text)
			}
		}
	}
}

// The page names every message, field and kind of event that was released.
func TestPageNamesEveryFrame(t *testing.T) {
	page := readText(t, "../../docs/websocket.md")
	for line := range strings.Lines(readText(t, "../../internal/proof/surface/testdata/frames.txt")) {
		if words := strings.Fields(line); !strings.Contains(page, "`"+words[len(words)-1]+"`") {
			t.Errorf("the page lacks %s", words)
		}
	}
}

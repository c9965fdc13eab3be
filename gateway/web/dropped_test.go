package web_test

import (
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/gateway/web"
)

// When a space is dropped and created again, a stream of it and a subscription end with
// SPACE_NOT_FOUND, and a stream of several spaces follows the new one.
func TestFollowersOfADroppedSpace(t *testing.T) {
	d := open(t, web.Config{})
	d.want(201, "POST", "/v1/spaces", `{"name":"w"}`)
	one, _ := d.follow("spaces=w&cursor=now")
	several, _ := d.follow("spaces=w,default&cursor=now")
	defer time.AfterFunc(time.Minute, func() { _, _ = one.body.Close(), several.body.Close() }).Stop()
	s := d.connect()
	s.send(`{"t":"watch","id":1,"space":"w","from":"now","credit":100}`)
	s.want("watching")

	d.want(204, "DELETE", "/v1/spaces/w", "")
	d.want(201, "POST", "/v1/spaces", `{"name":"w"}`)
	d.want(204, "PUT", "/v1/spaces/w/entries/new", `{}`)

	var lines strings.Builder
	_, err := one.lines.WriteTo(&lines)
	if got := lines.String(); err != nil || strings.Count(got, `"op":"dropped"`) != 8 || !strings.Contains(got, `"name":"SPACE_NOT_FOUND"`) {
		t.Errorf("a stream of the space: %v after\n%s", err, got)
	}
	for c, ok := several.next(); c.Key != "new"; c, ok = several.next() {
		if !ok {
			t.Fatal("a stream of several spaces has not had the new entry")
		}
	}
	if m := s.want("error"); m.Name != "SPACE_NOT_FOUND" || m.ID != 1 {
		t.Errorf("%+v", m)
	}
}

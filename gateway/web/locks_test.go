package web_test

import (
	"fmt"
	"testing"

	"github.com/spacegrid/spacegrid/gateway/web"
)

// A lock has one holder, passes to a waiter with a greater token when its lease ends, and fences
// the holder before. A rate limit says how long to wait.
func TestLocksAndRateLimits(t *testing.T) {
	d := open(t, web.Config{})
	var ann, bob struct {
		ID    string
		Token uint64
	}
	holders := func(query, want string) {
		t.Helper()
		var got struct{ Holders []string }
		if d.want(200, "GET", "/v1/locks/a%2Fb"+query, "").decode(t, &got); fmt.Sprint(got.Holders) != want || got.Holders == nil {
			t.Errorf("%s: the holders are %q, want %s", query, got.Holders, want)
		}
	}
	holders("", "[]")
	d.want(200, "POST", "/v1/locks/a%2Fb", `{"value":"ann","lease":"1m"}`).decode(t, &ann)
	d.refused("LOCK_HELD", "POST", "/v1/locks/a%2Fb", `{}`)
	d.refused("INVALID", "POST", "/v1/locks/a%2Fb", `{"lease":"forever"}`)
	holders("?known=ann&wait_ms=5", "[ann]")
	d.want(204, "POST", "/v1/locks/a%2Fb/renew", `{"id":"`+ann.ID+`","lease":"100ms"}`)
	d.want(200, "POST", "/v1/locks/a%2Fb", `{"value":"bob","wait_ms":60000,"lease":"1m"}`).decode(t, &bob)
	if bob.Token <= ann.Token {
		t.Errorf("token %d after %d", bob.Token, ann.Token)
	}
	holders("?known=ann&wait_ms=30000", "[bob]")
	d.refused("FENCED", "POST", "/v1/locks/a%2Fb/unlock", `{"id":"`+ann.ID+`"}`)
	d.want(204, "POST", "/v1/locks/a%2Fb/unlock", `{"id":"`+bob.ID+`"}`)
	holders("", "[]")

	for _, allowed := range []bool{true, false} {
		var got struct {
			Allowed bool
			Retry   int `json:"retry_after_ms"`
		}
		if d.want(200, "POST", "/v1/rates/k", `{"count":1,"per":"1h"}`).decode(t, &got); got.Allowed != allowed || (got.Retry == 0) != allowed {
			t.Errorf("%+v, want allowed %v", got, allowed)
		}
	}
	d.refused("INVALID", "POST", "/v1/rates/k", `{"count":1,"tokens":2}`)
}

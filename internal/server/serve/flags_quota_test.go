package serve

import (
	"maps"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

// A quota is a client and its limits, and anything else is refused.
func TestParseQuotas(t *testing.T) {
	got, err := parseQuotas([]string{"reports requests=100 bytes=1MiB", "::1 connections=5", "* timeout=500ms,reports connections=2", "shop requests=0"}, true)
	want := map[string]admission.Quota{
		"reports": {Requests: 100, Bytes: 1 << 20, Connections: 2}, "::1": {Connections: 5}, "*": {Timeout: 500 * time.Millisecond}, "shop": {},
	}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
	for _, text := range []string{"", "reports", "requests=1 bytes=1", "a requests", "a requests=-1", "a speed=1", "a timeout=5", "a bytes=much", "rep* requests=1"} {
		if _, err := parseQuotas([]string{text}, true); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
	for client, valid := range map[string]bool{"10.0.0.7": true, "*": true, "reports": false, "10.0.0.0/8": false, "10.0.0.7:80": false} {
		if _, err := parseQuotas([]string{client + " requests=1"}, false); (err == nil) != valid {
			t.Errorf("%s in an open grid: %v", client, err)
		}
	}
}

//go:build proof

package nats

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/internal/connect/natstest"
)

// In an account that requires max_bytes, the state stream gets a size that the account has room for.
// When it is full, it refuses new state and keeps the old.
func TestAnAccountThatRequiresMaxBytes(t *testing.T) {
	t.Parallel()
	s := natstest.Start(t, "accounts { shop { jetstream { max_bytes_required: true, max_file: 37MB }, users: [{user: grid}] } }\nno_auth_user: grid", "")
	s.CreateStream("shop", natstest.Fields{"max_bytes": 32 << 20})
	r, l := &rig{T: t}, &streamLog{cfg: configFor(s, "shop", 1)}
	defer l.Close()
	_, err := l.Load(t.Context())
	r.must(err)
	r.must(l.Commit(t.Context(), nil, records{"kept": make([]byte, 100<<10)}))
	if err := l.Commit(t.Context(), nil, records{"large": make([]byte, 5<<20)}); !strings.Contains(fmt.Sprint(err), "raise its max_bytes") {
		t.Errorf("a full state stream answers %v", err)
	}
	if state, err := l.Load(t.Context()); err != nil || len(state) != 1 || len(state["kept"]) != 100<<10 {
		t.Errorf("the state has %d records: %v", len(state), err)
	}
}

// A command that exceeds a stream with the discard policy new arrives once and in order, as its
// consumer makes room.
func TestACommandLargerThanTheStream(t *testing.T) {
	for name, config := range map[string]natstest.Fields{
		"messages": {"discard": "new", "max_msgs": 100},
		"bytes":    {"discard": "new", "max_bytes": 32 << 10},
		"subject":  {"discard": "new", "max_msgs_per_subject": 100, "discard_new_per_subject": true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "", config)
			want := r.writeCommand(300, "1")
			var got []string
			for attempt := 0; len(got) < len(want); attempt++ {
				_, err := r.sink.Fence(t.Context(), r.src.Fence())
				r.must(err)
				if err := r.sink.Apply(t.Context(), &datapump.Batch{Sections: []datapump.Section{r.src.Section(0, r.src.Last())}}); attempt == 20 {
					t.Fatalf("%d messages have arrived: %v", len(got), err)
				}
				got = append(got, r.consumed()...)
				r.server.API("STREAM.PURGE.shop", natstest.Fields{"filter": "shop.*.*"})
			}
			if !slices.Equal(got, want) {
				t.Errorf("the consumer has %q", got)
			}
		})
	}
}

// A message that the empty stream has no room for becomes a dead letter.
func TestAMessageLargerThanTheStream(t *testing.T) {
	r := newRig(t, "", natstest.Fields{"discard": "new", "max_bytes": 32 << 10})
	r.src.Put(1, "large", strings.Repeat("x", 32<<10))
	dead := datapump.LetterID{Partition: 1, Seq: r.src.Last()}
	r.src.Put(1, "other", "1")
	r.flush()
	r.server.UpdateStream("shop", nil)
	r.must(r.sink.Replay(t.Context(), dead))
	r.expect("other=1", "large=xxxx")
}

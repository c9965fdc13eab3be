package replica

import (
	"reflect"
	"testing"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Whatever decodes as queries or answers for the read index survives another round trip.
func FuzzReadIndex(f *testing.F) {
	f.Add(appendReadIndexQueries(nil, []readIndexQuery{{group: 2, target: "a#1", from: "b#1", term: 7, follower: true}, {group: 3}}))
	f.Add(appendReadIndexAnswers(nil, []readIndexAnswer{{ok: true, index: 9, note: []byte("note")}, {}}))
	f.Fuzz(func(t *testing.T, body []byte) {
		p := wire.NewParser(body)
		if queries := parseReadIndexQueries(p); p.End() == nil {
			if again := parseReadIndexQueries(wire.NewParser(appendReadIndexQueries(nil, queries))); !reflect.DeepEqual(queries, again) {
				t.Errorf("%+v became %+v", queries, again)
			}
		}
		if answers, err := parseReadIndexAnswers(body, 2); err == nil {
			if again, err := parseReadIndexAnswers(appendReadIndexAnswers(nil, answers), 2); err != nil || !reflect.DeepEqual(answers, again) {
				t.Errorf("%+v became %+v, %v", answers, again, err)
			}
		}
	})
}

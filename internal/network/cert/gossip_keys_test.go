package cert

import (
	"slices"
	"strings"
	"testing"
)

// The keys change only by the steps that keep members in touch. Any other file leaves them as they are and
// raises an alarm. A member that joins gets the keys in use.
func TestGossipKeysChangeInSafeSteps(t *testing.T) {
	withSite(t, func(s *site) {
		a, b, c := s.first.state.Load().gossip[0], gossipKey{2}, gossipKey{3}
		for _, x := range []struct {
			file  string
			want  gossipKeys
			alarm string
		}{
			{gossipKeys{b, a}.file(), gossipKeys{a}, "append the new key"},
			{gossipKeys{a, b, c}.file(), gossipKeys{a}, "at most one more"},
			{gossipKeys{a}.file() + "?", gossipKeys{a}, "32 bytes in base64"},
			{strings.ReplaceAll(gossipKeys{a, c}.file(), "\n", ""), gossipKeys{a, c}, ""},
			{strings.ReplaceAll(gossipKeys{a, b}.file(), "\n", "\r\n"), gossipKeys{a, b}, ""},
			{gossipKeys{b}.file(), gossipKeys{a, b}, "make it the first"},
			{gossipKeys{b, a}.file(), gossipKeys{b, a}, ""},
			{"\n", gossipKeys{b, a}, "32 bytes in base64"},
		} {
			s.says(files{gossipFile: x.file}.write(s.first.cfg.Dir), "")
			s.first.reload()
			s.wantStatus(s.first, leafLife, x.alarm)
			if got := s.first.Status().GossipKeys; !slices.Equal(got, x.want.fingerprints()) {
				s.Errorf("after %q the keys are %v, want %v", x.file, got, x.want.fingerprints())
			}
		}
		second, err := s.open(Member, "m2", s.invite(Member))
		if s.says(err, ""); !slices.Equal(second.state.Load().gossip, gossipKeys{b, a}) {
			s.Errorf("the new member has the keys %v", second.Status().GossipKeys)
		}
	})
}

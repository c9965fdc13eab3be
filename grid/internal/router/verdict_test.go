package router

import (
	"errors"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// A rejected identity proves that a command had no effect only if no earlier attempt can have
// arrived.
func TestWhatAReplyProves(t *testing.T) {
	r := NewRouter(RouterConfig{Topology: onlyA{}})
	defer r.Close()
	says := map[replyVerdict]error{retryLater: rpc.ErrOverloaded, noEffect: rpc.ErrUnavailable, outcomeLost: rpc.ErrIndeterminate}
	for _, x := range []struct {
		code         space.Code
		first, again replyVerdict
	}{
		{space.OK, answered, answered},
		{space.CodeAborted, answered, answered},
		{space.CodeWaiting, answered, answered},
		{space.CodeBusy, retryLater, retryLater},
		{space.CodeHistory, noEffect, outcomeLost},
		{space.CodeLate, noEffect, outcomeLost},
		{space.CodeForgotten, noEffect, outcomeLost},
	} {
		for maybe, want := range map[bool]replyVerdict{false: x.first, true: x.again} {
			r.session(0).applyHandshake(space.History{1}, 0, time.Now())
			got, err := r.classifyReply(0, x.code, maybe)
			if got != want || !errors.Is(err, says[want]) {
				t.Errorf("%v, sent before %v: verdict %d, %v; want %d", x.code, maybe, got, err, want)
			}
			if _, known := r.session(0).known(); known == (x.first == noEffect) {
				t.Errorf("%v: the partition is known afterwards: %v", x.code, known)
			}
		}
	}
}

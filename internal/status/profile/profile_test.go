package profile

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A request is validated, and survives the trip through an Inspect topic.
func TestParse(t *testing.T) {
	for topic, want := range map[string]Request{
		"cpu": {CPU, DefaultSeconds}, "mutex 60": {Mutex, 60}, "block 0": {Block, DefaultSeconds}, "heap": {Heap, 0}, "goroutine 0": {Goroutine, 0},
		"cpu 61": {}, "cpu -1": {}, "cpu x": {}, "heap 5": {}, "cmdline": {}, "": {},
	} {
		got, err := ParseTopic(Topic + " " + topic)
		if got != want || errors.Is(err, space.ErrInvalid) != (want == Request{}) {
			t.Errorf("%q: %v, %v", topic, got, err)
		}
		if again, _ := ParseTopic(got.Topic()); again != got {
			t.Errorf("%q became %v", topic, again)
		}
	}
}

// Each kind yields a compressed profile that names its unit.
func TestKinds(t *testing.T) {
	for kind, unit := range map[Kind]string{Heap: "inuse_space", Goroutine: "TestKinds", Mutex: "contentions", Block: "contentions"} {
		synctest.Test(t, func(t *testing.T) {
			q, _ := Parse(string(kind), "")
			b, err := q.Take(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			r, err := gzip.NewReader(bytes.NewReader(b))
			if err != nil {
				t.Fatal(err)
			}
			if text, err := io.ReadAll(r); err != nil || !bytes.Contains(text, []byte(unit)) {
				t.Errorf("the %s profile lacks %q: %v", kind, unit, err)
			}
		})
	}
}

// Only one profile is sampled at a time, and sampling stops when its caller leaves.
func TestOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, leave := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() {
			_, err := Request{Mutex, MaxSeconds}.Take(ctx)
			ended <- err
		}()
		synctest.Wait()
		if _, err := (Request{Block, 1}).Take(t.Context()); !errors.Is(err, ErrBusy) || runtime.SetMutexProfileFraction(-1) != mutexFraction {
			t.Errorf("a second profile: %v", err)
		}
		if _, err := (Request{Kind: Heap}).Take(t.Context()); err != nil {
			t.Errorf("a heap profile meanwhile: %v", err)
		}
		leave()
		if err := <-ended; !errors.Is(err, context.Canceled) || runtime.SetMutexProfileFraction(-1) != 0 {
			t.Errorf("after the caller has left: %v", err)
		}
		if _, err := (Request{Block, 1}).Take(t.Context()); err != nil {
			t.Errorf("the next profile: %v", err)
		}
	})
}

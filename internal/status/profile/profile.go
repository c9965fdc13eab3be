// Package profile takes Go profiles of the process, in the format of `go tool pprof`.
//
// It stands in for net/http/pprof, which adds unprotected routes to http.DefaultServeMux of every program that links
// it. A profile has function names and counts, and no entries or settings.
package profile

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"runtime/pprof"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// DefaultSeconds is how long a sampled profile runs by default.
	DefaultSeconds = 10
	// MaxSeconds limits that time.
	MaxSeconds = 60
	// Topic is the first word of an Inspect request for a profile.
	Topic = "profile"

	// While their profile runs, one in mutexFraction contentions is sampled, and one wait for each blockRate of waiting.
	mutexFraction = 10
	blockRate     = 100 * time.Microsecond
)

// Kind is what a profile measures.
type Kind string

// The kinds of profiles. Heap and Goroutine describe one moment, and the others are sampled for some seconds.
const (
	CPU       Kind = "cpu"
	Heap      Kind = "heap"
	Goroutine Kind = "goroutine"
	Mutex     Kind = "mutex"
	Block     Kind = "block"
)

// ErrBusy is returned while another sampled profile runs. Sampling is a setting of the whole process.
var ErrBusy error = &space.Error{
	Code: space.CodeBusy, Detail: "another profile is being sampled in this process, so none was taken", Hint: "try again when it has ended",
}

var sampling atomic.Bool

// Request asks for one profile.
type Request struct {
	Kind    Kind
	Seconds int // 0 unless the kind is sampled
}

// Parse validates a request. seconds is empty or "0" for the default.
func Parse(kind, seconds string) (Request, error) {
	n, err := strconv.Atoi(seconds)
	if seconds != "" && (err != nil || n < 0 || n > MaxSeconds) {
		return Request{}, invalid(fmt.Sprintf("a profile takes 1 to %d seconds", MaxSeconds), "take several for a longer time")
	}
	switch k := Kind(kind); k {
	case CPU, Mutex, Block:
		if n == 0 {
			n = DefaultSeconds
		}
		return Request{k, n}, nil
	case Heap, Goroutine:
		if n > 0 {
			return Request{}, invalid("a "+kind+" profile describes one moment", "leave out the seconds")
		}
		return Request{Kind: k}, nil
	}
	return Request{}, invalid(fmt.Sprintf("there is no profile %.32q", kind), "ask for cpu, heap, goroutine, mutex or block")
}

// ParseTopic is the inverse of [Request.Topic].
func ParseTopic(topic string) (Request, error) {
	kind, seconds, _ := strings.Cut(strings.TrimPrefix(topic, Topic+" "), " ")
	return Parse(kind, seconds)
}

func invalid(detail, hint string) error {
	return &space.Error{Code: space.CodeInvalid, Detail: detail, Hint: hint}
}

// Topic returns the request in the form that Inspect takes.
func (r Request) Topic() string { return fmt.Sprint(Topic, " ", r.Kind, " ", r.Seconds) }

// Duration returns how long Take blocks.
func (r Request) Duration() time.Duration { return time.Duration(r.Seconds) * time.Second }

// Take returns the profile. If ctx ends first, it stops sampling and returns the error of ctx.
func (r Request) Take(ctx context.Context) ([]byte, error) {
	var out bytes.Buffer
	if r.Seconds > 0 {
		if err := r.sample(ctx, &out); err != nil {
			return nil, err
		}
	}
	if r.Kind != CPU {
		if err := pprof.Lookup(string(r.Kind)).WriteTo(&out, 0); err != nil {
			return nil, fmt.Errorf("profile: write the %s profile: %w", r.Kind, err)
		}
	}
	return out.Bytes(), nil
}

// sample turns sampling on for the request's duration. Only a CPU profile is written to out.
func (r Request) sample(ctx context.Context, out *bytes.Buffer) error {
	if !sampling.CompareAndSwap(false, true) {
		return ErrBusy
	}
	defer sampling.Store(false)
	switch r.Kind {
	case CPU:
		if pprof.StartCPUProfile(out) != nil { // the program has started one itself
			return ErrBusy
		}
		defer pprof.StopCPUProfile()
	case Mutex:
		defer runtime.SetMutexProfileFraction(runtime.SetMutexProfileFraction(mutexFraction))
	case Block:
		runtime.SetBlockProfileRate(int(blockRate))
		defer runtime.SetBlockProfileRate(0)
	}
	select {
	case <-time.After(r.Duration()):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

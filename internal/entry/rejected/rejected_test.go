package rejected_test

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/rejected"
)

func sample(tb testing.TB) *rejected.Job {
	tb.Helper()
	flat := msgp.AppendInt(msgp.AppendString(msgp.AppendMapHeader(nil, 1), "n"), 1)
	deep := flat
	for msgp.CheckIn(deep, 1) == nil {
		deep = append(msgp.AppendString(msgp.AppendMapHeader(nil, 1), "in"), deep...)
	}
	return &rejected.Job{Reason: "why", At: time.Unix(1, 0).UTC(), Writes: []rejected.Write{
		{Space: "seats", Key: []byte("1"), Before: flat, After: deep}, {Space: "orders", Key: []byte{0xff}, After: flat},
	}}
}

// A job is a valid entry and reads back equal, even if a value is as deep as an entry can be.
func TestJobRoundTrip(t *testing.T) {
	job := sample(t)
	value := job.Encode()
	got, err := rejected.Decode(value)
	if err != nil || !msgp.IsCanonical(value) || !reflect.DeepEqual(got.Writes, job.Writes) || got.Reason != job.Reason || !got.At.Equal(job.At) {
		t.Errorf("%x reads as %+v, %v", value, got, err)
	}
}

// Without its values, a job of any size fits into an entry.
func TestJobWithoutValuesFits(t *testing.T) {
	job := &rejected.Job{Reason: string(bytes.Repeat([]byte("x"), 1<<20))}
	for range 4096 {
		job.Writes = append(job.Writes, rejected.Write{Space: "seats", Key: make([]byte, 1024)})
	}
	short := job.WithoutValues()
	if size := len(short.Encode()); size > rejected.MaxJobBytes || !short.Incomplete || len(short.Writes) < 900 {
		t.Errorf("%d writes take %d bytes", len(short.Writes), size)
	}
}

// Whatever reads as a job has as many writes once it is written again.
func FuzzDecode(f *testing.F) {
	f.Add(sample(f).Encode())
	f.Add([]byte{0x80})
	f.Fuzz(func(t *testing.T, value []byte) {
		if job, err := rejected.Decode(value); err == nil {
			if again, err := rejected.Decode(job.Encode()); err != nil || len(again.Writes) != len(job.Writes) {
				t.Errorf("%+v reads back as %+v, %v", job, again, err)
			}
		}
	})
}

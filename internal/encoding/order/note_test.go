package order

import (
	"bytes"
	"reflect"
	"strings"
	"testing"
)

// A note keeps its jobs and its origin through the mark of a change, and can be taken out of that.
func TestNoteTravelsInAMark(t *testing.T) {
	awaited := Awaited{Token: []byte("token"), Writes: 3, Jobs: []JobKey{{7, []byte("a")}, {300, []byte("bc")}}}
	origin := Origin{Unit: "shop", Method: "pay", RequestID: "r", Request: []byte{1}, Answer: []byte("key"), Nonce: []byte{2}}
	note, fits := Note("").With(&awaited)
	mark := Mark{Stamp: Stamp{Term: 1}, Place: Place{Write: 2, History: "h", Note: note.From(origin)}, Prepared: Stamp{Count: 5}}
	extra := mark.AppendField(AppendInsert(nil))
	gotJobs, hasJobs := NoteOf(extra).Awaited()
	gotOrigin, hasOrigin := NoteOf(extra).Origin()
	if !fits || !hasJobs || !hasOrigin || !reflect.DeepEqual(gotJobs, awaited) || !reflect.DeepEqual(gotOrigin, origin) {
		t.Errorf("the note has %+v and %+v", gotJobs, gotOrigin)
	}
	if mark.Place.Note = ""; !bytes.Equal(WithoutNote(extra), mark.AppendField(AppendInsert(nil))) {
		t.Errorf("without its note the change has %x", WithoutNote(extra))
	}
}

// An origin that is too large loses its request, or its request id, and never what a repeat is refused by.
func TestOriginStaysWithinItsLimit(t *testing.T) {
	full, _ := Note("").With(&Awaited{Token: []byte("t"), Jobs: []JobKey{{1, make([]byte, MaxAwaitedBytes-8)}}})
	for _, c := range []struct {
		before              Note
		id, request         int
		wantID, wantRequest bool
	}{
		{"", 100, 800, true, true}, {"", 100, 1000, true, false}, {"", 4096, 10, false, true}, {"", 4096, 4096, false, false},
		{full, 100, 300, true, true}, {full, 100, 800, true, false},
	} {
		note := c.before.From(Origin{Method: "pay", RequestID: strings.Repeat("i", c.id), Request: make([]byte, c.request), Answer: make([]byte, 40), Nonce: make([]byte, 8)})
		o, ok := note.Origin()
		if !ok || len(note) > MaxNoteBytes || len(o.Answer) != 40 || o.RequestID != "" != c.wantID || len(o.Request) > 0 != c.wantRequest {
			t.Errorf("an id of %d and a request of %d bytes become %d and %d, in a note of %d", c.id, c.request, len(o.RequestID), len(o.Request), len(note))
		}
	}
}

// Any note is read without a panic, and what it has can be written again.
func FuzzNote(f *testing.F) {
	note, _ := Note("").With(&Awaited{Token: []byte("t"), Writes: 1, Jobs: []JobKey{{1, []byte("k")}}})
	f.Add(string(note.From(Origin{Method: "pay"})))
	f.Fuzz(func(t *testing.T, text string) {
		Note(text).Origin()
		if awaited, ok := Note(text).Awaited(); ok {
			again, _ := Note("").With(&awaited)
			if got, _ := again.Awaited(); !reflect.DeepEqual(got, awaited) {
				t.Errorf("%+v is read back as %+v", awaited, got)
			}
		}
	})
}

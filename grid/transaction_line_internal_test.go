package grid

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/access"
)

// A line takes so many and no more, and when it ends all of them go on.
func TestALineOfTransactionsIsBounded(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var ls txLines
	ln := &txLine{key: txnKey{1, "hot"}, wake: make(chan struct{}, 1), cancel: func() {}}
	ls.mu.by = map[txnKey]*txLine{ln.key: ln}
	ls.count.Add(1)
	var last *txTurn
	for i := range uint64(maxTxLine) {
		if _, last, _ = ls.join(ctx, ln.key, i+1); last == nil {
			t.Fatalf("no room for number %d", i+1)
		}
	}
	if _, err := ls.stand(ctx, ln.key, maxTxLine+1); !errors.Is(err, ErrLineFull) {
		t.Errorf("one more: %v", err)
	}
	ls.end(ln)
	if row, err := ls.await(ctx, ln, last); row != nil || err != nil {
		t.Errorf("after the end: %v, %v", row, err)
	}
}

// A row ends with the earliest deadline in it, and takes nobody for whom that is much too soon.
func TestARowOfTransactionsHasOneDeadline(t *testing.T) {
	r, end := newTxRow(nil), time.Now().Add(80*time.Hour)
	for _, x := range []struct {
		later time.Duration
		fits  bool
	}{{0, true}, {9 * time.Hour, true}, {11 * time.Hour, false}, {-11 * time.Hour, false}, {-time.Hour, true}} {
		if r.admit(end.Add(x.later)) != x.fits {
			t.Errorf("%v later fits: %t", x.later, !x.fits)
		}
	}
	if !r.end.Equal(end.Add(-time.Hour)) {
		t.Errorf("it ends %v after the first one", r.end.Sub(end))
	}
}

// A line rests after a stint, lets others go first for a while if they have used that, and ends when
// it serves nobody but a few readers.
func TestThePaceOfALineOfTransactions(t *testing.T) {
	const ms = time.Millisecond
	won, lost := rowEnd{calls: 9, wrote: true}, rowEnd{calls: 9, wrote: true, beaten: true}
	zero := time.Unix(1, 0)
	pace := newTxPace(zero)
	for _, x := range []struct {
		end       rowEnd
		at, pause time.Duration // -1: it ends
	}{
		{won, 50 * ms, 0}, {lost, 60 * ms, ms}, {won, 150 * ms, 0}, {won, 170 * ms, minRest},
		{lost, 190 * ms, minRest}, {lost, 380 * ms, ms},
		{won, 500 * ms, minRest}, {won, 520 * ms, 0}, {lost, 530 * ms, ms},
		{rowEnd{calls: manyReaders}, 620 * ms, 0}, {rowEnd{calls: 1}, 625 * ms, 0}, {rowEnd{calls: 1}, 720 * ms, -1},
	} {
		now := zero.Add(x.at)
		if pause, goesOn := pace.after(x.end, now.Add(-2*ms), now); goesOn != (x.pause >= 0) || goesOn && pause != x.pause {
			t.Errorf("at %v: pause %v, goes on: %t", x.at, pause, goesOn)
		}
	}
}

// A user of a closed grid is never shown what a row has read by the rights of another.
func TestTransactionsOfUsersStandInNoLine(t *testing.T) {
	g, key := &Grid{}, txnKey{1, "hot"}
	ln := &txLine{key: key}
	g.lines.mu.by = map[txnKey]*txLine{key: ln}
	g.lines.count.Add(1)
	ctx, cancel := context.WithTimeout(access.With(t.Context(), &access.Who{}), time.Second)
	defer cancel()
	tx := &Tx{g: g, ctx: ctx, place: g.place(ctx)}
	if known, err := tx.fetchInLine(&txEntry{key: key}, false); known || err != nil || tx.place.stood {
		t.Errorf("known: %t, in line: %t, %v", known, tx.place.stood, err)
	}
}

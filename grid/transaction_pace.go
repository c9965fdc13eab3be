package grid

import "time"

const (
	// A line cannot see those of other handles, which get through only while it leaves the entry alone.
	// So when nobody has come in between for stintRows times as long as a row takes, it rests for
	// restRows times as long. For short rows it is minStint and minRest.
	stintRows = 12
	restRows  = 3
	minStint  = 100 * time.Millisecond
	minRest   = 10 * time.Millisecond
	// minAside is the shortest pause of a line that was beaten.
	minAside = 100 * time.Microsecond

	// Those who only read an entry are not in each other's way. A line ends when it has had nothing else
	// for readersTime, unless so many share each row that they lose nothing by it.
	readersTime = 100 * time.Millisecond
	manyReaders = 64
)

// txPace decides when a line of transactions goes on. It has no clock of its own.
type txPace struct {
	stint  time.Time // since when nobody has come in between
	useful time.Time // when the line last was
	// modest is until when it lets others go first, because its stint has just ended.
	modest time.Time
}

func newTxPace(now time.Time) txPace { return txPace{stint: now, useful: now} }

// after returns about how long to pause after a row, and false if the line is to end.
func (p *txPace) after(end rowEnd, began, now time.Time) (pause time.Duration, goesOn bool) {
	took := now.Sub(began)
	stint, rest := max(stintRows*took, minStint), max(restRows*took, minRest)
	if end.wrote || end.calls >= manyReaders {
		p.useful = now
	}
	switch {
	case now.Sub(p.useful) >= readersTime:
		return 0, false
	case end.beaten && now.Before(p.modest):
		pause = rest
	case end.beaten:
		// Its callers come back meanwhile, and it gets out of step with whoever was quicker.
		pause = min(max(took/2, minAside), minStint)
	case now.Sub(p.stint) >= stint:
		pause, p.modest = rest, now.Add(2*stint)
	default:
		if end.wrote {
			p.modest = time.Time{} // nobody has used its rest
		}
		return 0, true
	}
	p.stint = now.Add(pause)
	return pause, true
}

package room

import (
	"math"
	"slices"
	"time"
)

const (
	// burst is how far, in time at the present rate, a room without a queue admits in advance.
	burst = 2 * time.Second
	// maxStep is the most time that one step makes up for, so that a failover is not followed by a rush.
	maxStep = time.Second
	// checkpointsPerStay gives the precision of expiry: a visitor may stay longer by this part of the stay.
	checkpointsPerStay = 32
	// maxShuffles limits the starts whose tickets are valid at one time. At a further one, the order of arrival stays.
	maxShuffles = 16
	// returnsPerSecond spreads the requests with which a crowd learns its positions after the start.
	returnsPerSecond = 5000
	// paceWindow is the time constant of the moving average from which waits are estimated.
	paceWindow = 10 * time.Second
)

// progress is the state of a room that its processes write. Visitors have numbers from 0, and their positions are those
// numbers after the shuffles. Positions from Expired up to Serving are admitted.
type progress struct {
	counters
	front
}

// counters are changed one by one, so that no writer conflicts with another.
type counters struct {
	// ID is random, so that the tickets of a removed room are void in a new one.
	ID int64 `grid:"id"`
	// Every process adds to the numbers drawn, the reports of congestion, and the writes of visitors from Rate.From on.
	Drawn     int64 `grid:"drawn"`
	Congested int64 `grid:"congested"`
	Writes    int64 `grid:"writes"`
	// Tracked is Drawn without the numbers of processes of 0.7.0.
	Tracked int64 `grid:"tracked"`
	// Refused counts the requests that got no place because of their address, and RefusedAddress is that of a recent one.
	Refused        int64  `grid:"refused"`
	RefusedAddress string `grid:"refused_address"`
	// Step counts the changes of the front, for a compare-and-swap.
	Step int64 `grid:"step"`
}

// front is what a step changes.
type front struct {
	Serving  int64     `grid:"serving"`
	Expired  int64     `grid:"expired"`
	Shuffles []shuffle `grid:"shuffles"`
	// Early says that visitors are being collected for a shuffle.
	Early bool `grid:"early"`
	// Started is the last Limits.Opens that has passed.
	Started time.Time `grid:"started,omitempty"`
	// Hold is how much longer admissions wait for a shuffled crowd to learn its positions.
	Hold time.Duration `grid:"hold"`

	// Clock is the time of a partition at the last step, and Age sums its advances. No wall clock can expire a ticket.
	Clock       time.Duration `grid:"clock"`
	Age         time.Duration `grid:"age"`
	Checkpoints []checkpoint  `grid:"checkpoints"`
	Lapse       lapse         `grid:"lapse"`

	Rate    rate    `grid:"rate"`
	Credit  float64 `grid:"credit"`  // the part of an admission that is left over
	Pace    float64 `grid:"pace"`    // admissions a second, while there is a queue
	Handled int64   `grid:"handled"` // Congested at the last step
	// LimitedBy names what has held back the last step, or is empty if nobody waits.
	LimitedBy string `grid:"limited_by"`
}

// checkpoint says that the positions below Admitted were admitted when the room had some age. It is moved on for
// a while after its creation, at the age Since.
type checkpoint struct {
	Since    time.Duration `grid:"since"`
	Age      time.Duration `grid:"age"`
	Admitted int64         `grid:"admitted"`
}

// stepInput is what a step needs from outside.
type stepInput struct {
	limits Limits
	phase  Phase
	early  bool          // the start is still ahead
	clock  time.Duration // of a partition
	spent  int64         // tickets from position Expired on, with those that have lapsed; counted only if limits.Active is set
	lapses bool          // admissions that nobody collects lapse
	seed   int64
}

// newFront returns that of a new room, whose token bucket is full.
func newFront() front {
	return front{Rate: rate{PerSecond: initialRate}, Credit: initialRate * burst.Seconds()}
}

func (p *progress) admitted() int64 { return min(p.Serving, p.Drawn) }
func (p *progress) waiting() int64  { return p.Drawn - p.admitted() }

func (p *progress) position(number int64) int64 {
	for _, s := range p.Shuffles {
		number = s.apply(number)
	}
	return number
}

// usedRate returns the admissions a second that the load and the operator allow.
func (p *progress) usedRate(l *Limits) float64 {
	if l.PerMinute > 0 {
		return min(p.Rate.PerSecond, float64(l.PerMinute)/60)
	}
	return p.Rate.PerSecond
}

// step returns the room a moment later. It leaves the slices of p as they are.
func step(p progress, in *stepInput) progress {
	// The clock of a partition begins again at a cold start.
	elapsed := max(in.clock-p.Clock, 0)
	congested := p.Congested > p.Handled
	p.Step, p.Clock, p.Age, p.Handled = p.Step+1, in.clock, p.Age+elapsed, p.Congested
	if p.Early && !in.early {
		p.start(in.seed)
		elapsed = 0
	}
	p.Early = in.early
	if !in.early {
		p.Started = in.limits.Opens
	}
	held := min(p.Hold, elapsed)
	p.Hold -= held
	if in.phase == Open && p.Hold == 0 {
		p.admit(in, elapsed-held, congested)
	} else {
		p.Serving, p.LimitedBy = p.admitted(), ""
		p.Rate.Since, p.Rate.From = p.Age, p.Serving
	}
	p.Lapse = p.Lapse.follow(&p, in.lapses, elapsed)
	p.expire(in.limits.Stay)
	return p
}

// matters reports whether a step from p to next must be stored. Otherwise the next step makes up for it, so a room with
// few visitors writes little.
func (p *progress) matters(next *progress) bool {
	return next.LimitedBy != "" || p.LimitedBy != "" || p.Hold > 0 || next.Clock < p.Clock || next.Serving != p.Serving ||
		next.Early != p.Early || !next.Started.Equal(p.Started) || next.Handled != p.Handled || !slices.Equal(next.Checkpoints, p.Checkpoints) ||
		next.Lapse.On != p.Lapse.On || next.Lapse.From != p.Lapse.From
}

// start shuffles all who wait.
func (p *progress) start(seed int64) {
	p.Rate.PerSecond, p.Pace = min(p.Rate.PerSecond, initialRate), 0
	if p.waiting() > 1 && len(p.Shuffles) < maxShuffles {
		p.Shuffles = append(slices.Clip(p.Shuffles), shuffle{From: p.Serving, To: p.Drawn, Seed: seed})
		p.Hold = returnSpread(p.waiting()) + time.Second
	}
}

// returnSpread is the time over which a crowd is asked to return after the start.
func returnSpread(crowd int64) time.Duration {
	return min(time.Duration(crowd)*time.Second/returnsPerSecond, maxRetry)
}

// admit advances Serving as a token bucket does. Without a queue it runs ahead of Drawn, so that a visitor is admitted at once.
func (p *progress) admit(in *stepInput, elapsed time.Duration, congested bool) {
	p.Rate = p.Rate.follow(p, p.usedRate(&in.limits), congested)
	used, queued, before := p.usedRate(&in.limits), p.waiting() > 0, p.admitted()
	limitedBy := "load"
	if used < p.Rate.PerSecond {
		limitedBy = "per-minute"
	}
	if congested {
		used = min(used, minRate)
	}
	if queued && p.LimitedBy != "" {
		elapsed = min(elapsed, max(maxStep, time.Duration(float64(time.Second)/used)))
	}
	ahead := max(math.Floor(used*burst.Seconds()), 1)
	whole, rest := math.Modf(p.Credit + used*elapsed.Seconds())
	p.Serving, p.Credit = min(p.Serving+int64(min(whole, ahead)), p.Drawn+int64(ahead)), rest
	if most := p.Expired + in.spent + in.limits.Active; in.limits.Active > 0 && p.Serving >= most {
		p.Serving, limitedBy = max(most, before), "active"
	}
	if limitedBy == "active" {
		// Until sales or lapses show that places come free sooner, each takes a whole stay.
		used = min(used, float64(in.limits.Active)/in.limits.Stay.Seconds())
		if in.spent == 0 {
			p.Pace = min(p.Pace, used)
		}
	}
	p.LimitedBy = limitedBy
	if p.waiting() == 0 {
		p.LimitedBy, p.Pace = "", 0
	} else if queued && elapsed > 0 {
		p.measurePace(float64(p.Serving-before), elapsed, used)
	}
}

func (p *progress) measurePace(admitted float64, elapsed time.Duration, used float64) {
	if p.Pace == 0 {
		p.Pace = used
	}
	window := max(paceWindow.Seconds(), 5/p.Pace) // a slow room needs several admissions in it
	p.Pace += (admitted/elapsed.Seconds() - p.Pace) * -math.Expm1(-elapsed.Seconds()/window)
}

// expire ends the stay of those who were admitted long enough ago.
func (p *progress) expire(stay time.Duration) {
	points := slices.Clone(p.Checkpoints)
	for len(points) > 0 && p.Age-points[0].Age >= stay {
		p.Expired, points = points[0].Admitted, points[1:]
	}
	switch last := len(points) - 1; {
	case p.admitted() == p.Expired || last >= 0 && points[last].Admitted == p.admitted():
	case last >= 0 && (p.Age-points[last].Since <= stay/checkpointsPerStay || len(points) >= 2*checkpointsPerStay):
		points[last].Age, points[last].Admitted = p.Age, p.admitted()
	default:
		points = append(points, checkpoint{p.Age, p.Age, p.admitted()})
	}
	p.Checkpoints = points

	// A later shuffle moves positions of an earlier one that it overlaps, so those expire together.
	keep := slices.IndexFunc(p.Shuffles, func(s shuffle) bool { return s.To > p.Expired })
	if keep < 0 {
		keep = len(p.Shuffles)
	}
	for keep > 0 && keep < len(p.Shuffles) && p.Shuffles[keep].From < p.Shuffles[keep-1].To {
		keep--
	}
	p.Shuffles = p.Shuffles[keep:]
}

package space

import "time"

// Stamp orders the writes to an eventual space. It is a reading of a hybrid logical clock: the
// nanoseconds since 1970, raised as needed to be above every stamp that the writer had seen. 0 is
// no stamp.
type Stamp uint64

// Time returns the time of day that the stamp stands for.
func (s Stamp) Time() time.Time { return time.Unix(0, int64(s)).UTC() }

// An entry has either attempts or a stamp, because entries of an eventual space are never claimed.
// Records, changes and store rows therefore keep both in one number, and tell them apart by size: a
// stamp is far above MaxAttempts. Earlier releases read a stamp as MaxAttempts.

func attemptsOrStamp(attempts int, stamp Stamp) uint64 { return max(uint64(attempts), uint64(stamp)) }

func splitAttempts(n uint64) (attempts int, stamp Stamp) {
	if n > MaxAttempts {
		return 0, Stamp(n)
	}
	return int(n), 0
}

// stampEffect stamps an entry of an eventual space that a client has written through the log. It
// takes the time of day from the partition's clock, which is the same on every replica.
func (p *Partition) stampEffect(x *effect) {
	if !p.prep.merging {
		x.entry.Stamp = max(Stamp(max(p.Zero()+int64(p.clock), MaxAttempts+1)), x.entry.Stamp+1)
	}
}

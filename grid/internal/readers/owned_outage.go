package readers

import (
	"fmt"
	"time"
)

// outage decides how a wait for the reader ends while the catalog cannot be read. It must not succeed, since the host has
// not seen the latest migrations and cascades. Nor may it block for long, because a grid also starts without its database.
type outage struct {
	since    time.Time // zero if the last read has succeeded
	reported bool      // a wait has ended with the difference
}

// note takes in the result of a read of the catalog. awaited says that the round asked is not done yet. It returns the last
// round that may end, and the difference to report.
func (o *outage) note(err error, asked uint64, awaited bool, now time.Time) (done uint64, differences []string) {
	if err == nil {
		*o = outage{}
		return asked, nil
	}
	if o.since.IsZero() {
		o.since = now
	}
	o.reported = o.reported || awaited && now.Sub(o.since) > databasePatience
	if !o.reported {
		return 0, nil
	}
	return asked, []string{fmt.Sprintf("the database cannot be read, so entries may lack what migrations, cascades and triggers have done to their rows: %v", err)}
}

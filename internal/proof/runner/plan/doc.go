// Package plan decides which parts of the long suites run, and when. It has no clock and does no I/O.
//
// [Order] ranks the parts, and [Next] says which of them start now. Next guarantees that a part starts only if
// its estimate fits the time that is left, that the running parts need no more than the machine's cores, and that
// no part delays one that ranks before it (backfilling with a reservation). Stopping a part is the caller's job.
package plan

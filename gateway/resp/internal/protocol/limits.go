package protocol

// shortestLine is the minimum for Limits.Inline and Limits.PreAuthBulk, in bytes. The reader
// accepts header lines up to this length without checking the limit.
const shortestLine = 10

// Limits bounds one command. Its fields are those of resp.Limits that a [Reader] checks, and are
// documented there. A zero field takes its default.
type Limits struct {
	Args, Bulk, Inline, Request int
	PreAuthArgs, PreAuthBulk    int
}

func (l Limits) withDefaults() Limits {
	set := func(field *int, value int) {
		if *field <= 0 {
			*field = value
		}
	}
	set(&l.Args, 1<<20)
	set(&l.Bulk, 8<<20)
	set(&l.Inline, 64<<10)
	set(&l.Request, 16<<20)
	set(&l.PreAuthArgs, 10)
	set(&l.PreAuthBulk, 16<<10)
	l.Inline, l.PreAuthBulk = max(l.Inline, shortestLine), max(l.PreAuthBulk, shortestLine)
	return l
}

package structure

// Budgets of one command, or one query. They bound how long it holds up a partition, at some tenths of a second.
// A request that starts below them runs to its end.
const (
	MaxEditsTogether = 4 * MaxEdits
	MaxScanned       = 16 << 20
)

// Work is what requests have cost so far.
type Work struct{ edits, scanned int }

// Exhausted reports whether no further request may start.
func (w Work) Exhausted() bool { return w.edits >= MaxEditsTogether || w.scanned >= MaxScanned }

// Add returns the sum.
func (w Work) Add(other Work) Work { return Work{w.edits + other.edits, w.scanned + other.scanned} }

// Sequence runs encoded writes of one kind in order, all or none. A transaction commits those that it has tried
// out this way. Only the last may leave the structure empty. It is refused as the first of them is, and as
// TooLarge beyond the budgets of a command.
type Sequence struct {
	Kind     Kind
	Requests [][]byte

	decoded []Request
}

func (*Sequence) code() uint8  { return codeSequence }
func (q *Sequence) kind() Kind { return q.Kind }

func (q *Sequence) fields(c *codec) {
	enum(c, &q.Kind)
	c.strings(&q.Requests)
}

func (q *Sequence) validate() error {
	q.decoded = make([]Request, len(q.Requests))
	for i, encoded := range q.Requests {
		if IsRead(encoded) || len(encoded) > 0 && encoded[0] == codeSequence {
			return ErrMalformed
		}
		var err error
		if q.decoded[i], err = Decode(encoded); err != nil {
			return err
		}
		if q.decoded[i].kind() != q.Kind {
			return ErrMalformed
		}
	}
	return nil
}

func (q *Sequence) run(e *Editor, r *Result) Refusal {
	before, edits, total := e.s, len(e.Edits), *r
	defer func() { *r = total }() // each step overwrites it
	e.fork()
	for i, req := range q.decoded {
		step, refusal := e.Do(req)
		switch {
		case refusal != Accepted:
		case total.Work.Exhausted():
			refusal = TooLarge
		case step.Existed && !e.Exists() && i < len(q.decoded)-1:
			refusal = Invalid
		}
		if total.Work = total.Work.Add(step.Work); refusal != Accepted {
			e.s, e.Edits = before, e.Edits[:edits]
			e.fork()
			return refusal
		}
	}
	return Accepted
}

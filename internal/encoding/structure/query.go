package structure

// Query is a read of a structure that bypasses the log. It goes with the lookup of the structure's entry.
type Query struct {
	// Requests are encoded. They run in order on a copy of the structure, and the answer is that of the last.
	// So a transaction far from the data can try out its writes.
	Requests [][]byte
	// Version, unless it is 0, is the version of the entry that the requests are for. The leader keeps a structure
	// for some seconds after it has cut an answer, and Skip is the number of elements in the pages so far.
	Version uint64
	Skip    int
	// Await is a long poll instead: the leader answers when the key has a structure of another version than
	// Version, or has none although Version is not 0, or after a second.
	Await bool
}

// QueryOf returns the query of one encoded request, with a single allocation.
func QueryOf(request []byte) *Query {
	both := &struct {
		Query
		room [1][]byte
	}{room: [1][]byte{request}}
	both.Requests = both.room[:]
	return &both.Query
}

// Answer is the outcome of a query.
type Answer struct {
	Refusal Refusal
	Result  Result
	// Kind and Root describe the structure after the requests. Kind is 0 if there is none.
	Kind Kind
	Root []byte
}

// Append appends the binary form of q, which DecodeQuery reads.
func (q *Query) Append(dst []byte) []byte {
	c := codec{b: dst}
	q.fields(&c)
	return c.b
}

// DecodeQuery reads a query, which aliases b. It fails with ErrMalformed.
func DecodeQuery(b []byte) (q Query, err error) {
	err = require(decoded(b, q.fields) && q.Skip >= 0, true)
	return q, err
}

func (q *Query) fields(c *codec) {
	c.strings(&q.Requests)
	c.uint64(&q.Version)
	c.int(&q.Skip)
	c.flags(&q.Await)
}

// Bytes returns the size of the requests.
func (q *Query) Bytes() (n int) {
	for _, r := range q.Requests {
		n += len(r)
	}
	return n
}

// Bytes estimates the size of an answer that Run has returned. It is 0 for nil.
func (a *Answer) Bytes() int {
	if a == nil {
		return 0
	}
	return a.Result.bytes + elementOverhead*len(a.Result.Numbers)
}

// Run answers a query from a structure, which may be nil.
func (q *Query) Run(s *Structure) (a Answer) {
	var e Editor
	var work Work
	e.Reset(s)
	for i, encoded := range q.Requests {
		r, err := Decode(encoded)
		if err != nil {
			return Answer{Refusal: Invalid}
		}
		if work = work.Add(a.Result.Work); work.Exhausted() {
			return Answer{Refusal: TooLarge}
		}
		skip := 0
		if i == len(q.Requests)-1 && !Writes(r) {
			skip = q.Skip
		}
		e.Edits = e.Edits[:0]
		if a.Result, a.Refusal = e.do(r, skip); a.Refusal != Accepted {
			return a
		}
	}
	if e.Exists() {
		a.Kind, a.Root = e.Kind(), e.AppendRoot(nil)
	}
	return a
}

// Append appends the binary form of a, which DecodeAnswer reads.
func (a *Answer) Append(dst []byte) []byte {
	c := codec{b: dst}
	a.head(&c)
	return a.Result.Append(c.b)
}

// DecodeAnswer reads an answer, which aliases b.
func DecodeAnswer(b []byte) (a Answer, err error) {
	c := codec{b: b, reading: true}
	a.head(&c)
	a.Result, err = DecodeResult(c.b)
	return a, err
}

func (a *Answer) head(c *codec) {
	enum(c, &a.Refusal)
	enum(c, &a.Kind)
	c.bytes(&a.Root)
}

// Join appends the next page of a read.
func (r *Result) Join(page *Result) {
	r.Elements, r.Numbers, r.More = append(r.Elements, page.Elements...), append(r.Numbers, page.Numbers...), page.More
}

// DoWhole is [Editor.Do] with all pages of a read joined.
func (e *Editor) DoWhole(req Request) (Result, Refusal) {
	r, refusal := e.Do(req)
	for r.More && !Writes(req) {
		page, _ := e.do(req, len(r.Elements))
		r.Join(&page)
	}
	return r, refusal
}

//go:build proof

package replay

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/gateway/resp"
	"github.com/spacegrid/spacegrid/grid/space"
)

// A round is short, because the cost of the search grows quickly with the writes that no read has ordered.
const (
	writerCount     = 4
	writerRequests  = 6
	readerCount     = 2
	readerRequests  = 30
	requestCommands = 8
	// Across partitions, readers go on for longer, to read between the parts of a commit. They stop with the last writer.
	acrossRequests = 300
	// Some transactions are longer, since each is only one step.
	transactionCommands = 40
	// A client that is alone needs no search, so it sends more.
	aloneRequests = 32
	aloneCommands = 160
)

// requestKind says how the commands of a request are sent.
type requestKind string

const (
	single    requestKind = "command"
	pipeline  requestKind = "pipeline"
	multi     requestKind = "MULTI"
	watched   requestKind = "WATCH and MULTI"
	discarded requestKind = "MULTI and DISCARD"
	script    requestKind = "script"
)

func (k requestKind) atomic() bool { return k != single && k != pipeline }

// request is what a client sends before it waits for replies.
type request struct {
	kind     requestKind
	commands []command
	guard    command // for watched: a read of the watched key, between WATCH and MULTI
	declared bool    // a script declares its keys
	logEntry string  // what it appends to the log, if anything
	alone    bool    // no other client is active
	beyond   bool    // it may exceed a documented limit of transactions
	// pipelined means that it is sent together with the request before it, which is then previous.
	pipelined bool
	previous  *request

	member    int
	call, end time.Duration // since the start of the round
	got       reply         // to EXEC, DISCARD or EVAL
}

// round is a set of requests on keys of their own.
type round struct {
	db       database
	level    space.Level
	number   int
	tagged   bool
	protocol int
	faults   bool
	size     size // zero unless the round tests a limit

	keys   []string
	index  map[string]int // of each key in keys
	logKey string         // empty without a log

	fill             *request
	writers, readers [][]*request
	sent             []*request // all that were sent, with the final read at the end
}

func (r *round) String() string {
	text := fmt.Sprintf("round %d, %s database, level %d, RESP%d", r.number, r.db.name, r.level, r.protocol)
	if r.size != (size{}) {
		text += fmt.Sprintf(", size %+v", r.size)
	}
	return text
}

// key returns the round's key of that name.
func (r *round) key(name string) string {
	key := strconv.Itoa(r.number) + ":" + name
	if r.tagged {
		key = "{" + strconv.Itoa(r.number) + "}" + name
	}
	if _, known := r.index[key]; !known {
		r.index[key], r.keys = len(r.keys), append(r.keys, key)
	}
	return key
}

// ordered reports whether the manual promises order and atomicity for plain commands over all keys of the round.
func (r *round) ordered() bool {
	return (r.tagged || r.db == together) && r.level >= space.LevelAtomic
}

func (r *round) hasStructures() bool {
	return r.level >= space.LevelStructures && r.db != replicated && r.db != eventual
}

// keepsEmptyHashes reports whether a hash is documented to stay for a moment after it has lost its last field.
func (r *round) keepsEmptyHashes() bool { return !r.hasStructures() && r.level < space.LevelStrict }

// allows reports whether the manual promises the behaviour of Redis for a form in a request.
func (r *round) allows(f form, q *request) bool {
	interleaved := !q.kind.atomic() && (!q.alone || r.faults)
	switch {
	case f.has("structure") && !r.hasStructures(),
		f.has("level16") && r.level < space.LevelEviction,
		f.has("strong") && r.db == eventual,
		f.has("small") && r.size != size{},
		f.has("plain") && q.kind.atomic(),
		f.has("noscript") && q.kind == script,
		f.has("keyspace") && (!q.alone || r.faults || r.db == limited),
		f.words[0] == "HDEL" && (!q.alone || r.faults) && r.keepsEmptyHashes(),
		f.has("steps") && interleaved:
		return false
	case f.has("partition") && interleaved:
		return r.ordered() || f.words[0] == "MGET" || f.words[0] == "MSET" // see divide
	}
	return true
}

// plan draws the requests of the round.
func (r *round) plan(random *rand.Rand) {
	d := &drawer{Rand: random, round: r, spread: 2, mixPeriod: 2 << random.IntN(4)}
	r.index, r.tagged, r.protocol = map[string]int{}, d.IntN(2) == 0, 2+d.IntN(2)
	if r.size != (size{}) {
		d.planSize()
		return
	}
	forms := slices.Concat(d.use(pick(d, r.themes())), d.use(pick(d, r.themes())))
	r.fill = d.fill(forms, 1+d.IntN(2))
	forms = slices.Concat(forms, forms, filter(forms, isFill), generic)
	alone := r.db == eventual || d.IntN(3) == 0 && !r.faults
	if !alone && (r.faults || d.IntN(2) == 0) {
		r.logKey = r.key("log")
	}
	kinds := []requestKind{single, single, pipeline, pipeline, multi, multi, multi, multi, watched, watched, script, script, script, discarded}
	switch {
	case r.db == eventual:
		kinds = []requestKind{single, pipeline}
	case r.level < space.LevelAtomic && !alone: // pipelined writes can overtake a locked key
		kinds = filter(kinds, func(k requestKind) bool { return k != pipeline })
	}
	if alone {
		r.writers = [][]*request{d.requests(aloneRequests, kinds, forms, true)}
		return
	}
	for range writerCount {
		r.writers = append(r.writers, d.requests(writerRequests, kinds, forms, false))
	}
	n := acrossRequests
	if r.tagged || r.db == together {
		n = readerRequests
	}
	for range readerCount {
		var reads []*request
		for range n {
			reads = append(reads, &request{kind: single, commands: []command{d.read()}})
		}
		r.readers = append(r.readers, reads)
	}
}

func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return !keep(x) })
}

func isFill(f form) bool { return f.has("fill") }

// themes returns those that the database supports.
func (r *round) themes() [][]form {
	return filter(themes, func(t []form) bool { return r.allows(t[0], &request{}) })
}

// use adds a theme's family of keys to the round, and returns the theme.
func (d *drawer) use(theme []form) []form {
	family := theme[0].words[1]
	if !slices.Contains(mixedFamilies, family) {
		family = mixedFamilies[0]
	}
	d.families = append(d.families, family)
	return theme
}

func (d *drawer) fill(forms []form, times int) *request {
	q := &request{kind: pipeline, alone: true}
	for _, f := range slices.Repeat(filter(forms, isFill), times) {
		q.commands = append(q.commands, d.command(f))
	}
	return q
}

// read draws a read of a whole key.
func (d *drawer) read() command {
	if d.round.logKey != "" && d.IntN(3) == 0 {
		return keyed("STRLEN", d.round.logKey)
	}
	family := pick(d, d.families)
	return readWhole(family[1:], d.key(family))
}

func (d *drawer) requests(n int, kinds []requestKind, forms []form, alone bool) (list []*request) {
	r := d.round
	for range n {
		q := &request{kind: pick(d, kinds), alone: alone, declared: d.IntN(4) > 0}
		length := 1 + d.IntN(requestCommands)
		switch {
		case q.kind == single:
			length = 1
		case d.IntN(2) == 0: // a short request is more likely to stay on a fast path
			length = 2
		case alone:
			length = 1 + d.IntN(aloneCommands)
		case q.kind.atomic() && d.IntN(2) == 0:
			length = 1 + d.IntN(transactionCommands)
		}
		readOnly := d.IntN(8) == 0
		allowed := filter(forms, func(f form) bool { return r.allows(f, q) && (!readOnly || f.always(resp.ReadOnly)) })
		d.addCommands(q, length, allowed)
		if q.kind == watched {
			q.guard = d.read()
		}
		if q.kind.atomic() && r.logKey != "" && !readOnly {
			q.logEntry = d.unique()
			entry := keyed("APPEND", r.logKey, q.logEntry+" ")
			entry.scripted = q.kind == script
			q.commands = slices.Insert(q.commands, d.IntN(len(q.commands)+1), entry)
		}
		list = append(list, q)
	}
	if r.level >= space.LevelAtomic && r.db != eventual {
		d.pipelineSome(list)
	}
	return list
}

// pipelineSome joins requests into pipelines that have transactions and scripts, which then share commits. Plain
// requests are never joined to each other, because they have no order between partitions.
func (d *drawer) pipelineSome(list []*request) {
	for i := 1; i < len(list); i++ {
		q, previous := list[i], list[i-1]
		q.pipelined = q.kind != watched && previous.kind != watched && (q.kind.atomic() || previous.kind.atomic()) && d.IntN(2) == 0
	}
}

// pipelines divides requests into those that are sent together.
func pipelines(requests []*request) (all [][]*request) {
	for i, q := range requests {
		if i == 0 || !q.pipelined {
			all = append(all, nil)
		} else {
			q.previous = requests[i-1]
		}
		all[len(all)-1] = append(all[len(all)-1], q)
	}
	return all
}

func (d *drawer) addCommands(q *request, n int, forms []form) {
	for range n {
		c := d.command(pick(d, forms))
		c.scripted = q.kind == script
		q.commands = append(q.commands, c)
		if c.args[0] == "HDEL" && (q.kind == multi || q.kind == watched) && d.round.keepsEmptyHashes() {
			return
		}
	}
}

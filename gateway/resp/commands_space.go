package resp

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/gateway/form"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// SPACE.* commands give Redis clients in any language access to spaces of any shape. spaceSyntax
// lists their syntax.
//
// A filter is MATCH object, WHERE condition, or both. The MATCH object lists field values that an
// entry must equal. A condition is an expression such as "price < 20 and section = 'A'". An ARGS
// array after WHERE or IF supplies the values for its ? placeholders.
//
// An entry is returned as a map of key, version, lease (remaining milliseconds, or -1 for none) and
// either json (the fields as JSON text) or value (the bytes). A claimed entry also has token,
// attempts and claim (milliseconds). With KEY the reply is one entry or null, and otherwise it is
// an array of entries. In RESP2, maps are flat arrays.
//
// SPACE.WRITE replies with the new version, or with null if NX or XX was not met or there is no
// entry to evaluate IF on. A version mismatch is a CONFLICT error, a false condition is UNMET, and
// a number outside its bounds is OUTOFRANGE.
//
// ARCHIVE includes the entries that a space with a memory limit has evicted to disk.
//
// CONSISTENT reads all partitions at one moment.
//
// LOCAL accepts stale data, from the member's view of a replicated space or else the nearest replica.
//
// FIELDS values are text, and JSON values are typed. Without KEY, a space with a key field takes
// the key from that field. WAIT blocks only this connection, and ends when the connection closes.

func spaceActions() map[string]commandAction {
	return map[string]commandAction{
		"space.ack":       {standalone: spaceAck},
		"space.aggregate": {standalone: spaceAggregate},
		"space.alter":     {standalone: spaceAlter},
		"space.call":      {standalone: spaceCall},
		"space.change":    {standalone: spaceChange},
		"space.claim":     {standalone: spaceClaim},
		"space.count":     {standalone: spaceCount},
		"space.create":    {standalone: spaceCreate},
		"space.explain":   {standalone: spaceExplain},
		"space.extend":    {standalone: spaceExtend},
		"space.nack":      {standalone: spaceNack},
		"space.describe":  {standalone: spaceDescribe},
		"space.drop":      {standalone: spaceDrop},
		"space.list":      {standalone: spaceList},
		"space.query":     {standalone: spaceQuery},
		"space.read":      {standalone: spaceRead},
		"space.take":      {standalone: spaceTake},
		"space.write":     {standalone: spaceWrite},
	}
}

// spaceLimit is the default LIMIT of a query, and spaceMaxLimit caps it.
const (
	spaceLimit    = 100
	spaceMaxLimit = 10_000
)

// spaceArgs holds the arguments of a SPACE command that follow the space name.
type spaceArgs struct {
	key        []byte
	match      grid.Template
	where      string
	condition  string // IF
	args       []any  // of where or condition
	filter     grid.Filter
	matching   bool // there is a filter
	wait       time.Duration
	create     bool
	local      bool
	uncounted  bool
	delay      time.Duration
	limit      int
	allowScan  bool
	archive    bool
	consistent bool
	orderBy    string
	cursor     *string // nil without CURSOR
	lease      time.Duration
	mode       space.Mode
	version    space.Seq
	value      []byte // canonical map for fields
	kind       space.Kind
	valued     bool
	def        *space.Definition // for the digits of decimals; may be nil
}

// parse parses args, accepting only the allowed options.
func (a *spaceArgs) parse(args [][]byte, allowed ...string) (refusal string) {
	for len(args) > 0 {
		word := strings.ToUpper(quotable(args[0], refusalQuote))
		if !slices.Contains(allowed, word) {
			return textSyntax
		}
		args = args[1:]
		switch word {
		case "NX":
			a.mode = space.ModeInsert
			continue
		case "XX":
			a.mode = space.ModeUpdate
			continue
		case "ALLOWSCAN":
			a.allowScan = true
			continue
		case "ARCHIVE":
			a.archive = true
			continue
		case "CONSISTENT":
			a.consistent = true
			continue
		case "CREATE":
			a.create = true
			continue
		case "LOCAL":
			a.local = true
			continue
		case "UNCOUNTED":
			a.uncounted = true
			continue
		case "FIELDS":
			if refusal := a.fields(args); refusal != "" {
				return refusal
			}
			return a.conditions()
		}
		if len(args) == 0 {
			return textSyntax
		}
		if refusal := a.option(word, args[0]); refusal != "" {
			return refusal
		}
		args = args[1:]
	}
	return a.conditions()
}

// conditions parses the WHERE and IF expressions, after their ARGS have been read.
func (a *spaceArgs) conditions() (refusal string) {
	f := form.Filter{Template: a.match, Where: a.where}
	switch {
	case len(a.args) > 0 && (a.where == "") == (a.condition == ""):
		return "ERR ARGS belong to one condition, of WHERE or of IF"
	case a.where != "":
		f.Args = a.args
	}
	if a.condition != "" {
		var args []any
		if a.where == "" {
			args = a.args
		}
		if _, err := form.ParseCondition(a.condition, args); err != nil {
			return errorText(err)
		}
	}
	filter, err := f.Parse()
	if err != nil {
		return errorText(err)
	}
	a.filter = filter
	return ""
}

func (a *spaceArgs) option(word string, arg []byte) (refusal string) {
	switch word {
	case "KEY":
		if err := checkKey(arg); err != nil {
			return errorText(err)
		}
		a.key = arg
	case "VALUE":
		a.value, a.kind, a.valued = arg, space.KindBytes, true
	case "JSON":
		value, err := declared.FromJSON(a.def, arg)
		if err == nil && msgp.KindOf(value) != msgp.Map {
			return "ERR the JSON of an entry is an object"
		}
		if err != nil {
			return "ERR " + err.Error()
		}
		a.value, a.kind, a.valued = value, space.KindFields, true
	case "MATCH":
		t, err := form.ParseTemplate(arg)
		if err != nil {
			return errorText(err)
		}
		a.match, a.matching = t, true
	case "WHERE":
		a.where, a.matching = string(arg), true
	case "ORDER":
		a.orderBy = string(arg)
	case "CURSOR":
		a.cursor = new(string(arg))
	case "IF":
		a.condition = string(arg)
	case "ARGS":
		args, err := form.ParseArgs(arg)
		if err != nil {
			return errorText(err)
		}
		a.args = args
	default:
		return a.number(word, arg)
	}
	return ""
}

func (a *spaceArgs) number(word string, arg []byte) (refusal string) {
	n, ok := integer(arg)
	if !ok {
		return textNotInteger
	}
	if n < 1 && word != "DELAY" || n < 0 {
		return "ERR " + word + " is at least 1"
	}
	switch word {
	case "LIMIT":
		a.limit = int(min(n, spaceMaxLimit))
	case "VERSION":
		a.version = space.Seq(n)
	case "LEASE":
		a.lease = milliseconds(n)
	case "WAIT":
		a.wait = milliseconds(n)
	case "DELAY":
		a.delay = milliseconds(n)
	}
	return ""
}

// milliseconds converts n milliseconds to a duration, saturating on overflow.
func milliseconds(n int64) time.Duration {
	return time.Duration(min(n, int64(1<<63-1)/int64(time.Millisecond))) * time.Millisecond
}

// fields parses the remaining arguments as pairs of field name and text value.
func (a *spaceArgs) fields(args [][]byte) (refusal string) {
	if len(args) == 0 || len(args)%2 != 0 {
		return textSyntax
	}
	for i := 0; i < len(args); i += 2 {
		if refusal := checkField(args[i]); refusal != "" {
			return refusal
		}
		value, err := msgp.SetField(nil, a.value, string(args[i]), fieldValue(args[i+1]))
		if err != nil {
			return "ERR " + err.Error()
		}
		a.value = value
	}
	a.kind, a.valued = space.KindFields, true
	return ""
}

// parseSpaceCommand parses a command's options and looks up its space. On failure it replies with
// the error and returns false.
func (cs *connState) parseSpaceCommand(c Command, allowed ...string) (def space.Definition, a spaceArgs, ok bool) {
	a.def = cs.namedDefinition(c)
	refusal := a.parse(c.Args[2:], allowed...)
	if refusal != "" {
		cs.error(refusal)
		return def, a, false
	}
	def, err := cs.commands.grid.Describe(cs.ctx, string(c.Args[1]))
	if err != nil {
		cs.fail(err)
		return def, a, false
	}
	cs.namedSpace = def.ID
	return def, a, true
}

// namedDefinition returns the definition of a SPACE command's space, or nil. The command reports why there is none.
func (cs *connState) namedDefinition(c Command) *space.Definition {
	if def, ok := engine.Router(cs.commands.grid).State().Space(string(c.Args[1])); ok {
		return def
	}
	if def, err := cs.commands.grid.Describe(cs.ctx, string(c.Args[1])); err == nil {
		return &def
	}
	return nil
}

// spaceContext is readContext for a SPACE command.
func (cs *connState) spaceContext(def *space.Definition, a *spaceArgs) context.Context {
	if a.local {
		return hosting.WithOptions(cs.ctx, hosting.Options{LocalReads: def.ID})
	}
	return cs.readContext(def.ID, def.Mode)
}

func spaceWrite(cs *connState, c Command) {
	def, a, ok := cs.parseSpaceCommand(c, "KEY", "LEASE", "NX", "XX", "VERSION", "IF", "ARGS", "FIELDS", "JSON", "VALUE")
	if !ok {
		return
	}
	if !a.valued {
		cs.error(textSyntax)
		return
	}
	op := space.Op{Code: space.OpWrite, Space: def.ID, Value: a.value, Kind: a.kind, Mode: a.mode, Match: a.version, Lease: a.lease}
	if a.key == nil && len(a.condition) == 0 && declared.NeedsID(&def, &op) {
		spaceWriteWithID(cs, &def, op)
		return
	}
	if a.key == nil && a.kind == space.KindFields {
		key, err := keyInFields(&def, a.value)
		if err != nil {
			cs.fail(err)
			return
		}
		a.key = key
	}
	if a.key == nil {
		cs.error("ERR no KEY is given, and the value has no key field")
		return
	}
	op.Key = a.key
	if err := form.Require(&op, &def, a.condition, a.args); err != nil {
		cs.fail(err)
		return
	}
	r, err := cs.runSpaceOp(op)
	switch {
	case err == nil:
		cs.out.Int(int64(r.Version))
	case r.Code == space.CodeExists, r.Code == space.CodeNotFound:
		cs.out.Null()
	default:
		cs.fail(err)
	}
}

// runSpaceOp runs one operation on any space, in a batch of its own.
func (cs *connState) runSpaceOp(op space.Op) (space.Result, error) {
	b := cs.commands.grid.NewBatch()
	at := b.Do(op)
	if op.Code == space.OpRead {
		b.Reset()
		at = b.Get(op.Space, op.Key)
	}
	if err := cs.commands.grid.Run(cs.ctx, b); err != nil {
		return space.Result{}, err
	}
	return b.Result(at)
}

// byKey replies with the entry that an operation returned, or null.
func (cs *connState) byKey(op space.Op) {
	r, err := cs.runSpaceOp(op)
	switch {
	case err == nil:
		e := r.Entries[0]
		cs.entries([]grid.Entry{{Key: e.Key, Value: e.Value, Kind: e.Kind, Version: e.Version, Deadline: e.Deadline}}, false)
	case r.Code == space.CodeNotFound:
		cs.out.Null()
	default:
		cs.fail(err)
	}
}

func spaceRead(cs *connState, c Command) {
	def, a, ok := cs.parseSpaceCommand(c, "KEY", "MATCH", "WHERE", "ARGS", "LIMIT", "WAIT", "ALLOWSCAN", "LOCAL")
	defer cs.setContext(cs.setContext(cs.spaceContext(&def, &a)))
	switch {
	case !ok:
	case (a.key != nil) == a.matching:
		cs.error(textSyntax)
	case a.key != nil && a.wait > 0:
		cs.error("ERR WAIT is for reads by MATCH or WHERE")
	case a.local && a.wait > 0:
		cs.error("ERR a read that waits is never local")
	case a.key != nil:
		cs.byKey(space.Op{Code: space.OpRead, Space: def.ID, Key: a.key})
	case a.wait > 0, def.Archives(): // ReadMatch searches the archive too
		cs.replyBlocking(a.wait, true, func(ctx context.Context) ([]grid.Entry, error) {
			return cs.commands.grid.ReadMatch(ctx, def.Name, a.filter, grid.ReadOptions{Limit: a.limit, Wait: a.wait, AllowScan: a.allowScan})
		})
	default:
		cs.query(def.Name, a, max(a.limit, 1))
	}
}

func spaceTake(cs *connState, c Command) {
	def, a, ok := cs.parseSpaceCommand(c, "KEY", "MATCH", "WHERE", "IF", "ARGS", "LIMIT", "VERSION", "WAIT", "ALLOWSCAN")
	switch {
	case !ok:
	case (a.key != nil) == a.matching, a.key == nil && (a.condition != "" || a.version != 0):
		cs.error(textSyntax)
	case a.key != nil && a.wait > 0 && (a.condition != "" || a.version != 0):
		cs.error("ERR a take that waits has no condition")
	case a.key != nil && a.wait > 0:
		cs.replyBlocking(a.wait, false, func(ctx context.Context) ([]grid.Entry, error) {
			e, err := cs.commands.grid.Take(ctx, def.Name, a.key, grid.TakeOptions{Wait: a.wait})
			return []grid.Entry{e}, err
		})
	case a.key != nil:
		op := space.Op{Code: space.OpTake, Space: def.ID, Key: a.key, Match: a.version, Flags: space.FlagReturn}
		if err := form.Require(&op, &def, a.condition, a.args); err != nil {
			cs.fail(err)
			return
		}
		cs.byKey(op)
	default:
		cs.replyBlocking(a.wait, true, func(ctx context.Context) ([]grid.Entry, error) {
			return cs.commands.grid.TakeMatch(ctx, def.Name, a.filter, grid.TakeOptions{Limit: a.limit, Wait: a.wait, AllowScan: a.allowScan})
		})
	}
}

// waitContext returns the context for a request that may block for wait. If wait is not zero, a
// client disconnect cancels it.
func (cs *connState) waitContext(wait time.Duration) (context.Context, func()) {
	if wait == 0 {
		return cs.ctx, func() {}
	}
	return cs.waiting()
}

// replyBlocking runs a request that may block until wait has passed or the connection ends. It
// replies with an array if array is set, and otherwise with one entry or null.
func (cs *connState) replyBlocking(wait time.Duration, array bool, request func(context.Context) ([]grid.Entry, error)) {
	ctx, done := cs.waitContext(wait)
	found, err := request(ctx)
	gone := ctx.Err() != nil
	done()
	switch {
	case err == nil:
		cs.entries(found, array)
	case array && len(found) > 0:
		cs.writeEntries(entryRepliesOf(found), true, err)
	case isNotFound(err) && array:
		cs.out.Array(0)
	case isNotFound(err):
		cs.out.Null()
	case gone && !errors.Is(err, grid.ErrIndeterminate):
		cs.error(textUnblocked)
	default:
		cs.fail(err)
	}
}

func spaceQuery(cs *connState, c Command) {
	def, a, ok := cs.parseSpaceCommand(c, "MATCH", "WHERE", "ARGS", "LIMIT", "ALLOWSCAN", "LOCAL", "ARCHIVE", "CONSISTENT", "ORDER", "CURSOR")
	if !ok {
		return
	}
	defer cs.setContext(cs.setContext(cs.spaceContext(&def, &a)))
	if a.limit == 0 {
		a.limit = spaceLimit
	}
	if a.cursor != nil {
		cs.queryPage(def.Name, a)
		return
	}
	cs.query(def.Name, a, a.limit)
}

func (cs *connState) query(name string, a spaceArgs, limit int) {
	var found []grid.Entry
	for e, err := range cs.commands.grid.Query(cs.ctx, name, a.filter, a.queryOptions(limit)) {
		if err != nil {
			cs.fail(err)
			return
		}
		found = append(found, e)
	}
	cs.entries(found, true)
}

func spaceCount(cs *connState, c Command) {
	def, a, ok := cs.parseSpaceCommand(c, "MATCH", "WHERE", "ARGS", "ALLOWSCAN", "ARCHIVE", "CONSISTENT")
	if !ok {
		return
	}
	// ALLOWSCAN is accepted but unnecessary, because a count does not block writes.
	parts := []grid.Aggregation{grid.Count()}
	if a.archive {
		parts = append(parts, grid.WithArchive())
	}
	if a.consistent {
		parts = append(parts, grid.Consistent())
	}
	r, err := cs.commands.grid.Aggregate(cs.ctx, def.Name, a.filter, grid.AggregateSpec{}, parts...)
	if err != nil {
		cs.fail(err)
		return
	}
	cs.out.Int(r.Rows[0].Values[0].(int64))
}

// keyInFields returns the key that the key fields of a value spell, or nil if the space or the value has no key field.
func keyInFields(def *space.Definition, value []byte) (key []byte, err error) {
	switch field, ok := msgp.Field(value, def.Key); {
	case len(def.KeyFields) > 0:
		key, err = declared.KeyFromFields(def, value)
	case def.Key == "" || !ok:
		return nil, nil
	default:
		key, err = grid.KeyOf(field)
		key = declared.Route(def, key, value)
	}
	if err != nil {
		return nil, err
	}
	return key, checkKey(key)
}

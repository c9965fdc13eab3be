package resp

import (
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/gateway/form"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// spaceAggregate replies with rows, each a map of the group's values and the column values. The
// columns are count, count(path), sum(path), min, max, avg, distinct, top(n, path) and bottom(n,
// path), each with an optional "as name". The default is count. A minus before the name in ORDER
// reverses the order.
func spaceAggregate(cs *connState, c Command) {
	q, rest, refusal := parseAggregate(c.Args[2:])
	if refusal != "" {
		cs.error(refusal)
		return
	}
	c.Args = append(c.Args[:2:2], rest...)
	def, a, ok := cs.parseSpaceCommand(c, "MATCH", "WHERE", "ARGS", "LIMIT", "LOCAL", "ALLOWSCAN", "ARCHIVE", "CONSISTENT")
	if !ok {
		return
	}
	q.Limit, q.Local, q.Archive, q.Consistent = a.limit, a.local, a.archive, a.consistent
	spec, parts, err := q.Parse()
	var result *grid.AggregateResult
	if err == nil {
		result, err = cs.commands.grid.Aggregate(cs.ctx, def.Name, a.filter, spec, parts...)
	}
	if err != nil {
		cs.failOfDecimals(err, def.HasDecimals())
		return
	}
	cs.out.Array(len(result.Rows))
	for i := range result.Rows {
		cs.out.Map(len(result.Groups) + len(result.Columns))
		for j, name := range result.Groups {
			cs.out.BulkString(name)
			cs.value(result.Rows[i].Groups[j])
		}
		for j, name := range result.Columns {
			cs.out.BulkString(name)
			cs.value(result.Rows[i].Values[j])
		}
	}
}

// parseAggregate extracts the aggregation options from args and returns the remaining arguments.
func parseAggregate(args [][]byte) (q form.Aggregate, rest [][]byte, refusal string) {
	for len(args) > 0 {
		var to *[]string
		switch strings.ToUpper(quotable(args[0], refusalQuote)) {
		case "BY":
			to = &q.GroupBy
		case "COLUMN":
			to = &q.Columns
		case "ORDER":
			to = &q.OrderBy
		case "HAVING":
			if len(args) < 2 || q.Having != "" {
				return q, nil, textSyntax
			}
			q.Having, args = string(args[1]), args[2:]
			continue
		case "LOCAL", "ALLOWSCAN", "ARCHIVE", "CONSISTENT":
			rest, args = append(rest, args[0]), args[1:]
			continue
		default:
			n := min(2, len(args))
			rest, args = append(rest, args[:n]...), args[n:]
			continue
		}
		if len(args) < 2 {
			return q, nil, textSyntax
		}
		*to, args = append(*to, string(args[1])), args[2:]
	}
	return q, rest, ""
}

// value writes one value of a row. Null, booleans, integers, doubles and strings use their RESP
// types, and other values are JSON text. This distinguishes the group true from the group "true".
// RESP2 has no booleans, so true is 1 there.
func (cs *connState) value(v any) {
	switch v := v.(type) {
	case nil:
		cs.out.Null()
	case bool:
		cs.out.Bool(v)
	case int64:
		cs.out.Int(v)
	case float64:
		cs.out.Double(v)
	case string:
		cs.out.BulkString(v)
	case []byte:
		cs.out.Bulk(v)
	default:
		text, err := form.AppendValue(nil, v)
		if err != nil {
			panic("resp: a value of an aggregate has no JSON: " + err.Error())
		}
		cs.out.Bulk(text)
	}
}

// spaceExplain replies with a human-readable query plan: how the query would find its entries, and
// at what cost.
func spaceExplain(cs *connState, c Command) {
	def, a, ok := cs.parseSpaceCommand(c, "MATCH", "WHERE", "ARGS", "LIMIT", "ALLOWSCAN")
	if !ok {
		return
	}
	e, err := cs.commands.grid.Explain(cs.ctx, def.Name, a.filter, a.limit, a.allowScan)
	if err != nil {
		cs.fail(err)
		return
	}
	lines, filter := strings.Split(e.String(), "\n"), form.Filter{Where: a.where, Args: a.args}
	if !slices.ContainsFunc(e.Ways, func(w space.Way) bool { return w.Matched > 0 }) {
		if advice := filter.Advice(cs.ctx, cs.commands.grid, def.Name); advice != "" {
			lines = append(lines, advice)
		}
	}
	if warning := cs.commands.grid.QueryWarning(cs.ctx, def.Name, a.filter); warning != "" {
		lines = append(lines, warning)
	}
	cs.texts(lines)
}

package postgres

import (
	"fmt"
	"strings"

	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/entry/rejected"
)

// The job of a rejected transaction is gone once it has run. The table rejected_write keeps what people look for afterwards: a
// row for each entry of the transaction, with the call and the reason, as text.

// maxTraceText limits a text of the trace. A reason may quote values.
const maxTraceText = 1024

// traceStatement adds rows, and removes twice as many of those that are older than a week.
const traceStatement = `WITH old AS (
		DELETE FROM %[1]s.rejected_write WHERE ctid = ANY (ARRAY(
			SELECT ctid FROM %[1]s.rejected_write WHERE sink = %[2]s AND at < now() - interval '7 days' LIMIT 2 * cardinality($1::text[]) + 1000))
	) INSERT INTO %[1]s.rejected_write (sink, at, rejection, space, key, method, request_id, reason)
	SELECT %[2]s, now(), r, s, k, nullif(m, ''), nullif(q, ''), why
	FROM unnest($1::text[], $2::text[], $3::text[], $4::text[], $5::text[], $6::text[]) AS x(r, s, k, m, q, why)`

func traceRelation(schema string) relation {
	return relation{name: tableName{schema, "rejected_write"}, columns: []relationColumn{
		required("sink", "smallint"), required("at", "timestamp with time zone"), required("rejection", "text"), required("space", "text"),
		required("key", "text"), optional("method", "text"), optional("request_id", "text"), required("reason", "text"),
	}, index: "at"}
}

// rejectionTrace collects the rows of a batch, by column.
type rejectionTrace struct{ ids, spaces, keys, methods, requests, reasons []string }

// add takes in a rejection. fit makes a text one that the database's encoding can hold.
func (t *rejectionTrace) add(id string, job *rejected.Job, fit func(string) string) {
	method := job.Origin.Method
	if method != "" {
		method = job.Origin.Unit + "." + method
	}
	text := func(s string) string { return fit(rejected.TraceText(s)) }
	method, request, reason := text(method), text(job.Origin.RequestID), fit(strings.ToValidUTF8(job.Reason[:min(len(job.Reason), maxTraceText)], ""))
	for _, w := range job.Writes {
		t.ids, t.spaces, t.keys = append(t.ids, id), append(t.spaces, text(w.Space)), append(t.keys, text(string(w.Key)))
		t.methods, t.requests, t.reasons = append(t.methods, method), append(t.requests, request), append(t.reasons, reason)
	}
}

func (o *orderedSession) putTrace(t *rejectionTrace) error {
	_, err := o.tx.Exec(o.ctx, fmt.Sprintf(traceStatement, o.sql.schema, o.sql.sink), t.ids, t.spaces, t.keys, t.methods, t.requests, t.reasons)
	return err
}

// originOf returns the call that a transaction was made for, or the zero value.
func originOf(t *transaction) order.Origin {
	for _, x := range t.items {
		if origin, ok := order.NoteOf(x.change.Extra).Origin(); ok {
			return origin
		}
	}
	return order.Origin{}
}

package postgres

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// A value that Verbatim accepts is refused, or comes back from the server as it is. Each type accepts its usual value.
func TestVerbatimValuesComeBack(t *testing.T) {
	t.Parallel()
	noon := time.Date(2024, 1, 2, 12, 0, 0, 123456000, time.UTC)
	const id = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"
	usual := map[string]any{
		"boolean": true, "smallint": int64(-7), "integer": int64(7), "bigint": int64(math.MinInt64), "numeric(9)": int64(7), "double precision": 0.1,
		"numeric": "1.500", "numeric(8,2)": "-49.50", "numeric(30)": "7", "price": "49.50", "text": "ä ", "varchar(3)": "abc", "char(3)": "a", "bpchar": "a", "mood": "sad",
		"bytea": []byte{0, 1}, "uuid": id, "date": "2024-01-02", "timestamp": noon, "timestamptz(6)": noon,
		"real": nil, "oid": nil, "name": nil, "timestamp(0)": nil, "interval": nil, "json": nil, "jsonb": nil, "integer[]": nil, "inet": nil, "money": nil,
	}
	values := []any{
		false, int64(-1), int64(1<<53 + 1), uint64(math.MaxUint64), 1e300, 5e-324, math.Inf(1), 2.5, []any{int64(1)}, []byte("7"),
		"", "t", "7", "07", "+7", "-0", "-0.00", "0.00", "1.5", "1.505", "1.", ".50", "1e2", "NaN", "a  ", "abc ", "1 day", "10.0.0.1/32", `{"a":  1}`,
		"A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11", "a0eebc999c0b4ef8bb6d6bb9bd380a11", "0001-01-01", "2024-01-02T00:00:00Z", "2024-01-02 12:00:00", fmt.Sprintf("%070d", 1),
		noon.Add(time.Nanosecond), noon.Truncate(24 * time.Hour), time.Time{}, time.Time{}.Add(-time.Hour),
	}
	for _, value := range usual {
		values = append(values, value)
	}
	f := newFixture(t, "CREATE TYPE mood AS ENUM ('sad'); CREATE DOMAIN price AS numeric(8,2)")
	for name, setting := range pgtable.Settings {
		f.exec(fmt.Sprintf("SET %s = '%s'", name, setting))
	}
	for name, value := range usual {
		f.exec("DROP TABLE IF EXISTS t; CREATE TABLE t (id int PRIMARY KEY, v " + name + ")")
		described, err := pgtable.Describe(t.Context(), f.conn, "t")
		f.must(err)
		codec, err := pgtable.NewCodec(described, pgtable.Options{})
		f.must(err)
		verbatim := func(value any) ([]byte, bool) {
			fields, err := msgp.AppendValue(nil, map[string]any{"id": int64(1), "v": value})
			f.must(err)
			encoded, _ := msgp.Field(fields, "v")
			return encoded, codec.Verbatim(fields)
		}
		if _, ok := verbatim(value); !ok {
			t.Errorf("%s: %v is read back", name, value)
		}
		for _, value := range values {
			if encoded, ok := verbatim(value); ok && value != nil {
				if back := f.store(codec.Columns[1].Type, encoded); back != nil && msgp.Compare(back, encoded) != 0 {
					t.Errorf("%s: %v (%x) comes back as %x", name, value, encoded, back)
				}
			}
		}
	}
}

// store writes a value to column v of table t as the sink does, and returns what the row has, or nil if it is refused.
func (f *fixture) store(column *pgtable.Type, value []byte) []byte {
	text, err := column.AppendText([]byte{}, value)
	if err != nil {
		return nil
	}
	f.exec("DELETE FROM t")
	result := f.conn.PgConn().ExecParams(f.Context(), "INSERT INTO t SELECT 1, $1::text::"+column.Cast+" RETURNING v", [][]byte{text}, nil, nil, nil).Read()
	if strings.HasPrefix(sqlState(result.Err), dataException) {
		return nil
	}
	f.must(result.Err)
	back, err := column.AppendValue(nil, result.Rows[0][0])
	f.must(err)
	return back
}

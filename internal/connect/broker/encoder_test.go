package broker

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

var orders = &space.Definition{ID: 1, Name: "orders", Shape: space.ShapeFields, Fields: []space.Field{
	{Path: "total", Type: predicate.Number}, {Path: "due", Type: predicate.Time}, {Path: "seat.row", Type: predicate.Int},
}}

func fields(t testing.TB, text string) []byte {
	t.Helper()
	value, err := msgp.FromJSON(nil, []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return value
}

func encode(t *testing.T, s Settings, p Protocol, c space.Change, snapshot space.Seq) []Message {
	t.Helper()
	e := Event{Partition: 3, History: space.History{0xab}, Space: orders, Change: &c, Snapshot: snapshot, Time: time.UnixMilli(1500)}
	messages, err := NewEncoder(s, p, "shop").Append(nil, &e)
	if err != nil {
		t.Fatal(err)
	}
	return messages
}

// Each format gives the documented messages for each kind of change.
func TestFormats(t *testing.T) {
	const (
		history = "ab000000000000000000000000000000"
		source  = `"source":{"connector":"spacegrid","cluster":"shop","space":"orders","partition":3,"history":"` + history + `","seq":7,"transaction":null,"cause":`
		origin  = " spacegrid-space=orders spacegrid-partition=3 spacegrid-seq=7"
	)
	one, two := fields(t, `{"n":1}`), fields(t, `{"n":2}`)
	update := space.Change{Seq: 7, Op: space.Updated, Kind: space.KindFields, Key: []byte("a b"), Value: two, Before: one}
	take := space.Change{Seq: 7, Op: space.Removed, Cause: space.Taken, Kind: space.KindFields, Key: []byte("a"), Before: one}
	binary := space.Change{Seq: 7, Op: space.Written, Key: []byte{0xff}, Value: []byte{0xfe}}
	for name, c := range map[string]struct {
		format   Format
		protocol Protocol
		change   space.Change
		snapshot space.Seq
		want     string
	}{
		"update": {Debezium, Kafka, update, 0, `{"id":"a b"} {"before":{"n":1},"after":{"n":2},` + source + `null},"op":"u","ts_ms":1500};`},
		"delete and tombstone": {"", Kafka, take, 0,
			`{"id":"a"} {"before":{"n":1},"after":null,` + source + `"taken"},"op":"d","ts_ms":1500};{"id":"a"} nil;`},
		"delete alone": {Debezium, NATS, take, 0, `{"id":"a"} {"before":{"n":1},"after":null,` + source + `"taken"},"op":"d","ts_ms":1500};`},
		"binary snapshot": {Debezium, Kafka, binary, 9,
			`{"id":"/w==","encoding":"base64"} {"before":null,"after":{"value":"/g==","encoding":"base64"},` + source + `null},"op":"r","ts_ms":1500};`},
		"reset": {Debezium, Kafka, ResetChange(1, 7), 7,
			`{"id":"spacegrid.reset.orders.3"} {"before":null,"after":null,` + source + `"snapshot"},"op":"m","ts_ms":1500};`},
		"claim":       {Debezium, Kafka, space.Change{Op: space.Claimed}, 0, ""},
		"value":       {Value, Kafka, update, 0, `a b {"n":2}` + origin + " content-type=application/json;"},
		"tombstone":   {Value, Kafka, take, 0, "a nil" + origin + " spacegrid-deleted=taken;"},
		"empty value": {Value, Kafka, space.Change{Seq: 7, Op: space.Written, Key: []byte("a")}, 0, "a " + origin + " content-type=application/octet-stream;"},
		"drop":        {Value, Kafka, space.Change{Seq: 7, Op: space.Dropped}, 0, "spacegrid.reset.orders.3 nil" + origin + " spacegrid-reset=dropped;"},
		"event": {CloudEvents, Kafka, update, 0, `a b {"n":2} ce_specversion=1.0 ce_id=` + history + "-3-7 ce_source=/shop/orders " +
			"ce_type=spacegrid.entry.updated ce_subject=a b ce_time=1970-01-01T00:00:01.5Z ce_partition=3 content-type=application/json;"},
		"event of a snapshot": {CloudEvents, NATS, binary, 9, "\xff \xfe ce-specversion=1.0 ce-id=" + history + "-3-7-r9 ce-source=/shop/orders " +
			"ce-type=spacegrid.entry.snapshot ce-subject=%FF ce-time=1970-01-01T00:00:01.5Z ce-partition=3 ce-datacontenttype=application/octet-stream;"},
	} {
		var got strings.Builder
		for _, m := range encode(t, Settings{Format: c.format}, c.protocol, c.change, c.snapshot) {
			if m.Value == nil {
				m.Value = []byte("nil")
			}
			fmt.Fprintf(&got, "%s %s", m.Key, m.Value)
			for _, h := range m.Headers {
				fmt.Fprintf(&got, " %s=%s", h.Name, h.Value)
			}
			got.WriteString(";")
		}
		if got.String() != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, &got, c.want)
		}
	}
}

// What JSON has no type for becomes a string, and integers keep all their digits.
func TestPlainJSON(t *testing.T) {
	value := fields(t, `[{"$bytes":"aGk="},{"$time":"2026-01-02T03:04:05.6Z"},{"$float":"-Inf"},{"$string":"/w=="},{"$map":[[1,{}]]},
		18446744073709551615,-3,2.0,null,true,"\"é\n",[]]`)
	const want = `["aGk=","2026-01-02T03:04:05.6Z","-Infinity","/w==",{"1":{}},"18446744073709551615",-3,2.0,null,true,"\"é\u000a",[]]`
	if got := appendJSON(nil, value); string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// A schema names every field of the entry, with the declared type only if that holds the value.
func TestSchemaLosesNothing(t *testing.T) {
	for value, want := range map[string]string{
		`{"total":5}`:                     `total:double=5 due:string=null`,
		`{"total":"five"}`:                `total:string="five" due:string=null`,
		`{"total":9007199254740993}`:      `total:int64=9007199254740993 due:string=null`,
		`{"seat":{"row":1},"paid":false}`: `total:double=null due:string=null paid:boolean=false seat:string="{\"row\":1}"`,
	} {
		change := space.Change{Op: space.Written, Kind: space.KindFields, Key: []byte("a"), Value: fields(t, value)}
		var message struct {
			Schema struct {
				Fields []struct {
					Fields []struct {
						Field string `json:"field"`
						Type  string `json:"type"`
					} `json:"fields"`
				} `json:"fields"`
			} `json:"schema"`
			Payload struct {
				After map[string]json.RawMessage `json:"after"`
			} `json:"payload"`
		}
		if err := json.Unmarshal(encode(t, Settings{Schemas: true}, Kafka, change, 0)[0].Value, &message); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, f := range message.Schema.Fields[1].Fields {
			got = append(got, fmt.Sprintf("%s:%s=%s", f.Field, f.Type, message.Payload.After[f.Field]))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %s, want %s", value, got, want)
		}
	}
}

// Any key and value give valid JSON or an error, and an escaped key can be restored.
func FuzzEncoder(f *testing.F) {
	f.Add([]byte("a%\x00\xff"), fields(f, `{"total":1.5,"x":[{"$float":"+Inf"}],"due":{"$time":"2026-01-02T03:04:05Z"}}`), true)
	f.Add([]byte("a"), []byte{0x81, 0xa1}, false)
	f.Fuzz(func(t *testing.T, key, value []byte, schemas bool) {
		if back, err := url.PathUnescape(Escape(string(key))); err != nil || back != string(key) {
			t.Fatalf("key %q came back as %q: %v", key, back, err)
		}
		change := space.Change{Op: space.Updated, Kind: space.KindFields, Key: key, Value: value, Before: value}
		messages, _ := NewEncoder(Settings{Schemas: schemas}, Kafka, "").Append(nil, &Event{Space: orders, Change: &change})
		for _, m := range messages {
			if !json.Valid(m.Key) || !json.Valid(m.Value) {
				t.Fatalf("not JSON: %s %s", m.Key, m.Value)
			}
		}
	})
}

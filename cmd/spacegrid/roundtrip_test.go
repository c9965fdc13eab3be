package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/gorilla/websocket"
	"github.com/redis/go-redis/v9"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

var (
	tripSeed    = flag.Uint64("roundtrip.seed", 1, "of the keys and values of TestRoundTrip")
	tripEntries = flag.Int("roundtrip.entries", 120, "how many entries TestRoundTrip draws")
)

// Whatever key and value go in by one door come out of every other as they were, and come back so
// from a file and from PostgreSQL. What cannot be kept is refused with a reason.
//
// Every way in has to leave the same bytes in the grid, so each way out is tried once.
func TestRoundTrip(t *testing.T) {
	t.Parallel()
	x := newTrip(t)
	all := drawCargo(rand.New(rand.NewPCG(*tripSeed, 0)), *tripEntries)
	for _, in := range x.waysIn() {
		x.must(x.redis.FlushDB(t.Context()).Err())
		want := cargo{}
		for key, p := range all {
			if err := in.write(key, p); err == nil {
				want[key] = p
			} else if !errors.Is(err, errUnsayable) {
				t.Errorf("in by %s: %q with %v: %v", in.name, key, p, err)
			}
		}
		for _, key := range []string{"", strings.Repeat("k", space.MaxKeyBytes+1)} {
			if err := in.write(key, parcel{grid.Bytes, "v"}); err == nil {
				t.Errorf("in by %s: a key of %d bytes is taken", in.name, len(key))
			}
		}
		x.same("in by "+in.name, x.held(grid.DefaultSpace), want)
	}

	socket := x.watch("now")
	x.fill(grid.DefaultSpace, all)
	x.same("events of a WebSocket", x.frames(socket, len(all)), all)
	x.same("snapshot of a WebSocket", x.frames(x.watch("snapshot"), len(all)), all)
	x.same("/v1/changes", x.entriesIn(x.fetch(http.MethodGet, "/v1/changes?spaces=default&wait=0s", "")), all)
	x.same("query over HTTP", x.entriesIn(x.fetch(http.MethodPost, "/v1/spaces/default/query?stream=1", `{"allow_scan":true}`)), all)
	x.same("spacegrid query", x.entriesIn(x.says("query", "default", "--limit=0", "--allow-scan")), all)
	x.same("spacegrid watch", x.entriesIn(x.says("watch", "default", "--snapshot", "--once")), all)
	x.readEach(all)

	// A space with a key field is exported without its keys.
	keyed := cargo{}
	for key, p := range all {
		if p.kind == grid.Fields {
			value, err := msgp.SetField(nil, []byte(p.value), "id", msgp.AppendString(nil, key))
			x.must(err)
			keyed[key] = parcel{grid.Fields, string(value)}
		}
	}
	x.says("space", "create", "keyed", "--key=id")
	x.fill("keyed", keyed)
	file := filepath.Join(t.TempDir(), "entries.jsonl")
	x.says("export", "default", file)
	x.says("import", "copy", file)
	x.same("export and import", x.held("copy"), all)
	x.says("export", "keyed", file)
	x.says("import", "keyed-copy", file, "--key=id")
	x.same("export and import by a key field", x.held("keyed-copy"), keyed)

	x.throughPostgres(all, keyed)
}

// parcel is the value of an entry, cargo those of a space by their keys.
type (
	parcel struct {
		kind  grid.Kind
		value string
	}
	cargo map[string]parcel
)

func (p parcel) String() string {
	if p.kind == grid.Bytes {
		return fmt.Sprintf("%q", p.value)
	}
	return p.text()
}

// text returns bytes as they are, and fields as JSON.
func (p parcel) text() string {
	if p.kind == grid.Bytes {
		return p.value
	}
	text, _ := msgp.AppendJSON(nil, []byte(p.value))
	return string(text)
}

// hash returns names and values if HSET would have written them, else nil: it makes text of UTF-8,
// and bytes of all else.
func (p parcel) hash() map[string]string {
	if p.kind == grid.Bytes {
		return nil
	}
	hash := map[string]string{}
	for name, value := range msgp.EachField([]byte(p.value)) {
		text, _, err := msgp.ReadString(value)
		isText := err == nil
		if !isText {
			text, _, err = msgp.ReadBytes(value)
		}
		if err != nil || utf8.Valid(text) != isText {
			return nil
		}
		hash[string(name)] = string(text)
	}
	return hash
}

// awkward texts mean something to an address, a shell, a protocol or a file.
var awkward = []string{
	".", "..", "/", "//", "a/../b", "%", "%2F", "%zz", "+", " ", " a ", "?", "#", "&", ";", "=", "*", "[", "{", "}", "{a}", "{}", "-", "--help", "@a",
	`"`, "'", `\`, `\u0000`, `\x41`, ",", ",}", "```", "<b>", "\x00", "\t", "\n", "\r\n", "\x1b[0m", "\x7f", "caf\xe8", "caf\xe9", "\xed\xa0\x80",
	"é", "e\u0301", "ß", "İ", "Ж", "李", "שלום", "🙂", "\ufeff", "\ufffd", "\u2028", "7", "007", "1.0", "1e5", "-0", "true", "null",
	"2024-01-02T03:04:05Z", "$key", "$value", "$bytes", "$time", "$string", "$map", "$float",
}

func drawText(r *rand.Rand) string {
	var text []byte
	for range r.IntN(2)*r.IntN(6) + min(1, r.IntN(12)) {
		if r.IntN(6) == 0 {
			text = append(text, byte(r.IntN(256)))
		} else {
			text = append(text, awkward[r.IntN(len(awkward))]...)
		}
	}
	return string(text)
}

func drawValue(r *rand.Rand, depth int) any {
	switch r.IntN(9 - depth) {
	case 0:
		edges := []any{nil, true, false, int64(math.MinInt64), uint64(math.MaxUint64), int64(1<<53 + 1), 1.0, 5e-324, 1e21, math.Inf(-1), []any{}}
		return edges[r.IntN(len(edges))]
	case 1:
		return int64(r.Uint64()) >> r.IntN(64)
	case 2:
		return r.NormFloat64() * math.Pow10(r.IntN(60)-30)
	case 3:
		return []byte(drawText(r))
	case 4:
		return time.Unix(r.Int64N(1<<36)-1<<35, r.Int64N(1e9))
	case 6:
		return drawFields(r, func() any { return drawValue(r, depth+1) })
	case 7:
		return []any{drawValue(r, depth+1), drawValue(r, depth+1)}
	}
	return drawText(r)
}

func drawFields(r *rand.Rand, value func() any) map[string]any {
	fields := map[string]any{}
	for range r.IntN(4) {
		fields[drawText(r)] = value()
	}
	return fields
}

// drawCargo returns at least n entries. Among the keys are all awkward texts, and the longest, of all bytes.
func drawCargo(r *rand.Rand, n int) cargo {
	longest := make([]byte, space.MaxKeyBytes)
	for i := range longest {
		longest[i] = byte(i)
	}
	fields := func(m map[string]any) parcel {
		value, err := grid.FieldsOf(m)
		if err != nil {
			panic(err)
		}
		return parcel{grid.Fields, string(value)}
	}
	all := cargo{
		string(longest): {grid.Bytes, string(longest)},
		"empty":         {grid.Bytes, ""},
		"like a line":   fields(map[string]any{"$key": "a", "$value": "b"}),
		"like bytes":    fields(map[string]any{"$bytes": "YQ=="}),
	}
	for i := 0; i < len(awkward) || len(all) < n; i++ {
		key := drawText(r)
		if i < len(awkward) {
			key = awkward[i]
		}
		switch kind := r.IntN(4); {
		case key == "":
		case kind == 0:
			all[key] = parcel{grid.Bytes, drawText(r)}
		case kind == 1:
			all[key] = fields(drawFields(r, func() any {
				text := drawText(r)
				if !utf8.ValidString(text) {
					return []byte(text)
				}
				return text
			}))
		default:
			all[key] = fields(drawFields(r, func() any { return drawValue(r, 0) }))
		}
	}
	return all
}

// trip is a member with a client at each door.
type trip struct {
	t          *testing.T
	peer, http string
	g          *grid.Grid
	redis      *redis.Client
}

func newTrip(t *testing.T) *trip {
	x := &trip{t: t}
	addrs, err := lab.FreePorts(t.Context(), portsPerMember)
	x.must(err)
	x.http, x.peer = addrs[1], addrs[2]
	member, err := process.Start("member", os.DevNull, nil, "spacegrid", "dev", "--partitions=4", "--resp", addrs[0], "--http", x.http, "--listen", x.peer, "--gossip", addrs[3])
	x.must(err)
	t.Cleanup(member.Kill)
	x.says("query", "default", "--allow-scan")
	x.g, err = grid.Dial(t.Context(), x.peer)
	x.must(err)
	x.redis = redis.NewClient(&redis.Options{Addr: addrs[0], ReadTimeout: scriptPatience})
	t.Cleanup(func() { x.must(errors.Join(x.g.Close(), x.redis.Close())) })
	return x
}

func (x *trip) must(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

func (x *trip) same(way string, got, want cargo) {
	x.t.Helper()
	if len(want) == 0 || len(got) != len(want) {
		x.t.Errorf("%s: %d entries, want %d", way, len(got), len(want))
	}
	for _, key := range slices.Sorted(maps.Keys(want)) {
		if p, ok := got[key]; !ok || p != want[key] {
			x.t.Errorf("%s: %.60q has %v (there: %t), want %v", way, key, p, ok, want[key])
			return
		}
	}
}

// errUnsayable is of an entry that a client has no way to say, or is told that it cannot.
var errUnsayable = errors.New("it cannot be said")

type wayIn struct {
	name  string
	write func(key string, p parcel) error
}

func (x *trip) waysIn() []wayIn {
	ctx := x.t.Context()
	put := func(path string, p parcel) error {
		_, _, err := x.request(http.MethodPut, "/v1/spaces/default/entries"+path, p.kind, p.text())
		return err
	}
	return []wayIn{
		{"Go", func(key string, p parcel) error { return x.write(grid.DefaultSpace, key, p) }},
		{"SET and HSET", func(key string, p parcel) error {
			if p.kind == grid.Bytes {
				return x.redis.Set(ctx, key, p.value, 0).Err()
			}
			if len(p.hash()) == 0 {
				return errUnsayable
			}
			err := x.redis.HSet(ctx, key, p.hash()).Err()
			if _, unnamed := p.hash()[""]; unnamed && redis.HasErrorPrefix(err, "the name of a field") {
				return errUnsayable
			}
			return err
		}},
		{"SPACE.WRITE", func(key string, p parcel) error {
			return x.redis.Do(ctx, "SPACE.WRITE", "default", "KEY", key, map[grid.Kind]string{grid.Bytes: "VALUE", grid.Fields: "JSON"}[p.kind], p.text()).Err()
		}},
		{"the path of HTTP", func(key string, p parcel) error { return put("/"+url.PathEscape(key), p) }},
		{"the query of HTTP", func(key string, p parcel) error { return put("?key="+url.QueryEscape(key), p) }},
		{"the command line", func(key string, p parcel) error {
			// No argument has a NUL, and in a space of any shape a brace begins fields.
			if strings.Contains(key, "\x00") || p.kind == grid.Bytes && strings.HasPrefix(p.value, "{") {
				return errUnsayable
			}
			_, err := x.command(p.text(), "write", "--", "default", key, "-")
			return err
		}},
	}
}

func (x *trip) write(name, key string, p parcel) error {
	def, err := x.g.Describe(x.t.Context(), name)
	x.must(err)
	b := x.g.NewBatch()
	at := b.Do(space.Op{Code: space.OpWrite, Space: def.ID, Key: []byte(key), Kind: p.kind, Value: []byte(p.value)})
	if err := x.g.Run(x.t.Context(), b); err != nil {
		return err
	}
	_, err = b.Result(at)
	return err
}

func (x *trip) fill(name string, all cargo) {
	for key, p := range all {
		x.must(x.write(name, key, p))
	}
}

// held returns what a Go program finds in a space.
func (x *trip) held(name string) cargo {
	all := cargo{}
	for e, err := range x.g.Query(x.t.Context(), name, nil, grid.QueryOptions{AllowScan: true}) {
		x.must(err)
		all[string(e.Key)] = parcel{e.Kind, string(e.Value)}
	}
	return all
}

// readEach reads the entries by their keys, which SCAN has to name.
func (x *trip) readEach(want cargo) {
	ctx := x.t.Context()
	byHTTP, byRESP, sayable := cargo{}, cargo{}, cargo{}
	scanned := map[string]bool{}
	for key := range x.redis.Scan(ctx, 0, "", 50).Iterator().Vals(ctx) {
		scanned[key] = true
	}
	for key, p := range want {
		if !scanned[key] && (p.kind == grid.Bytes || p.text() != "{}") { // Redis has no empty hashes
			x.t.Errorf("SCAN lacks %q", key)
		}
		body, kind, err := x.request(http.MethodGet, "/v1/spaces/default/entries/"+url.PathEscape(key), grid.Fields, "")
		x.must(err)
		if byHTTP[key] = (parcel{kind, string(body)}); kind == grid.Fields {
			byHTTP[key] = x.parcelOf(body)
			reply, err := x.redis.Do(ctx, "SPACE.READ", "default", "KEY", key).Result()
			x.must(err)
			byRESP[key] = x.parcelOf([]byte(reply.(map[any]any)["json"].(string)))
		} else {
			value, err := x.redis.Get(ctx, key).Result()
			x.must(err)
			byRESP[key] = parcel{grid.Bytes, value}
		}
		if hash := p.hash(); hash != nil {
			if got, err := x.redis.HGetAll(ctx, key).Result(); err != nil || !maps.Equal(got, hash) {
				x.t.Errorf("HGETALL %q: %q, %v; want %q", key, got, err, hash)
			}
		}
		if !strings.Contains(key, "\x00") {
			sayable[key] = p
		}
	}
	x.same("GET over HTTP", byHTTP, want)
	x.same("GET and SPACE.READ", byRESP, want)
	x.same("spacegrid read", x.entriesIn(x.says(slices.AppendSeq([]string{"read", "--", "default"}, maps.Keys(sayable))...)), sayable)
}

// throughPostgres has one space kept in the shared table and one in its own, and loads both back.
func (x *trip) throughPostgres(all, keyed cargo) {
	ctx := x.t.Context()
	dsn, file := postgresServer.Server(x.t).NewDatabase(x.t), filepath.Join(x.t.TempDir(), "dsn")
	x.must(os.WriteFile(file, []byte(dsn), 0o600))
	config := "dsn: file:" + file + "\nmappings: [{space: keyed, table: keyed, whole: true, columns: " +
		"[{name: key, type: text, from: $key}, {name: id, type: text}, {name: fields, type: jsonb, from: $fields}]}]"
	x.says("sink", "add", "pg", "--kind=postgres", "--space=default", "--space=keyed", "--config", config)
	x.must(x.g.FlushSink(ctx, "pg"))
	keys, err := queryColumn(dsn, "SELECT key FROM keyed WHERE id = key")
	x.must(err)
	letters, err := x.g.DeadLetters(ctx, "pg", grid.DeadLetterID{}, len(keyed))
	x.must(err)
	for _, l := range letters {
		if utf8.Valid(l.Key) && !bytes.Contains(l.Key, []byte{0}) || !strings.Contains(l.Reason, "UTF-8") {
			x.t.Errorf("PostgreSQL refuses %q: %s", l.Key, l.Reason)
		}
		keys = append(keys, string(l.Key))
	}
	if slices.Sort(keys); !slices.Equal(keys, slices.Sorted(maps.Keys(keyed))) {
		x.t.Errorf("the rows and dead letters have the keys %q", keys)
	}
	anew := newTrip(x.t)
	anew.says("sink", "load", "pg", "--config", config)
	x.same("the shared table and back", anew.held(grid.DefaultSpace), all)
	x.same("a mapped table and back", anew.held("keyed"), keyed)
}

func (x *trip) command(stdin string, args ...string) ([]byte, error) {
	var out, said bytes.Buffer
	if status := run(x.t.Context(), append([]string{"--addr", x.peer, "-o", "json"}, args...), strings.NewReader(stdin), &out, &said); status != 0 {
		return nil, fmt.Errorf("spacegrid %s ends with %d: %s", args[0], status, &said)
	}
	return out.Bytes(), nil
}

func (x *trip) says(args ...string) []byte {
	x.t.Helper()
	out, err := x.command("", args...)
	x.must(err)
	return out
}

func (x *trip) request(method, path string, kind grid.Kind, body string) ([]byte, grid.Kind, error) {
	const opaque = "application/octet-stream"
	req, err := http.NewRequestWithContext(x.t.Context(), method, "http://"+x.http+path, strings.NewReader(body))
	x.must(err)
	if kind == grid.Bytes {
		req.Header.Set("Content-Type", opaque)
	}
	res, err := http.DefaultClient.Do(req)
	x.must(err)
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	if res.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s: %s", res.Status, answer)
	}
	if res.Header.Get("Content-Type") == opaque {
		return answer, grid.Bytes, err
	}
	return answer, grid.Fields, err
}

func (x *trip) fetch(method, path, body string) []byte {
	answer, _, err := x.request(method, path, grid.Fields, body)
	x.must(err)
	return answer
}

// watch returns a WebSocket whose subscription has begun.
func (x *trip) watch(from string) *websocket.Conn {
	socket, _, err := (&websocket.Dialer{Subprotocols: []string{"grid.v1"}}).DialContext(x.t.Context(), "ws://"+x.http+"/v1/ws", nil)
	x.must(err)
	x.t.Cleanup(func() { socket.Close() })
	x.must(socket.SetReadDeadline(time.Now().Add(scriptPatience)))
	for _, frame := range []map[string]any{{"t": "hello"}, {"t": "watch", "id": 1, "space": "default", "from": from, "credit": 10_000}} {
		x.must(socket.WriteJSON(frame))
		x.must(socket.ReadJSON(new(any)))
	}
	return socket
}

// frames reads until n entries have come.
func (x *trip) frames(socket *websocket.Conn, n int) cargo {
	all := cargo{}
	for len(all) < n {
		_, frame, err := socket.ReadMessage()
		x.must(err)
		maps.Copy(all, x.entriesIn(frame))
	}
	return all
}

// entriesIn returns the entries in JSON objects: each is one, has lists of them, or has none.
func (x *trip) entriesIn(text []byte) cargo {
	type object struct {
		Key     json.RawMessage `json:"key"`
		Value   json.RawMessage `json:"value"`
		Entries []object        `json:"entries"`
		Events  []object        `json:"events"`
	}
	all := cargo{}
	for d := json.NewDecoder(bytes.NewReader(text)); d.More(); {
		var o object
		x.must(d.Decode(&o))
		for _, e := range slices.Concat(o.Entries, o.Events, []object{o}) {
			if e.Key != nil && e.Value != nil {
				all[x.parcelOf(e.Key).value] = x.parcelOf(e.Value)
			}
		}
	}
	return all
}

// parcelOf reads JSON: an object of fields, or bytes in any of their forms.
func (x *trip) parcelOf(text []byte) parcel {
	value, err := msgp.FromJSON(nil, text)
	x.must(err)
	if s, _, err := msgp.ReadString(value); err == nil {
		return parcel{grid.Bytes, string(s)}
	}
	if b, _, err := msgp.ReadBytes(value); err == nil {
		return parcel{grid.Bytes, string(b)}
	}
	return parcel{grid.Fields, string(value)}
}

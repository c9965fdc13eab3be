package rdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/hdt3213/rdb/core"

	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
	"github.com/spacegrid/spacegrid/internal/proof/redistest"
)

func must(tb testing.TB, err error) {
	if err != nil {
		tb.Helper()
		tb.Fatal(err)
	}
}

// decoded is a value in memory, with the elements of a stream in the order of a structure.
type decoded struct {
	kind     structure.Kind
	root     structure.Root
	elements []structure.Element
}

func decode(v Value) (d decoded, err error) {
	d.kind = v.Kind
	d.root.StreamState, err = v.Decode(func(x structure.Element) error {
		d.elements = append(d.elements, x)
		return nil
	})
	if d.kind == structure.Stream {
		slices.SortFunc(d.elements, func(a, b structure.Element) int { return bytes.Compare(a.ID, b.ID) })
	} else {
		d.root.Len = len(d.elements)
	}
	return d, err
}

func decodePayload(payload []byte) (decoded, error) {
	v, err := OpenPayload(payload, 16<<20)
	if err != nil {
		return decoded{}, err
	}
	return decode(v)
}

func (d decoded) payload(tb testing.TB) []byte {
	w := NewPayloadWriter(d.kind, d.root)
	w.Add(d.elements...)
	payload, err := w.Finish()
	must(tb, err)
	return payload
}

// sealed returns the payload of a type and a value, with a valid checksum.
func sealed(body string) []byte {
	b := binary.LittleEndian.AppendUint16([]byte(body), newestRedis)
	return binary.LittleEndian.AppendUint64(b, checksumOf(b))
}

// rewrite copies a dump through a Reader and a Writer, and returns what it has left out.
func rewrite(in io.Reader, out io.Writer) (leftOut []string, err error) {
	r, err := NewReader(in)
	for w := NewWriter(out); err == nil; {
		var record Record
		if record, err = r.Next(); err == io.EOF {
			return leftOut, w.Close()
		}
		if err != nil || record.Type != Key {
			leftOut = append(leftOut, fmt.Sprintf("record %d %s", record.Type, record.Name))
			continue
		}
		var d decoded
		if d, err = decode(record.Value); IsUnsupported(err) {
			leftOut, err = append(leftOut, fmt.Sprintf("%s: %v", record.Name, err)), nil
		} else if err == nil {
			err = errors.Join(w.Select(int(record.Database)), w.Begin(record.Name, record.ExpiresAt, d.kind, d.root), w.Add(d.elements...))
		}
	}
	return leftOut, err
}

func readFile(tb testing.TB, path string) []byte {
	b, err := os.ReadFile(path)
	must(tb, err)
	return b
}

// What a server has saved, in any of its encodings, is read and written so that it loads the same data again.
func TestDumpsOfServers(t *testing.T) {
	for name, settings := range map[string]string{
		"defaults": "--maxmemory-policy allkeys-lru",
		"all packed": "--maxmemory-policy allkeys-lfu --rdbcompression no --rdbchecksum no --stream-node-max-entries 0 --stream-node-max-bytes 0 " +
			"--hash-max-listpack-entries 99999 --hash-max-listpack-value 99999 --zset-max-listpack-value 99999 --set-max-intset-entries 99999",
	} {
		t.Run(name, func(t *testing.T) {
			redistest.Each(t, func(t *testing.T, program string) {
				from := redistest.Start(t, program, "", strings.Fields(settings)...)
				from.FillEncodings(1100)
				from.FillKeys(400)
				wide := []any{"XADD", "more items than a listpack counts", "*"}
				for i := range 40_000 {
					wide = append(wide, i, -i)
				}
				from.Do(wide...)
				var out bytes.Buffer
				leftOut, err := rewrite(iotest.HalfReader(bytes.NewReader(readFile(t, from.Save()))), &out)
				if must(t, err); leftOut != nil {
					t.Errorf("left out: %q", leftOut)
				}
				path := filepath.Join(t.TempDir(), "copy.rdb")
				must(t, os.WriteFile(path, out.Bytes(), 0o600))
				if _, skew := redistest.Compare(from.Conn, redistest.Start(t, program, path).Conn); skew != 0 {
					t.Errorf("an expiry differs by %v", skew)
				}
			})
		})
	}
}

// Both servers' forms of the one size on which they disagree are read, and the writer says that it has used that of Redis.
func TestSizeThatServersEncodeDifferently(t *testing.T) {
	redistest.Each(t, func(t *testing.T, program string) {
		s, text := redistest.Start(t, program, ""), strings.Repeat("x", RedisOnlyBytes)
		s.Do("XADD", "s", "1-1", "a", text, "b", "after it")
		d, err := decodePayload([]byte(s.Do("DUMP", "s").(string)))
		must(t, err)
		if _, values := entryFields(d.elements[0].Value); string(bytes.Join(values, nil)) != text+"after it" {
			t.Errorf("the values are %.20q", values)
		}
		w := NewWriter(io.Discard)
		if must(t, errors.Join(w.Begin([]byte("s"), 0, d.kind, d.root), w.Add(d.elements...))); !w.RedisOnly() {
			t.Error("the writer does not warn")
		}
		if program == redistest.Redis {
			s.Do("RESTORE", "copy", 0, string(d.payload(t)))
			if a, b := s.Do("XRANGE", "s", "-", "+"), s.Do("XRANGE", "copy", "-", "+"); !reflect.DeepEqual(a, b) {
				t.Error("the copy differs")
			}
		}
	})
}

// The encodings of Redis 6 and earlier mean the same as to a server. The library's encoder makes those with ziplists.
func TestOlderEncodings(t *testing.T) {
	s := redistest.Start(t, redistest.Redis, "")
	var file bytes.Buffer
	e := core.NewEncoder(&file)
	items := bytes.Fields([]byte("a 0 12 13 -5 300 70000 9000000 5000000000 " + strings.Repeat("x", 60)))
	must(t, errors.Join(e.WriteHeader(), e.WriteDBHeader(0, 2, 0)))
	bodies := []string{"\x03\x03\x01a\x031.5\x01b\xfe\x01c\xff"} // scores as text
	for _, write := range []func() error{
		func() error { return e.WriteListObject("k", items) },
		func() error { return e.WriteHashMapObject("k", map[string][]byte{"a": items[6], "7": items[0]}) },
	} {
		file.Reset()
		must(t, write())
		bodies = append(bodies, file.String()[:1]+file.String()[3:]) // without the key
	}
	list := bodies[1][1:]
	bodies = append(bodies, "\x0e\x02"+list+list, "\x0c"+string(appendText(nil, []byte("\x10\x00\x00\x00\x0d\x00\x00\x00\x02\x00\x00\x01a\x03\xf8\xff"))))
	if bodies[1][0] != byte(typeListZiplist) || bodies[2][0] != byte(typeHashZiplist) {
		t.Fatalf("the library has not written ziplists: %q", bodies)
	}
	ours := redistest.Start(t, redistest.Redis, "")
	for _, body := range bodies {
		payload := binary.LittleEndian.AppendUint16([]byte(body), 9)
		payload = binary.LittleEndian.AppendUint64(payload, checksumOf(payload))
		d, err := decodePayload(payload)
		must(t, err)
		s.Do("RESTORE", "k", 0, string(payload), "REPLACE")
		ours.Do("RESTORE", "k", 0, string(d.payload(t)), "REPLACE")
		redistest.CompareKeys(s.Conn, ours.Conn, "k")
	}
}

// moduleValue is the ID of the type "Example-1", one value of each sort, and the end.
const moduleValue = "\x81\x13\x16\xa6\xa6\x57\xbe\xd4\x01" + "\x01\x05\x02\x05\x03ffff\x04dddddddd\x05\x02hi\x00"

// A value without an equivalent is named and skipped, and the keys after it are read.
func TestUnsupportedValues(t *testing.T) {
	expiry, long := "\x00\x00\x00\x00\x00\x02\x00\x00", string(appendText(nil, make([]byte, structure.MaxElementBytes+1)))
	packed := func(expiry int64) string {
		var p listpackBuilder
		p.begin()
		p.texts([]byte("f"), []byte("v"))
		p.numbers(expiry)
		return string(appendText(nil, p.finish()))
	}
	for _, test := range []struct{ header, record, want string }{
		{"REDIS0010", "\x07\x01k" + moduleValue, "k: it has the type Example-1 of a module"},
		{"REDIS0010", "\xf7" + moduleValue, "record 2 Example-1"},
		{"REDIS0010", "\xf5\x04code", "record 1 code"},
		{"REDIS0010", "\x00\x01k" + long, "k: it has a value of 1048577 bytes, and the limit is 1048576"},
		{"REDIS0010", "\x01\x01k\x03\x01a" + long + "\x01b", "k: it has a value of 1048577 bytes, and the limit is 1048576"},
		{"REDIS0003", "\x09\x01k\x02\x00\xff", "k: it is a hash in the encoding of Redis 2.4; load the dump into a later Redis and save it again"},
		{"REDIS0012", "\x18\x01k" + expiry + "\x02\x01\x01f\x01v\x00\x01g\x01v", `k: its field "f" has an expiry of its own`},
		{"REDIS0012", "\x18\x01k" + expiry + "\x01\x00\x01f\x01v", ""},
		{"REDIS0012", "\x19\x01k" + expiry + packed(1<<41), `k: its field "f" has an expiry of its own`},
		{"REDIS0012", "\x19\x01k" + expiry + packed(0), ""},
		{"REDIS0013", "\xf3\x01kmet\x02\x05\x05\x02hi\x00\x01\x01k\x01\x01a", "k: it has metadata of a module"},
		{"REDIS0011", "\x6b\x40\x64", ""},
		{"REDIS0010", "\x0f\x01k\x00\x02\x01\x01\x00", "k: it is a stream whose length or last ID does not agree with its entries; copy those to a new key"},
		{"VALKEY080", "\x16\x01k\x01\x01f\x01v" + expiry, `k: its field "f" has an expiry of its own`},
		{"VALKEY080", "\xf4\x01\x02\x03\xf3\x03job\x01\x00\x05", ""},
	} {
		file := test.header + test.record + "\x00\x05after\x01v\xff"
		if test.header != "REDIS0003" {
			file = string(binary.LittleEndian.AppendUint64([]byte(file), checksumOf([]byte(file))))
		}
		var out bytes.Buffer
		leftOut, err := rewrite(strings.NewReader(file), &out)
		if err != nil || strings.Join(leftOut, ";") != test.want || !strings.Contains(out.String(), "after") {
			t.Errorf("%.40q: left out %q, %v, want %q and the key after it", test.record, leftOut, err, test.want)
		}
	}
}

// smallDump returns a dump with a key of each type, and the payloads of its keys.
func smallDump(tb testing.TB) (file []byte, payloads [][]byte) {
	s := redistest.Start(tb, redistest.Redis, "")
	s.FillKeys(7)
	s.Do("SET", "key:7", strings.Repeat("compressed", 10))
	for i := range 8 {
		payloads = append(payloads, []byte(s.Do("DUMP", fmt.Sprint("key:", i)).(string)))
	}
	return readFile(tb, s.Save()), payloads
}

// No prefix of a dump is accepted, nor a dump with a flipped bit, a newer version, or commands after its end.
func TestDamagedDumps(t *testing.T) {
	file, _ := smallDump(t)
	read := func(b []byte) error {
		_, err := rewrite(bytes.NewReader(b), io.Discard)
		return err
	}
	for n := range file {
		if err := read(file[:n]); !errors.Is(err, ErrTruncated) && (n >= headerBytes || !errors.Is(err, ErrNotDump)) {
			t.Errorf("the first %d bytes: %v", n, err)
		}
		for bit := range 8 {
			if file[n] ^= 1 << bit; read(file) == nil {
				t.Errorf("bit %d of byte %d is flipped, and there is no error", bit, n)
			}
			file[n] ^= 1 << bit
		}
	}
	for text, want := range map[string]error{
		string(file):                                   nil,
		string(file) + strings.Repeat("0f", 20):        nil,
		string(file) + "*1\r\n$5\r\nMULTI\r\n":         ErrDamaged,
		strings.Replace(string(file), "red", "rod", 1): ErrChecksum,
		"REDIS0015" + string(file[headerBytes:]):       ErrVersion,
		"VALKEY081" + string(file[headerBytes:]):       ErrVersion,
		"id,name\n1,Gull\n":                            ErrNotDump,
	} {
		if err := read([]byte(text)); !errors.Is(err, want) {
			t.Errorf("%.12q: %v, want %v", text, err, want)
		}
	}
}

const hugeLength = "\x81\x00\x00\x10\x00\x00\x00\x00\x00"

// falseLengths are values whose lengths or counts exceed their data.
var falseLengths = []string{
	"\x00" + hugeLength, "\x00\x80\x00\x0f\xff\xff", "\x01" + hugeLength + "\x01a", "\x02" + hugeLength, "\x04" + hugeLength, "\x05" + hugeLength,
	"\x00\xc3\x02" + hugeLength + "\x00a", "\x00\xc3" + hugeLength + hugeLength, "\x00\xc3\x02\x20\x00a", "\x10\x80\x07\xff\xff\xff",
	"\x10\xc3\x80\x00\x10\x00\x00\x80\x00\xff\xff\xff\x00a", "\x12" + hugeLength + "\x02",
	"\x0b\x0a\x02\x00\x00\x00\xff\xff\xff\xff\x01\x00", "\x0b\x02\x02\x00",
	"\x14\x09\x09\x00\x00\x00\xfe\xff\x01\x01\xff", "\x14\x09\x09\x00\x00\x00\x00\x00\x01\x01\xff", "\x10\x09\x09\x00\x00\x00\x01\x00\x01\x01\xff",
	"\x14\x0c\x0c\x00\x00\x00\x01\x00\xf0\xff\xff\xff\x7f\xff", "\x0a\x0d\x0d\x00\x00\x00\x0a\x00\x00\x00\x01\x00\x00\x3f\xff",
	"\x13" + hugeLength, "\x13\x00\x00\x00\x00\x00\x00\x00\x00\x00" + hugeLength,
	"\x13\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01\x01g\x00\x00\x00" + hugeLength, "\x00\x01ab",
}

// A length that the data does not bear out is an error, and nothing of its size is allocated.
func TestFalseLengths(t *testing.T) {
	for _, body := range falseLengths {
		var ofPayload, ofFile error
		n := memorytest.Allocated(4*windowBytes, func() {
			_, ofPayload = decodePayload(sealed(body))
			_, ofFile = rewrite(strings.NewReader("REDIS0011"+body[:1]+"\x01k"+body[1:]), io.Discard)
		})
		for _, err := range []error{ofPayload, ofFile} {
			if !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrTruncated) {
				t.Errorf("%q: %v", body, err)
			}
		}
		if n > 4*windowBytes {
			t.Errorf("%q: %d bytes are allocated", body, n)
		}
	}
}

// The compressed strings of a payload expand to the caller's limit at most.
func TestExpansionLimit(t *testing.T) {
	_, payloads := smallDump(t)
	for limit, want := range map[uint64]error{99: ErrExpansion, 100: nil} {
		v, err := OpenPayload(payloads[7], limit)
		must(t, err)
		if _, err := decode(v); !errors.Is(err, want) {
			t.Errorf("limit %d: %v, want %v", limit, err, want)
		}
	}
}

// A writer refuses a value that lacks elements, which would shift all that follows it.
func TestWriterCountsElements(t *testing.T) {
	w := NewWriter(io.Discard)
	must(t, errors.Join(w.Begin([]byte("k"), 0, structure.Set, structure.Root{StreamState: structure.StreamState{Len: 2}}), w.Add(structure.Element{})))
	if err := w.Close(); !errors.Is(err, structure.ErrDamaged) {
		t.Errorf("got %v", err)
	}
}

// A payload is refused, or has elements that a structure accepts and that are written and read back unchanged.
func FuzzPayload(f *testing.F) {
	_, payloads := smallDump(f)
	for _, p := range payloads {
		f.Add(string(p[:len(p)-payloadEndBytes]))
	}
	for _, body := range falseLengths {
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body string) {
		d, err := decodePayload(sealed(body))
		if err != nil {
			return
		}
		for _, x := range d.elements {
			if d.kind != String && d.kind != structure.List {
				must(t, structure.NewBuilder(d.kind, nil).Add(x.ID, x.Value))
			}
		}
		again, err := decodePayload(d.payload(t))
		if must(t, err); fmt.Sprint(again) != fmt.Sprint(d) {
			t.Errorf("got %v, want %v", again, d)
		}
	})
}

// A file is refused, or its copy can be read.
func FuzzReader(f *testing.F) {
	file, _ := smallDump(f)
	f.Add(append(file[:len(file)-checksumBytes], make([]byte, checksumBytes)...))
	f.Add([]byte("REDIS0004\xf7" + moduleValue + "\xfd1234\x00\x01k\xc0\x01\xff"))
	f.Fuzz(func(t *testing.T, file []byte) {
		var out bytes.Buffer
		if _, err := rewrite(bytes.NewReader(file), &out); err == nil {
			_, err = rewrite(&out, io.Discard)
			must(t, err)
		}
	})
}

// The file is what Redis 8.8 has saved after the commands below, and after those that made an array and released a pending
// entry. All other keys arrive as Redis 7 would have them.
func TestDumpOfRedis8(t *testing.T) {
	var out bytes.Buffer
	leftOut, err := rewrite(bytes.NewReader(readFile(t, filepath.Join("testdata", "redis-8.8.rdb"))), &out)
	slices.Sort(leftOut)
	if must(t, err); len(leftOut) != 2 || !strings.HasPrefix(leftOut[0], "array: it is an array") || !strings.Contains(leftOut[1], "1-1, which XNACK") {
		t.Errorf("left out: %q", leftOut)
	}
	path := filepath.Join(t.TempDir(), "copy.rdb")
	must(t, os.WriteFile(path, out.Bytes(), 0o600))
	want, got := redistest.Start(t, redistest.Redis, ""), redistest.Start(t, redistest.Redis, path)
	want.Do("SET", "string", "v")
	want.Do("RPUSH", "list", "a", 1)
	want.Do("SADD", "set", "a", "b")
	want.Do("ZADD", "sorted", 1.5, "a")
	want.Do("HSET", "hash", "f", "v")
	want.Do("XADD", "produced", "4102444800000-1", "f", "v")
	want.Do("XADD", "produced", "4102444800000-2", "f", "w") // with IDMP and a generated ID
	redistest.CompareKeys(want.Conn, got.Conn, "string", "list", "set", "sorted", "hash", "produced")
	if pending := fmt.Sprint(got.Do("XPENDING", "read", "g")); pending != "[2 1-1 2-1 [[c 2]]]" {
		t.Errorf("the pending entries are %s", pending)
	}
}

// A group in a stream of Redis 6 gets the entries-read and the lag that Redis 7 gives it, wherever it stands.
func TestGroupsOfRedis6(t *testing.T) {
	var node listpackBuilder
	node.begin()
	node.numbers(3, 0, 1)
	node.texts([]byte("f"))
	node.numbers(0)
	for ms := range int64(3) { // the IDs 2-0, 4-0 and 6-0
		node.numbers(entrySharesNames, 2*ms, 0)
		node.texts([]byte("v"))
		node.numbers(4)
	}
	base := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, 2), 0)
	entries := string(appendText(appendText([]byte{1}, base), node.finish())) + "\x03"
	groups := "\x09"
	for ms := range byte(9) {
		groups += string([]byte{1, 'a' + ms, ms, 0, 0, 0})
	}
	file := []byte("REDIS0009" + "\x0f\x04full" + entries + "\x06\x00" + groups + "\x0f\x03cut" + entries + "\x07\x00" + groups +
		"\x0f\x05empty\x00\x00\x06\x00" + groups + "\xff")
	file = binary.LittleEndian.AppendUint64(file, checksumOf(file))
	var out bytes.Buffer
	if leftOut, err := rewrite(bytes.NewReader(file), &out); err != nil || len(leftOut) > 0 {
		t.Fatal(leftOut, err)
	}
	old, rewritten := filepath.Join(t.TempDir(), "old.rdb"), filepath.Join(t.TempDir(), "new.rdb")
	must(t, errors.Join(os.WriteFile(old, file, 0o600), os.WriteFile(rewritten, out.Bytes(), 0o600)))
	theirs, ours := redistest.Start(t, redistest.Redis, old), redistest.Start(t, redistest.Redis, rewritten)
	for _, key := range []string{"full", "cut", "empty"} {
		if got, want := fmt.Sprint(ours.Do("XINFO", "GROUPS", key)), fmt.Sprint(theirs.Do("XINFO", "GROUPS", key)); got != want {
			t.Errorf("%s has the groups\n%s, want\n%s", key, got, want)
		}
	}
}

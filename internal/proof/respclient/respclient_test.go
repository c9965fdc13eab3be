package respclient

import (
	"bufio"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

var replies = []struct {
	input, want string
	err         error
}{
	{input: "+OK\r\n", want: "+OK"},
	{input: "-ERR no\r\n", want: "-ERR no"},
	{input: ":-12\r\n", want: ":-12"},
	{input: "$0\r\n\r\n", want: `""`},
	{input: "$3\r\na\r\n\r\n", want: `"a\r\n"`},
	{input: "$5000\r\n" + strings.Repeat("x", 5000) + "\r\n", want: `"xxxxxxxxxxxxxxxx"(5000 bytes)`},
	{input: "$-1\r\n", want: "$nil"},
	{input: "*-1\r\n", want: "*nil"},
	{input: "_\r\n", want: "_nil"},
	{input: "*2\r\n*0\r\n~1\r\n#t\r\n", want: "*[*[] ~[#t]]"},
	{input: "%1\r\n=5\r\ntxt:a\r\n,1.5\r\n", want: "%[=txt:a ,1.5]"},
	{input: strings.Repeat("*1\r\n", maxDepth) + ":1\r\n", want: strings.Repeat("*[", maxDepth) + ":1" + strings.Repeat("]", maxDepth)},

	{input: "", err: io.EOF},
	{input: "+OK", err: io.ErrUnexpectedEOF},
	{input: "$536870912\r\nx", err: io.ErrUnexpectedEOF},
	{input: "*536870912\r\n:1\r\n", err: io.ErrUnexpectedEOF},
	{input: "$536870913\r\n", err: ErrMalformed},
	{input: "$999999999999999999999\r\n", err: ErrMalformed},
	{input: "$-2\r\n", err: ErrMalformed},
	{input: "$\r\n", err: ErrMalformed},
	{input: "$1\r\nab\r\n", err: ErrMalformed},
	{input: "\r\n", err: ErrMalformed},
	{input: "+OK\n", err: ErrMalformed},
	{input: "+" + strings.Repeat("x", 5000) + "\r\n", err: ErrMalformed},
	{input: "HTTP/1.1 400 Bad Request\r\n", err: ErrMalformed},
	{input: strings.Repeat("*1\r\n", maxDepth+1) + ":1\r\n", err: ErrMalformed},
}

// Read consumes exactly one value, however its bytes arrive, and tells a cut from what is not RESP.
func TestRead(t *testing.T) {
	for _, x := range replies {
		for _, src := range []io.Reader{strings.NewReader(x.input), iotest.OneByteReader(strings.NewReader(x.input))} {
			in := bufio.NewReader(src)
			got, err := Read(in)
			if !errors.Is(err, x.err) || err == nil && got.String() != x.want {
				t.Errorf("%.40q: got %v, %v; want %s, %v", x.input, got, err, x.want, x.err)
			}
			if rest, _ := io.ReadAll(in); err == nil && len(rest) > 0 {
				t.Errorf("%.40q: %q is left, want nothing", x.input, rest)
			}
		}
	}
}

// A pipeline that the server reads only as fast as its replies are taken does not deadlock. If the
// connection ends, the replies so far are returned.
func TestExchange(t *testing.T) {
	const sent, answered = 1000, 900
	client, server := net.Pipe()
	go func() {
		defer server.Close()
		in := bufio.NewReader(server)
		for range answered {
			command, err := Read(in)
			if err != nil {
				return
			}
			server.Write([]byte("+" + command.Items[1].Text + "\r\n"))
		}
	}()
	got, err := Exchange(client, bufio.NewReader(client), slices.Repeat([][]string{{"ECHO", "hello"}}, sent)...)
	if len(got) != answered || got[answered-1].Text != "hello" || !errors.Is(err, io.EOF) {
		t.Errorf("got %d replies and %v, want %d times hello and EOF", len(got), err, answered)
	}
}

// What a load generator calls allocates nothing.
func TestNoAllocations(t *testing.T) {
	src, key := strings.NewReader(""), []byte("key")
	in, out := bufio.NewReader(src), make([]byte, 0, 64)
	allocations := testing.AllocsPerRun(100, func() {
		out = AppendCommand(AppendCommand(out[:0], "GET", key), "GET", "key")
		src.Reset("$3\r\nabc\r\n")
		h, err := ReadHeader(in)
		if err != nil || SkipString(in, h.Size) != nil {
			t.Fatal("the reply was not read")
		}
	})
	if allocations != 0 {
		t.Errorf("%v allocations, want none", allocations)
	}
}

// Whatever a server sends, reading ends, and keeps no more than was sent.
func FuzzRead(f *testing.F) {
	for _, x := range replies {
		f.Add(x.input)
	}
	f.Fuzz(func(t *testing.T, input string) {
		in := bufio.NewReader(strings.NewReader(input))
		for range len(input) + 1 {
			r, err := Read(in)
			if err != nil {
				return
			}
			if r.Kind == 0 || len(r.Text)+len(r.Items) > len(input) {
				t.Fatalf("%v from %d bytes", r, len(input))
			}
		}
		t.Fatalf("more replies than the %d bytes", len(input))
	})
}

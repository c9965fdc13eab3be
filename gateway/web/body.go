package web

import (
	"bytes"
	"encoding/json"
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/gateway/internal/strictjson"
	"github.com/spacegrid/spacegrid/grid/space"
)

// The media types of bodies.
const (
	typeJSON  = "application/json"
	typeLines = "application/jsonl"
	typeBytes = "application/octet-stream"
)

// mediaType returns the type of a request's body without its parameters. A body
// of unstated type is JSON.
func mediaType(r *http.Request) (string, error) {
	header := r.Header.Get("Content-Type")
	if header == "" {
		return typeJSON, nil
	}
	t, _, err := mime.ParseMediaType(header)
	switch {
	case err != nil:
		return "", problem(codeMediaType, "the Content-Type cannot be read")
	case strings.HasSuffix(t, "+json"), t == "text/json":
		return typeJSON, nil
	case t == "application/x-ndjson", t == "application/ndjson", t == "application/json-lines", t == "application/x-jsonlines":
		return typeLines, nil
	case t == typeJSON, t == typeLines, t == typeBytes:
		return t, nil
	case t == "application/x-www-form-urlencoded":
		// What command line clients say when they are told nothing.
		return typeJSON, nil
	}
	return "", problem(codeMediaType, t+" is not understood here")
}

// contentCodings are the registered codings that change a body. Other words in
// Content-Encoding are ignored: some libraries put the character set there.
var contentCodings = []string{"aes128gcm", "br", "compress", "dcb", "dcz", "deflate", "exi", "gzip", "pack200-gzip", "x-compress", "x-gzip", "zstd"}

// checkBody refuses a body that is not the whole value as it is to be kept.
func checkBody(w http.ResponseWriter, r *http.Request) error {
	if r.Method == http.MethodPut && r.Header.Get("Content-Range") != "" {
		return invalid("PUT replaces a whole entry, and takes no Content-Range", "PATCH with the op set_range overwrites a part")
	}
	if r.ContentLength == 0 {
		return nil
	}
	for coding := range strings.SplitSeq(headerList(r, "Content-Encoding"), ",") {
		if coding = strings.ToLower(strings.TrimSpace(coding)); slices.Contains(contentCodings, coding) {
			w.Header().Set("Accept-Encoding", "identity")
			p := problem(codeMediaType, "the Content-Encoding "+coding+" is not understood here")
			p.Hint = "Send the body uncompressed; to keep compressed bytes as they are, leave the header out."
			return p
		}
	}
	return nil
}

// headerList returns a header that is a list, which may come in several lines.
func headerList(r *http.Request, name string) string { return strings.Join(r.Header.Values(name), ",") }

// readBody reads the whole body, whose size run has bounded.
func readBody(r *http.Request) ([]byte, error) {
	b, err := io.ReadAll(r.Body)
	if err != nil && problemOf(err).Code == codeInternal.ID {
		return nil, problem(codeInvalid, "the body could not be read: "+err.Error())
	}
	return b, err
}

// readJSON reads a body that is one JSON object of known members into v, which
// keeps its present values where the body says nothing. An empty body is {}.
func readJSON(r *http.Request, v any) error {
	t, err := mediaType(r)
	if err != nil {
		return err
	}
	if t != typeJSON {
		return problem(codeMediaType, "this takes application/json")
	}
	b, err := readBody(r)
	if err != nil || len(bytes.TrimSpace(b)) == 0 {
		return err
	}
	return decodeStrict(b, v)
}

// decodeStrict decodes exactly one JSON value and refuses members that v does
// not have: a misspelt one would silently mean something else. Lists are counted first.
func decodeStrict(b []byte, v any) error {
	if fault := bodyBound.Exceeded("the body", b); fault != "" {
		return invalid(fault, "")
	}
	if fault, hint := strictjson.Decode(b, v); fault != "" {
		return invalid(fault, hint)
	}
	return nil
}

// writeJSON sends a value as the response.
func writeJSON(w http.ResponseWriter, status int, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return writeBody(w, status, typeJSON, append(b, '\n'))
}

func writeBody(w http.ResponseWriter, status int, contentType string, b []byte) error {
	h := w.Header()
	h.Set("Content-Type", contentType)
	if h.Get("Cache-Control") == "" {
		h.Set("Cache-Control", "no-store")
	}
	w.WriteHeader(status)
	if _, err := w.Write(b); err != nil {
		return errAnswered // the client has gone
	}
	return nil
}

// withKeyQuery lets ?key= name the entry that serve handles. Clients send a query unchanged, but
// many remove dot segments from a path. Without a key, this path only accepts new entries.
func withKeyQuery(serve func(*Server, http.ResponseWriter, *http.Request) error) func(*Server, http.ResponseWriter, *http.Request) error {
	return func(s *Server, w http.ResponseWriter, r *http.Request) error {
		query, err := url.ParseQuery(r.URL.RawQuery)
		if err != nil {
			return invalid("the query cannot be read", "percent-encode the key")
		}
		if !query.Has("key") {
			w.Header().Set("Allow", http.MethodPost)
			p := problem(codeMethod, r.Method+" is not possible here without a key")
			p.Hint = "Name the key: /v1/spaces/SPACE/entries/KEY, or entries?key=KEY"
			return p
		}
		r.SetPathValue("key", query.Get("key"))
		return serve(s, w, r)
	}
}

// entryAddress returns where an entry is found, by clients that shorten paths too.
func entryAddress(space string, key []byte) string {
	entries := "/v1/spaces/" + url.PathEscape(space) + "/entries"
	if text := string(key); text != "." && text != ".." {
		return entries + "/" + url.PathEscape(text)
	}
	return entries + "?key=" + url.QueryEscape(string(key))
}

// entryKey returns the key that the address names.
func entryKey(r *http.Request) ([]byte, error) {
	key := r.PathValue("key")
	if len(key) > space.MaxKeyBytes {
		return nil, problem(codeTooLarge, "a key has at most 1024 bytes")
	}
	return []byte(key), nil
}

// mustJSON encodes what is made of plain values.
func mustJSON(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic("web: a message has no JSON: " + err.Error())
	}
	return b
}

package web

import (
	"net/http"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/gateway/form"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/structjson"
	"github.com/spacegrid/spacegrid/internal/live"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// space returns the definition of the space that the path names.
func (s *Server) space(r *http.Request) (space.Definition, error) {
	return s.grid.Describe(r.Context(), r.PathValue("space"))
}

// do carries out one operation on the entry that the path names. complete adds
// what the request says beyond space and key.
func (s *Server) do(r *http.Request, op space.Op, complete func(*space.Definition, *space.Op) error) (space.Result, error) {
	def, err := s.space(r)
	if err == nil {
		op.Key, err = entryKey(r)
	}
	op.Space = def.ID
	if err == nil && complete != nil {
		err = complete(&def, &op)
	}
	if err != nil {
		return space.Result{}, err
	}
	conditional := false
	if op.Code != space.OpRead {
		text, args, err := conditionQuery(r)
		if err == nil && op.Predicate == nil {
			err = form.Require(&op, &def, text, args)
		}
		if err != nil {
			return space.Result{}, err
		}
		if conditional, err = s.precondition(r, &op); err != nil {
			return space.Result{}, err
		}
	}
	_, res, err := s.execute(r, op, false)
	if conditional && err != nil {
		err = failedPrecondition(err)
	}
	if err == nil && op.Code != space.OpRead {
		err = s.awaitSync(r, &def)
	}
	return res, err
}

// execute runs an operation on one entry, and returns the entry's key. That can differ from op.Key
// only if the key was generated.
func (s *Server) execute(r *http.Request, op space.Op, generated bool) ([]byte, space.Result, error) {
	b, ctx := s.grid.NewBatch(), r.Context()
	var at int
	if op.Code == space.OpRead {
		if at = b.Get(op.Space, op.Key); queryFlag(r, "local") {
			ctx = hosting.WithOptions(ctx, hosting.Options{LocalReads: op.Space})
		}
	} else if id := idempotentOf(r); id != nil {
		return id.writeOnce(ctx, op, generated)
	} else {
		at = b.Do(op)
	}
	if err := s.grid.Run(ctx, b); err != nil {
		return nil, space.Result{}, err
	}
	res, err := b.Result(at)
	return op.Key, res, err
}

func (s *Server) readEntry(w http.ResponseWriter, r *http.Request) error {
	res, err := s.do(r, space.Op{Code: space.OpRead}, nil)
	if err != nil {
		return err
	}
	e := &res.Entries[0]
	if notModified(r, e.Version) {
		setValidator(w.Header(), e.Version)
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	return writeEntryBody(w, http.StatusOK, e)
}

// setValidator lets caches keep an entry, if they ask about its version each time.
func setValidator(h http.Header, v grid.Version) {
	setETag(h, v)
	h.Set("Cache-Control", "no-cache")
}

// setETag sets the tag of a version. An entry with pending writes has version 0 whatever its value
// is, so it gets no tag.
func setETag(h http.Header, v grid.Version) {
	if v != 0 {
		h.Set("ETag", etag(v))
	}
}

// writeEntryBody answers with an entry's value, its version as the ETag.
func writeEntryBody(w http.ResponseWriter, status int, e *space.Entry) error {
	setValidator(w.Header(), e.Version)
	if e.Kind == space.KindBytes {
		return writeBody(w, status, typeBytes, e.Value)
	}
	if e.Kind.IsStructure() {
		w.Header().Set(headerKind, structjson.Name(e.Kind))
	}
	body, err := live.AppendEntryValue(nil, &grid.Entry{Value: e.Value, Kind: e.Kind})
	if err != nil {
		return err
	}
	return writeBody(w, status, typeJSON, append(body, '\n'))
}

// writeEntry writes the body under the key of the path: fields if it is JSON,
// bytes otherwise.
func (s *Server) writeEntry(w http.ResponseWriter, r *http.Request) error {
	res, err := s.do(r, space.Op{Code: space.OpWrite}, func(def *space.Definition, op *space.Op) (err error) {
		if op.Lease, err = parseLease(r.URL.Query().Get("lease")); err != nil {
			return err
		}
		op.Kind, op.Value, err = readValue(def, r)
		return err
	})
	if err != nil {
		return err
	}
	setETag(w.Header(), res.Version)
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// readValue reads the body as an entry's value.
func readValue(def *space.Definition, r *http.Request) (space.Kind, []byte, error) {
	t, err := mediaType(r)
	if err != nil {
		return 0, nil, err
	}
	body, err := readBody(r)
	switch {
	case err != nil:
		return 0, nil, err
	case t == typeBytes:
		return space.KindBytes, body, nil
	case t == typeJSON:
		value, err := parseFields(def, body)
		return space.KindFields, value, err
	}
	return 0, nil, problem(codeMediaType, "one entry is application/json or application/octet-stream")
}

// deleteEntry removes the entry under the key of the path. With ?return=1 the
// answer is the entry removed, and none is an error.
func (s *Server) deleteEntry(w http.ResponseWriter, r *http.Request) error {
	op := space.Op{Code: space.OpTake}
	give := wantsRemovedEntry(r)
	if give {
		op.Flags = space.FlagReturn
	}
	res, err := s.do(r, op, nil)
	if err != nil {
		return err
	}
	if give {
		return writeEntryBody(w, http.StatusOK, &res.Entries[0])
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// wantsRemovedEntry reads the parameter return. Unlike other flags, an unknown value counts as true: otherwise the request
// would delete the only copy of an entry that its caller may have asked for.
func wantsRemovedEntry(r *http.Request) bool {
	value := r.URL.Query().Get("return")
	if give, valid := parseFlag(value); valid {
		return give
	}
	return !slices.Contains([]string{"", "no", "off"}, strings.ToLower(value))
}

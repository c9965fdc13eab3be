package web

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/spacegrid/spacegrid/gateway/internal/strictjson"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/live"
)

// writeModes are the words of ?mode=.
var writeModes = map[string]space.Mode{
	"": space.ModeUpsert, "upsert": space.ModeUpsert, "insert": space.ModeInsert, "update": space.ModeUpdate,
}

// writeEntries writes one entry or many, whose keys come from the field that the
// space's definition names, from a sequence, or are generated. Each succeeds or fails by itself.
func (s *Server) writeEntries(w http.ResponseWriter, r *http.Request) error {
	def, err := s.space(r)
	if err != nil {
		return err
	}
	op := space.Op{Code: space.OpWrite, Space: def.ID, Kind: space.KindFields}
	query := r.URL.Query()
	mode, ok := writeModes[query.Get("mode")]
	if !ok {
		return invalid("unknown mode", "upsert, insert or update")
	}
	op.Mode = mode
	if op.Lease, err = parseLease(query.Get("lease")); err != nil {
		return err
	}
	contentType, err := mediaType(r)
	if err != nil {
		return err
	}
	body, err := readBody(r)
	if err != nil {
		return err
	}
	if contentType == typeBytes {
		op.Kind, op.Key, op.Value = space.KindBytes, []byte(rand.Text()), body
		return s.writeOne(w, r, &def, op)
	}
	texts, single, err := splitEntries(contentType, body, s.limits.BatchEntries)
	switch {
	case err != nil:
		return err
	case single:
		if op.Key, op.Value, err = keyedFields(&def, op, texts[0]); err != nil {
			return err
		}
		if op.Key == nil {
			return s.writeWithID(w, r, &def, op)
		}
		return s.writeOne(w, r, &def, op)
	}
	if id := idempotentOf(r); id != nil {
		return id.runOnce(r.Context(), w, func(w http.ResponseWriter) error { return s.writeMany(w, r, &def, op, texts) })
	}
	return s.writeMany(w, r, &def, op, texts)
}

// splitEntries takes a body apart into the texts of entries. single is set if
// it is one object rather than a list. It stops at the first entry past limit.
func splitEntries(contentType string, body []byte, limit int) (texts []json.RawMessage, single bool, err error) {
	tooMany := func() error {
		return problem(codeTooLarge, fmt.Sprintf("a batch has at most %d entries; none was written", limit))
	}
	body = bytes.TrimSpace(body)
	if contentType == typeLines {
		for line := range bytes.Lines(body) {
			if line = bytes.TrimSpace(line); len(line) > 0 {
				texts = append(texts, line)
			}
			if len(texts) > limit {
				return nil, false, tooMany()
			}
		}
		return texts, false, nil
	}
	if len(body) == 0 || body[0] != '[' {
		return []json.RawMessage{body}, true, nil
	}
	if bound := (strictjson.Bound{Elements: limit}); bound.Exceeded("the batch", body) != "" {
		return nil, false, tooMany()
	}
	err = decodeStrict(body, &texts)
	return texts, false, err
}

// keyedFields reads an entry and finds its key, which is nil if the write needs an id.
func keyedFields(def *space.Definition, write space.Op, text []byte) (key, value []byte, err error) {
	if value, err = parseFields(def, text); err != nil {
		return nil, nil, err
	}
	if write.Value = value; declared.NeedsID(def, &write) {
		return nil, value, nil
	}
	if len(def.KeyFields) > 0 {
		key, err = declared.KeyFromFields(def, value)
		return key, value, err
	}
	if def.Key == "" {
		return declared.Route(def, []byte(rand.Text()), value), value, nil
	}
	field, ok := msgp.Field(value, def.Key)
	if !ok {
		return nil, nil, invalid(fmt.Sprintf("the entry has no field %q, which holds its key", def.Key), "")
	}
	if kind := msgp.KindOf(field); kind == msgp.Array || kind == msgp.Map { // not worth decoding
		return nil, nil, invalid(fmt.Sprintf("the field %q holds a list or an object, which cannot be a key", def.Key), "a key is a string, bytes or an integer")
	}
	if key, err = grid.KeyOf(field); err != nil {
		return nil, nil, err
	}
	if key == nil {
		key = []byte{} // the grid refuses it
	}
	return declared.Route(def, key, value), value, nil
}

// writeResult is the outcome for one entry of a batch.
type writeResult struct {
	Key     json.RawMessage `json:"key,omitempty"`
	Version grid.Version    `json:"version,omitempty"`
	Error   *Problem        `json:"error,omitempty"`
}

func (s *Server) writeOne(w http.ResponseWriter, r *http.Request, def *space.Definition, op space.Op) error {
	key, res, err := s.execute(r, op, op.Kind == space.KindBytes || private.Space.KeyNames(def) == nil)
	if err != nil {
		return err
	}
	key = private.Space.StoredKey(def, key)
	h := w.Header()
	setETag(h, res.Version)
	h.Set("Location", entryAddress(r.PathValue("space"), key))
	if err := s.awaitSync(r, def); err != nil {
		return err
	}
	return writeJSON(w, http.StatusCreated, writeResult{Key: live.AppendKey(nil, key), Version: res.Version})
}

// writeMany answers with what became of each entry, in their order; the status
// says whether all were written.
func (s *Server) writeMany(w http.ResponseWriter, r *http.Request, def *space.Definition, op space.Op, texts []json.RawMessage) error {
	b := s.batches.get(s.grid)
	defer s.batches.put(b)
	keys := make([]json.RawMessage, len(texts))
	ops, errs := slices.Repeat([]space.Op{op}, len(texts)), make([]error, len(texts))
	for i, text := range texts {
		ops[i].Key, ops[i].Value, errs[i] = keyedFields(def, op, text)
	}
	s.drawIDs(r.Context(), def, ops, errs)
	for i := range ops {
		if errs[i] != nil {
			b.Refuse(errs[i])
			continue
		}
		keys[i] = live.AppendKey(nil, private.Space.StoredKey(def, ops[i].Key))
		b.Do(ops[i])
	}
	if err := s.grid.Run(r.Context(), b); err != nil {
		return err
	}
	pending := s.awaitSync(r, def)
	answer := struct {
		Written int           `json:"written"`
		Failed  int           `json:"failed"`
		Results []writeResult `json:"results"`
	}{Results: make([]writeResult, len(texts))}
	for i := range texts {
		res, err := b.Result(i)
		if err := cmp.Or(err, pending); err != nil {
			answer.Failed++
			answer.Results[i] = writeResult{Key: keys[i], Error: problemOf(err)}
			continue
		}
		answer.Written++
		answer.Results[i] = writeResult{Key: keys[i], Version: res.Version}
	}
	status := http.StatusOK
	if answer.Failed > 0 {
		status = http.StatusMultiStatus
	}
	return writeJSON(w, status, answer)
}

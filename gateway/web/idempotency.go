package web

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

const (
	// rememberFor is how long a deduplication record lasts, like that of a unit's call.
	rememberFor = time.Hour
	// maxKeptBytes limits the response in a record, which has to fit into an entry.
	maxKeptBytes = space.MaxValueBytes - 4*space.MaxKeyBytes
	// keyAlphabet is that of generated keys.
	keyAlphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
)

// idempotent is a write with an Idempotency-Key. Its deduplication record is an entry in the space
// of answers, so it is as durable as the write.
//
// A write of one entry inserts the record in the same atomic command, so it takes effect exactly
// once however often it is retried: see writeOnce. A request that may touch several partitions
// inserts the record first, so it runs at most once: see runOnce.
type idempotent struct {
	s           *Server
	scope       string // the user, the operation, the space and the id
	fingerprint []byte // of everything else that the request says
	answers     space.ID
}

// dedupRecord is what is known of the first request with an id.
type dedupRecord struct {
	Request []byte `grid:"request"`       // its fingerprint
	Key     []byte `grid:"key,omitempty"` // of the one entry
	// The rest is added after the request has taken effect. Body is the value of the returned entry,
	// or the response of runOnce.
	Done    bool   `grid:"done,omitempty"`
	Dropped bool   `grid:"dropped,omitempty"` // Body was too large to keep
	Body    []byte `grid:"body,omitempty"`
	Kind    uint8  `grid:"kind,omitempty"`
	Version uint64 `grid:"version,omitempty"`
	Status  int    `grid:"status,omitempty"`
	// Nonce is set if a shared table may reject the write. The record of one that it has rejected has only Request, Code and Message.
	Nonce   []byte `grid:"nonce,omitempty"`
	Code    string `grid:"code,omitempty"`
	Message string `grid:"message,omitempty"`
}

type idempotentKey struct{}

// idempotentOf returns nil for a request without an Idempotency-Key.
func idempotentOf(r *http.Request) *idempotent {
	id, _ := r.Context().Value(idempotentKey{}).(*idempotent)
	return id
}

// serveRoute serves an authorized request, and deduplicates a write that has an Idempotency-Key.
func (s *Server) serveRoute(rt *route, w http.ResponseWriter, r *http.Request) error {
	byKey := rt.op == "write" || rt.op == "change" || rt.op == "take"
	byFilter := rt.op == "take_match" || rt.op == "change_match" || rt.op == "claim"
	if !byKey && !byFilter || r.Header.Get("Idempotency-Key") == "" {
		return rt.serve(s, w, r)
	}
	id, err := s.newIdempotent(rt, r)
	if err != nil {
		return err
	}
	if byFilter {
		return id.runOnce(r.Context(), w, func(w http.ResponseWriter) error { return rt.serve(s, w, r) })
	}
	return rt.serve(s, w, r.WithContext(context.WithValue(r.Context(), idempotentKey{}, id)))
}

// newIdempotent reads the body of a request, and leaves a copy in its place.
func (s *Server) newIdempotent(rt *route, r *http.Request) (*idempotent, error) {
	body, err := readBody(r)
	if err != nil {
		return nil, err
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	ctx, cancel := s.withTimeout(r.Context(), s.limits.RequestTimeout)
	defer cancel()
	def, err := s.grid.Describe(ctx, r.PathValue("space"))
	if err != nil {
		return nil, err
	}
	if def.Mode == space.Eventual {
		return nil, invalid("an eventual space takes no Idempotency-Key, which would need a quorum", "leave the header out")
	}
	answers, ok := engine.Router(s.grid).State().Space(access.AnswerSpace)
	if !ok {
		made, err := s.grid.CreateSpace(access.With(ctx, nil), space.Definition{Name: access.AnswerSpace, Shape: space.ShapeFields})
		if err != nil {
			return nil, notStarted(err)
		}
		answers = &made
	}
	user := ""
	if who := access.From(ctx); who != nil {
		user = who.User()
	}
	sum := sha256.New()
	fmt.Fprintf(sum, "%q %q %q %s", r.URL.RawQuery, headerList(r, "If-Match"), headerList(r, "If-None-Match"), body)
	return &idempotent{
		s: s, answers: answers.ID, fingerprint: sum.Sum(nil),
		scope: fmt.Sprintf("%q %s %s %d %q", user, r.Method, rt.op, def.ID, strings.Trim(r.Header.Get("Idempotency-Key"), `"`)),
	}, nil
}

// notStarted reports a failure before the request itself began, which therefore had no effect.
func notStarted(err error) error {
	if errors.Is(err, grid.ErrIndeterminate) {
		return problem(codeUnavailable, "the space for idempotency keys could not be created in time")
	}
	return err
}

// recordKey returns the key of the record in a partition: a hash of the scope and the entry's key,
// behind the lowest numeric {tag} that leads there.
func (id *idempotent) recordKey(p space.PartitionID, entryKey []byte) []byte {
	sum, partitions := sha256.Sum256(append([]byte(id.scope), entryKey...)), id.s.grid.Partitions()
	var tag []byte
	for n := int64(0); ; n++ {
		if tag = strconv.AppendInt(tag[:0], n, 10); space.PartitionOf(tag, partitions) == p {
			return fmt.Appendf(nil, "{%s}%x", tag, sum[:16])
		}
	}
}

// home returns the partition for a request that names no key.
func (id *idempotent) home() space.PartitionID {
	return space.PartitionOf(fmt.Appendf(nil, "%x", sha256.Sum256([]byte(id.scope))), id.s.grid.Partitions())
}

// writeOnce executes an operation on one entry together with the insert of its record. If the record
// exists, it returns the first result instead. It also returns the entry's key: generated says that
// op.Key is random, and so differs in every attempt.
func (id *idempotent) writeOnce(ctx context.Context, op space.Op, generated bool) ([]byte, space.Result, error) {
	g := id.s.grid
	// The command runs with the rights of the process, because users may not touch records.
	if who := access.From(ctx); who != nil {
		check := who.Checker(engine.Router(g).State())
		if err := check.Ops([]space.Op{op}); err != nil {
			return nil, space.Result{}, err
		}
	}
	named, state := op.Key, engine.Router(g).State()
	_, together := state.Home(op.Space)
	if generated {
		named = nil
		// All attempts must meet in one partition. A routing tag or the space sees to that; otherwise the key is
		// varied until it leads to the partition of the id.
		for home := id.home(); !together && op.Key[0] != '{' && space.PartitionOf(op.Key, g.Partitions()) != home; {
			op.Key[rand.N(len(op.Key))] = keyAlphabet[rand.N(len(keyAlphabet))]
		}
	}
	key := id.recordKey(state.PartitionOf(op.Space, op.Key), named)
	record := dedupRecord{Request: id.fingerprint, Key: op.Key}
	id.noteRecord(&op, key, &record)
	b, err := id.write(ctx, key, &record, space.ModeInsert, op)
	if errors.Is(err, grid.ErrExists) {
		return id.firstResult(ctx, key, &op)
	}
	if err != nil && !errors.Is(err, space.ErrAborted) {
		return nil, space.Result{}, err
	}
	res, err := b.Result(1)
	if err == nil && op.Flags&space.FlagReturn != 0 {
		e := &res.Entries[0]
		record.Body, record.Kind, record.Version = e.Value, uint8(e.Kind), uint64(max(res.Version, e.Version))
		id.complete(ctx, key, &record)
	}
	return op.Key, res, err
}

func (id *idempotent) firstResult(ctx context.Context, key []byte, op *space.Op) ([]byte, space.Result, error) {
	first, version, err := id.read(ctx, key)
	switch {
	case err != nil:
		return nil, space.Result{}, err
	case first.Code != "":
		return nil, space.Result{}, &grid.HandlerError{Code: first.Code, Message: first.Message}
	case op.Flags&space.FlagReturn == 0:
		// Versions number a partition's changes, and the write directly followed its record.
		return first.Key, space.Result{Version: version + 1}, nil
	case !first.Done || first.Dropped:
		return nil, space.Result{}, problem(codeApplied, "")
	}
	e := space.Entry{Key: first.Key, Value: first.Body, Kind: space.Kind(first.Kind), Version: grid.Version(first.Version)}
	return first.Key, space.Result{Version: e.Version, Entries: []space.Entry{e}}, nil
}

// runOnce inserts the record, calls serve, and adds the response to the record. If the record
// exists, it sends the first response instead.
func (id *idempotent) runOnce(ctx context.Context, w http.ResponseWriter, serve func(http.ResponseWriter) error) error {
	key, record := id.recordKey(id.home(), nil), dedupRecord{Request: id.fingerprint}
	brief, cancel := id.s.withTimeout(ctx, id.s.limits.RequestTimeout)
	defer cancel()
	if _, err := id.write(brief, key, &record, space.ModeInsert); errors.Is(err, grid.ErrExists) {
		return id.sendFirstResponse(brief, w, key)
	} else if err != nil {
		return err
	}
	held := &heldResponse{ResponseWriter: w}
	err := serve(held)
	if err == nil {
		record.Status, record.Body = held.status, held.body
		id.complete(ctx, key, &record)
		return writeBody(w, held.status, typeJSON, held.body)
	}
	if p := problemOf(err); !p.Indeterminate && p.Code != codeInternal.ID {
		// Nothing was changed, so a retry may run. If the record stays, the retry is told that the
		// outcome is unknown.
		ctx, cancel := id.s.withTimeout(context.WithoutCancel(ctx), id.s.limits.RequestTimeout)
		defer cancel()
		_, _ = id.do(ctx, space.Op{Code: space.OpTake, Space: id.answers, Key: key})
	}
	return err
}

func (id *idempotent) sendFirstResponse(ctx context.Context, w http.ResponseWriter, key []byte) error {
	switch first, _, err := id.read(ctx, key); {
	case err != nil:
		return err
	case !first.Done:
		return problem(codeIndeterminate, "the first request with this Idempotency-Key is still running, or its outcome is unknown")
	case first.Dropped:
		return problem(codeApplied, "")
	default:
		return writeBody(w, first.Status, typeJSON, first.Body)
	}
}

// heldResponse buffers a response, so that it is recorded before the client sees it.
type heldResponse struct {
	http.ResponseWriter
	status int
	body   []byte
}

// WriteHeader implements http.ResponseWriter.
func (h *heldResponse) WriteHeader(status int) { h.status = status }

func (h *heldResponse) Write(b []byte) (int, error) {
	h.body = append(h.body, b...)
	return len(b), nil
}

// Unwrap lets http.ResponseController set deadlines.
func (h *heldResponse) Unwrap() http.ResponseWriter { return h.ResponseWriter }

// complete adds the outcome to a record, even if the client has gone. A failure is not the request's:
// that has taken effect, and its record still prevents a second time.
func (id *idempotent) complete(ctx context.Context, key []byte, record *dedupRecord) {
	if record.Done = true; len(record.Body) > maxKeptBytes {
		record.Body, record.Dropped = nil, true
	}
	ctx, cancel := id.s.withTimeout(context.WithoutCancel(ctx), id.s.limits.RequestTimeout)
	defer cancel()
	_, _ = id.write(ctx, key, record, space.ModeUpsert)
}

// read returns a record and its version. It fails if the record is that of a different request.
func (id *idempotent) read(ctx context.Context, key []byte) (record dedupRecord, _ grid.Version, _ error) {
	b := id.s.grid.NewBatch()
	at := b.Get(id.answers, key)
	if err := id.s.grid.Run(access.With(ctx, nil), b); err != nil {
		return record, 0, err
	}
	e, err := b.Entry(at)
	if err == nil {
		err = grid.Unmarshal(e.Value, &record)
	}
	switch {
	case errors.Is(err, grid.ErrNotFound):
		err = problem(codeUnavailable, "the record of this Idempotency-Key has just been removed")
	case err == nil && !bytes.Equal(record.Request, id.fingerprint):
		err = problem(codeKeyReused, "")
	}
	return record, e.Version, err
}

// write writes a record, atomically with any further operations, and returns the record's error.
func (id *idempotent) write(ctx context.Context, key []byte, record *dedupRecord, mode space.Mode, with ...space.Op) (*grid.Batch, error) {
	value, err := grid.Marshal(record)
	if err != nil {
		return nil, err
	}
	op := space.Op{Code: space.OpWrite, Mode: mode, Space: id.answers, Key: key, Kind: space.KindFields, Value: value, Lease: rememberFor}
	if mode != space.ModeInsert && record.Nonce != nil { // a rejection may have replaced the record meanwhile
		if op.Template, err = grid.FieldsOf(map[string]any{"nonce": record.Nonce}); err != nil {
			return nil, err
		}
	}
	return id.do(ctx, slices.Insert(with, 0, op)...)
}

// do executes operations atomically with the rights of the process, and returns the error of the first.
func (id *idempotent) do(ctx context.Context, ops ...space.Op) (*grid.Batch, error) {
	b := id.s.grid.NewAtomicBatch()
	for _, op := range ops {
		b.Do(op)
	}
	if err := id.s.grid.Run(access.With(ctx, nil), b); err != nil {
		return nil, err
	}
	_, err := b.Result(0)
	return b, err
}

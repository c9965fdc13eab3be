package web

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structjson"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
)

const (
	// headerKind marks an answer that describes a structure, and is no value of an entry.
	headerKind = "Spacegrid-Kind"

	// A page has defaultElements unless the request names a limit, and at most maxElements.
	defaultElements = 100
	maxElements     = 1000
)

// readElements answers with a page of the elements of a structure, in its order.
func (s *Server) readElements(w http.ResponseWriter, r *http.Request) error {
	offset, limit, err := elementsQuery(r)
	if err != nil {
		return err
	}
	var root space.Op
	res, err := s.do(r, space.Op{Code: space.OpRead}, func(_ *space.Definition, op *space.Op) error { root = *op; return nil })
	if err != nil {
		return err
	}
	kind := res.Entries[0].Kind
	if !kind.IsStructure() {
		return &space.Error{Code: space.CodeWrongKind, Detail: "the entry is no list, set, sorted set, map or stream", Hint: "read it under entries"}
	}
	read := &structure.Read{Kind: structure.Kind(kind), Span: structure.Span{Start: offset, Stop: offset + limit - 1}}
	op := structop.Op(root.Key, read)
	op.Space = root.Space
	b := s.grid.NewBatch()
	at := b.Do(op)
	if err := s.grid.Run(r.Context(), b); err != nil {
		return err
	}
	if res, err = b.Result(at); err != nil {
		return err
	}
	page, err := structop.Result(read, &res)
	if err != nil {
		return err
	}
	body := fmt.Appendf(nil, `{"kind":%q,"length":%d,"elements":`, structjson.Name(kind), page.Len)
	if body = structjson.AppendElements(body, kind, page.Elements); offset+limit < int64(page.Len) {
		body = fmt.Appendf(body, `,"next":%d`, offset+limit)
	}
	return writeBody(w, http.StatusOK, typeJSON, append(body, "}\n"...))
}

func elementsQuery(r *http.Request) (offset, limit int64, err error) {
	query := r.URL.Query()
	offset, err = strconv.ParseInt(cmp.Or(query.Get("offset"), "0"), 10, 48)
	if err != nil || offset < 0 {
		return 0, 0, invalid("the offset is no number from 0 on", "pass the next of the previous page")
	}
	limit, err = strconv.ParseInt(cmp.Or(query.Get("limit"), strconv.Itoa(defaultElements)), 10, 32)
	if err != nil || limit < 1 || limit > maxElements {
		return 0, 0, invalid(fmt.Sprintf("the limit is 1 to %d", maxElements), "")
	}
	return offset, limit, nil
}

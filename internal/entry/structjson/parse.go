package structjson

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// ParseKind is the inverse of Name.
func ParseKind(name string) (space.Kind, error) {
	for kind := space.KindList; kind <= space.KindStream; kind++ {
		if Name(kind) == name {
			return kind, nil
		}
	}
	return 0, fmt.Errorf("%.32q is no kind of structure", name)
}

// ParseRoot reads what AppendRoot has written. It ignores other members of the object.
func ParseRoot(kind space.Kind, text []byte) (root structure.Root, err error) {
	v := struct {
		Length     int    `json:"length"`
		Records    int    `json:"records"`
		Added      int    `json:"added"`
		Last       string `json:"last_id"`
		MaxDeleted string `json:"max_deleted_id"`
	}{Length: -1}
	if err := json.Unmarshal(text, &v); err != nil {
		return root, err
	}
	if root.Len, root.Elements = v.Length, max(v.Length, v.Records); v.Length < 0 {
		return root, errors.New("the structure has no length")
	}
	if kind != space.KindStream {
		return root, nil
	}
	root.Added = v.Added
	if root.Last, err = parseStreamID(v.Last); err == nil {
		root.MaxDeleted, err = parseStreamID(v.MaxDeleted)
	}
	return root, err
}

// ParseElement reads what AppendElement has written. It does not check that a structure can hold the element.
func ParseElement(kind space.Kind, text []byte) (x structure.Element, err error) {
	var v struct {
		ID    json.RawMessage `json:"id"`
		Value json.RawMessage `json:"value"`
		Score json.RawMessage `json:"score"`
		Bytes *[]byte         `json:"bytes"`
	}
	if err := json.Unmarshal(text, &v); err != nil {
		return x, err
	}
	if x.ID, err = parseID(kind, v.ID); err != nil {
		return x, fmt.Errorf("id: %w", err)
	}
	switch {
	case v.Bytes != nil:
		x.Value = *v.Bytes
	case kind == space.KindList:
		x.Value, err = parseText(v.Value)
	case kind == space.KindSortedSet:
		x.Value, err = parseScore(v.Score)
	case kind != space.KindSet:
		x.Value, err = msgp.FromJSON(nil, v.Value)
	}
	return x, err
}

func parseID(kind space.Kind, text []byte) ([]byte, error) {
	id, err := parseText(text)
	switch {
	case err != nil || kind != space.KindList && kind != space.KindStream:
		return id, err
	case kind == space.KindStream && strings.Contains(string(id), "-"):
		entry, err := parseStreamID(string(id))
		return entry.Element(), err
	}
	return hex.AppendDecode(nil, id)
}

func parseText(text []byte) ([]byte, error) {
	var s string
	if len(text) > 0 && text[0] == '"' && utf8.Valid(text) {
		err := json.Unmarshal(text, &s)
		return []byte(s), err
	}
	var v struct {
		Bytes *[]byte `json:"$bytes"`
	}
	if json.Unmarshal(text, &v) != nil || v.Bytes == nil {
		return nil, errors.New(`it is neither a string nor {"$bytes":…}`)
	}
	return *v.Bytes, nil
}

func parseScore(text []byte) ([]byte, error) {
	score, err := strconv.ParseFloat(strings.Trim(string(text), `"`), 64)
	if err != nil || math.IsNaN(score) {
		return nil, fmt.Errorf("the score %.32s is no number", text)
	}
	return structure.Score(score), nil
}

func parseStreamID(text string) (structure.StreamID, error) {
	first, second, _ := strings.Cut(text, "-")
	ms, badMs := strconv.ParseUint(first, 10, 64)
	seq, badSeq := strconv.ParseUint(second, 10, 64)
	if cmp.Or(badMs, badSeq) != nil {
		return structure.StreamID{}, fmt.Errorf("%.48q is no ID of a stream's entry", text)
	}
	return structure.StreamID{Ms: ms, Seq: seq}, nil
}

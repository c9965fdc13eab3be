package table

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// isObject reports whether a cell is a JSON object, and whether it has anything in it.
func isObject(cell string) (object, filled bool) {
	text := trim(cell)
	if len(text) < 2 || text[0] != '{' || text[len(text)-1] != '}' || !json.Valid([]byte(text)) {
		return false, false
	}
	return true, trim(text[1:len(text)-1]) != ""
}

// parseJSON reads a cell as a JSON value: integers as int64, other numbers as float64.
func parseJSON(cell string) (any, error) {
	d := json.NewDecoder(strings.NewReader(cell))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		return nil, err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("text behind the JSON value")
	}
	return plainNumbers(v)
}

func plainNumbers(v any) (any, error) {
	var err error
	switch v := v.(type) {
	case json.Number:
		if strings.ContainsAny(string(v), ".eE") {
			return strconv.ParseFloat(string(v), 64)
		}
		return strconv.ParseInt(string(v), 10, 64)
	case []any:
		for i := range v {
			if v[i], err = plainNumbers(v[i]); err != nil {
				return nil, err
			}
		}
	case map[string]any:
		for name := range v {
			if v[name], err = plainNumbers(v[name]); err != nil {
				return nil, err
			}
		}
	}
	return v, nil
}

// ListIn returns the name of the field of a JSON object that holds a list of objects, if
// there is one such field: a file that is one object often has its entries there.
func ListIn(text []byte) string {
	var fields map[string]json.RawMessage
	if json.Unmarshal(text, &fields) != nil {
		return ""
	}
	list := ""
	for name, value := range fields {
		var members []map[string]json.RawMessage
		if value[0] != '[' || json.Unmarshal(value, &members) != nil || len(members) == 0 {
			continue
		}
		if list != "" {
			return ""
		}
		list = name
	}
	return list
}

// Malformed adds to the error of a text that is no JSON what it looks like.
func Malformed(text []byte, err error) error {
	for _, x := range []struct{ sign, advice string }{
		{"{'", "it looks like Python: json.dumps writes JSON"},
		{"NaN", "JSON has no NaN: null says that there is no value"},
		{"Infinity", "JSON has no infinity: null says that there is no value"},
	} {
		if bytes.Contains(text, []byte(x.sign)) {
			return fmt.Errorf("%w; %s", err, x.advice)
		}
	}
	return err
}

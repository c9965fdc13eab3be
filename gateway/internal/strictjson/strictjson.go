// Package strictjson decodes requests that people write, and tells them what is wrong with
// one in the words of JSON.
package strictjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
)

// Decode decodes exactly one JSON value into v, a pointer to a type that does not contain
// itself. It refuses fields that v does not have: a misspelt one would silently mean
// something else. It returns what is wrong, empty if nothing is, and perhaps a hint.
func Decode(b []byte, v any) (fault, hint string) {
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	err := d.Decode(v)
	if err == nil {
		if _, err := d.Token(); err != io.EOF {
			return "there is something after the JSON value", ""
		}
		return "", ""
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		if wrong.Field == "" {
			return fmt.Sprintf("the JSON has to be %s, not %s", kindOf(wrong.Type), wrong.Value), ""
		}
		name := wrong.Field[strings.LastIndexByte(wrong.Field, '.')+1:] // the path has names of Go types
		return fmt.Sprintf("the field %q takes %s, not %s", name, kindOf(wrong.Type), wrong.Value), ""
	}
	text := strings.TrimPrefix(err.Error(), "json: ")
	if strings.HasPrefix(text, "unknown field") { // it has no type to be told by
		return text, "the fields are " + fieldsOf(reflect.TypeOf(v))
	}
	return "malformed JSON: " + text, ""
}

// kindOf names the JSON that a type is decoded from.
func kindOf(t reflect.Type) string {
	switch t.Kind() {
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	case reflect.Slice, reflect.Array:
		return "an array"
	case reflect.Struct, reflect.Map:
		return "an object"
	}
	return "a number (" + t.Kind().String() + ")"
}

// fieldsOf lists the tagged fields of a struct, or of the elements of a slice, with those
// of nested objects in braces.
func fieldsOf(t reflect.Type) string {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return ""
	}
	var names []string
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "" || name == "-" {
			continue
		}
		if inner := fieldsOf(f.Type); inner != "" {
			name += " {" + inner + "}"
		}
		names = append(names, name)
	}
	return strings.Join(names, ", ")
}

package gocodec

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Exchange is the typed side of a call: it encodes a request, sends it, and decodes the response.
func Exchange[Response any](request any, send func(body []byte) ([]byte, error)) (response Response, err error) {
	body, err := Marshal(request)
	if err == nil {
		body, err = send(body)
	}
	if err != nil {
		return response, err
	}
	if err := Unmarshal(body, &response); err != nil {
		//nolint:errorlint // the reason is a refusal, and would say that nothing has happened
		return response, fmt.Errorf("grid: the call has taken effect, but its response does not fit %T: %v", response, err)
	}
	return response, nil
}

// RoutingKey returns the key that a request is routed by: its field with the tag option routing, or else
// key. request points to a struct, and key encodes the field.
func RoutingKey(request any, key func(any) ([]byte, error)) ([]byte, error) {
	v := reflect.ValueOf(request).Elem()
	i, err := routingField(v.Type(), key)
	if err != nil {
		return nil, err
	}
	return key(v.Field(i).Interface())
}

// routingFields caches the results of routingField by reflect.Type.
var routingFields sync.Map

// routingField returns the index of the field that requests of a type are routed by.
func routingField(t reflect.Type, key func(any) ([]byte, error)) (int, error) {
	if i, ok := routingFields.Load(t); ok {
		return i.(int), nil
	}
	for _, option := range []string{"routing", "key"} {
		for i := 0; t.Kind() == reflect.Struct && i < t.NumField(); i++ {
			f := t.Field(i)
			if !f.IsExported() || !slices.Contains(strings.Split(f.Tag.Get(TagName), ",")[1:], option) {
				continue
			}
			if _, err := key(reflect.Zero(f.Type).Interface()); err != nil {
				return 0, err
			}
			routingFields.Store(t, i)
			return i, nil
		}
	}
	return 0, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("%s has no field to be routed by", t), Hint: "use a struct, and tag one field with `grid:\"name,routing\"`"}
}

// RoutingName returns the stored name of the field that [RoutingKey] uses for requests of a type, or "" if there is none.
func RoutingName(t reflect.Type, key func(any) ([]byte, error)) string {
	i, err := routingField(t, key)
	if err != nil {
		return ""
	}
	for _, f := range For(t).listed {
		if len(f.index) == 1 && f.index[0] == i {
			return f.name
		}
	}
	return ""
}

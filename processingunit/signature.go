package processingunit

import (
	"errors"
	"fmt"
	"reflect"
	"sync"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
	"github.com/spacegrid/spacegrid/internal/service/catalog"
)

// keyFunc returns the key that an encoded request is routed by.
type keyFunc = func(request []byte) ([]byte, error)

// signature is what callers in other languages need to know of a handler.
type signature struct {
	name              string
	kind              catalog.Kind
	request, response reflect.Type
	key               keyFunc // nil unless it is a Method
	refusals          RefusalSet
}

func (s signature) refusing(refusals RefusalSet) signature {
	s.refusals = refusals
	return s
}

func signatureOf[Request, Response any](name string, kind catalog.Kind) signature {
	return signature{name: name, kind: kind, request: reflect.TypeFor[Request](), response: reflect.TypeFor[Response]()}
}

func methodSignature[Request, Response any](u *Unit, name string) signature {
	s := signatureOf[Request, Response](name, catalog.Method)
	s.key = func(body []byte) (key []byte, err error) {
		defer func() {
			if r := recover(); r != nil { // MarshalText of a key is the application's code
				err = fmt.Errorf("malformed request: its key cannot be encoded: %v", r)
			}
		}()
		var request Request
		if refusal, ok := errors.AsType[*grid.HandlerError](u.decode(body, &request)); ok {
			return nil, errors.New(refusal.Message)
		}
		return keyOf(&request)
	}
	return s
}

// decode fills the value that request points to, or returns a refusal.
func (u *Unit) decode(body []byte, request any) error {
	err := grid.Unmarshal(body, request)
	if err == nil && u.config.RefuseUnknownFields {
		err = gocodec.RefuseUnknown(body, request)
	}
	if err != nil {
		return Refuse("malformed request: %v", err)
	}
	return nil
}

// describe returns the fields Handlers and Keys of a dispatch.Spec. A process without handles runs only the services.
// The schemas are made when they are first asked for.
func (u *Unit) describe(handles bool) (handlers func() []catalog.Handler, keys map[string]keyFunc) {
	keys = map[string]keyFunc{}
	for _, s := range u.signatures {
		if s.key != nil {
			keys[s.name] = s.key
		}
	}
	return sync.OnceValue(func() (all []catalog.Handler) {
		for _, s := range u.signatures {
			if !handles && s.kind != catalog.Service {
				continue
			}
			h := catalog.Handler{Name: s.name, Kind: s.kind, Strict: u.config.RefuseUnknownFields, Response: gocodec.ResponseSchema(s.response)}
			if s.key != nil {
				h.KeyField = gocodec.RoutingName(s.request, grid.Key)
			}
			h.Refusals = portCodes(s.refusals)
			h.Request = gocodec.RequestSchema(s.request, h.KeyField)
			all = append(all, h)
		}
		return all
	}), keys
}

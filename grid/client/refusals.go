package client

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/service/errcode"
)

// RefusalSet declares how a method or a service refuses requests, for the OpenAPI documents. Make one with [Refusals].
// The zero value declares nothing, and the documents then allow any code.
type RefusalSet struct {
	// These hold codes between spaces, so that a Method stays comparable. An empty declaration is one space.
	ofFunction, ofLogin string
}

// Refusals is processingunit.Refusals, for a package that declares a [Method] or a [Service] without importing package grid.
// A refusal is a *[HandlerError] with a code.
func Refusals(errs ...error) RefusalSet {
	return RefusalSet{ofFunction: " " + codesOf(errs, true)}
}

// WithLogin adds the refusals of the logins of the function's routes, which are answered with 401. It panics unless each is a refusal.
func (s RefusalSet) WithLogin(errs ...error) RefusalSet {
	s.ofLogin += " " + codesOf(errs, false)
	return s
}

// Codes returns the distinct codes of the function and of its logins. Each list is nil if nothing was declared for it.
// The codes of the grid's own errors begin with "grid.".
func (s RefusalSet) Codes() (function, login []string) {
	return splitCodes(s.ofFunction), splitCodes(s.ofLogin)
}

func codesOf(errs []error, allowOutcomes bool) string {
	var codes strings.Builder
	for _, err := range errs {
		refusal, refused := errors.AsType[*HandlerError](err)
		switch outcome := errcode.OfDeclared(err); {
		case refused && errcode.IsValid(refusal.Code):
			codes.WriteString(refusal.Code + " ")
		case outcome != "" && allowOutcomes:
			codes.WriteString(outcome + " ")
		default:
			panic(fmt.Sprintf("client: %q cannot be declared as a refusal: make it with processingunit.Refusal", fmt.Sprint(err)))
		}
	}
	return codes.String()
}

func splitCodes(text string) []string {
	if text == "" {
		return nil
	}
	codes := []string{}
	for code := range strings.FieldsSeq(text) {
		if !slices.Contains(codes, code) {
			codes = append(codes, code)
		}
	}
	return codes
}

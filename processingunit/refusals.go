package processingunit

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/service/errcode"
	"github.com/spacegrid/spacegrid/processingunit/internal/jsonroute"
)

// RefusalSet declares how a method or a service refuses requests, for the OpenAPI documents. Make one with [Refusals].
// The zero value declares nothing, and the documents then allow any code.
type RefusalSet struct {
	// These hold codes between spaces, so that a Method stays comparable. An empty declaration is one space.
	ofFunction, ofLogin string
}

// Refusals declares the errors that a function returns on purpose:
//
//	var sell = processingunit.Method[Sale, Order]{Unit: "shop", Name: "sell", Refusals: processingunit.Refusals(errSoldOut, grid.ErrDuplicate)}
//
// Each is a [Refusal], or one of grid.ErrNotFound, ErrExists, ErrUnmet, ErrRange, ErrClaimed, ErrDuplicate, ErrForeignKey and ErrCheck.
// Refusals panics for any other. A refusal that is left out still reaches the caller, but a generated client may fail to decode it, so
// the route logs a warning.
func Refusals(errs ...error) RefusalSet {
	return RefusalSet{ofFunction: " " + codesOf(errs, true)}
}

// WithLogin adds the refusals of the logins of the function's routes, which are answered with 401. It panics unless each is a [Refusal].
func (s RefusalSet) WithLogin(errs ...error) RefusalSet {
	s.ofLogin += " " + codesOf(errs, false)
	return s
}

func codesOf(errs []error, allowOutcomes bool) string {
	var codes strings.Builder
	for _, err := range errs {
		refusal, refused := errors.AsType[*grid.HandlerError](err)
		switch outcome := jsonroute.OutcomeCode(err); {
		case refused && refusalCode.MatchString(refusal.Code):
			codes.WriteString(refusal.Code + " ")
		case outcome != "" && allowOutcomes:
			codes.WriteString(errcode.Prefix + outcome + " ")
		default:
			panic(fmt.Sprintf("processingunit: %q cannot be declared as a refusal: make it with Refusal", fmt.Sprint(err)))
		}
	}
	return codes.String()
}

// splitCodes returns the distinct codes in a field of a RefusalSet. It is nil only if nothing was declared.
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

// portCodes returns the codes that the HTTP port gives as a refusal. It answers a violated constraint with a problem of its own.
func (s RefusalSet) portCodes() []string {
	return slices.DeleteFunc(splitCodes(s.ofFunction), func(code string) bool { return strings.HasPrefix(code, errcode.Prefix) && !errcode.NeedsLevel(code) })
}

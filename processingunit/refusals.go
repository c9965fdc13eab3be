package processingunit

import (
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/client"
	"github.com/spacegrid/spacegrid/internal/service/errcode"
)

// RefusalSet declares how a method or a service refuses requests, for the OpenAPI documents. Make one with [Refusals], and add
// those of its routes' logins with WithLogin. The zero value declares nothing, and the documents then allow any code.
type RefusalSet = client.RefusalSet

// Refusals declares the errors that a function returns on purpose:
//
//	var sell = processingunit.Method[Sale, Order]{Unit: "shop", Name: "sell", Refusals: processingunit.Refusals(errSoldOut, grid.ErrDuplicate)}
//
// Each is a [Refusal], or one of grid.ErrNotFound, ErrExists, ErrUnmet, ErrRange, ErrClaimed, ErrDuplicate, ErrForeignKey and ErrCheck.
// Refusals panics for any other. A refusal that is left out still reaches the caller, but a generated client may fail to decode it, so
// the route logs a warning.
func Refusals(errs ...error) RefusalSet { return client.Refusals(errs...) }

// portCodes returns the codes that the HTTP port gives as a refusal. It answers a violated constraint with a problem of its own.
func portCodes(s RefusalSet) []string {
	codes, _ := s.Codes()
	return slices.DeleteFunc(codes, func(code string) bool { return strings.HasPrefix(code, errcode.Prefix) && !errcode.NeedsLevel(code) })
}

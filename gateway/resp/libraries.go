package resp

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/gateway/internal/functions"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
)

// privateAPI gives import and export the libraries of functions. Applications use the command FUNCTION: see package friend.
type privateAPI struct{}

type friendAccess = friend.Access[privateAPI]

var _ friendAccess = Server{}.friendAccess

// CheckLibrary fails with grid.ErrInvalid if FUNCTION LOAD would refuse a source in any grid.
func (privateAPI) CheckLibrary(source []byte) error {
	_, err := new(scriptCache).compileLibrary(source)
	return asInvalid(err)
}

// LoadLibrary is FUNCTION LOAD REPLACE for a program that has a handle of the grid. It fails with grid.ErrInvalid, and
// changes nothing, if the source is refused, another library has one of its functions, or the libraries are at their limit.
func (privateAPI) LoadLibrary(ctx context.Context, g *grid.Grid, source []byte) error {
	s, err := new(scriptCache).compileLibrary(source)
	if err == nil {
		err = makeFunctionSpace(ctx, g)
	}
	if err == nil {
		err = g.Transact(ctx, func(tx *grid.Tx) error { return libraryTx{tx, engine.Router(g).State().Level}.load(s, true) })
	}
	return asInvalid(err)
}

// Libraries returns the sources of all libraries of functions at one moment, in order of name.
func (privateAPI) Libraries(ctx context.Context, g *grid.Grid) (sources [][]byte, err error) {
	if _, err := g.Describe(ctx, access.FunctionSpace); err != nil {
		return nil, unlessAbsent(err)
	}
	err = g.Transact(ctx, func(tx *grid.Tx) error {
		listed, err := listLibraries(libraryTx{tx: tx}, true, func(string) bool { return true })
		sources = sourcesOf(listed)
		return err
	})
	return sources, err
}

// asInvalid turns the refusal of a library into an error of the grid.
func asInvalid(err error) error {
	if invalid, ok := errors.AsType[*invalidScriptError](err); ok {
		return &space.Error{Code: space.CodeInvalid, Detail: invalid.reason}
	}
	if refused, ok := errors.AsType[*functions.RefusedError](err); ok {
		return &space.Error{Code: space.CodeInvalid, Detail: refused.Reason}
	}
	return err
}

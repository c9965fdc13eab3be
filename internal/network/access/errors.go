package access

import (
	"errors"

	"github.com/spacegrid/spacegrid/grid/space"
)

// The two kinds of refusals. Neither has had an effect.
var (
	ErrLogin  = errors.New("grid: not logged in")
	ErrDenied = errors.New("grid: permission denied")
)

// ErrSecuredGrid means that a member without certificates was started on the data of a secured
// grid.
var ErrSecuredGrid = errors.New("the data belongs to a secured grid, but this member has no certificates (start it with a join token or with --certs; after a restore, start the first one with --secure)")

// Error is a refusal with its reason.
type Error struct {
	Kind   error // ErrLogin or ErrDenied
	Reason string
}

func (e *Error) Error() string { return e.Reason }
func (e *Error) Unwrap() error { return e.Kind }

// Refused reports whether an error is one of the two refusals.
func Refused(err error) bool { return errors.Is(err, ErrLogin) || errors.Is(err, ErrDenied) }

var (
	errNoLogin = &Error{ErrLogin, "the grid is secured: log in with a user and password, or with a token"}
	errEnded   = &Error{ErrLogin, "the login has ended: the user was disabled or removed, or its password or token is no longer valid"}
	// errWrong is the same for every cause, so that it does not reveal which users exist.
	errWrong    = &Error{ErrLogin, "wrong user, password or token, or too many wrong ones just now (spacegrid user passwd sets a new password)"}
	errNoRow    = &Error{ErrDenied, "no user may do this: it is for members, or this member does not know the request"}
	errNoMember = &Error{ErrLogin, "this process is not a member and has no users: send the request to a member"}
)

func invalid(detail, hint string) error {
	return &space.Error{Code: space.CodeInvalid, Detail: detail, Hint: hint}
}

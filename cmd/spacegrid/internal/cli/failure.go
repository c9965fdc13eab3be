package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/gateway/form"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Exit statuses. They are part of the interface: scripts branch on them.
const (
	ExitOK            = 0
	ExitError         = 1
	ExitUsage         = 2
	ExitNotFound      = 3
	ExitDenied        = 4
	ExitConflict      = 5
	ExitUnavailable   = 6
	ExitIndeterminate = 7
	ExitTimeout       = 124
)

// usageError is a mistake in the command line.
type usageError struct{ err error }

func (e *usageError) Error() string { return e.err.Error() }

func (e *usageError) Unwrap() error { return e.err }

// Usagef returns a mistake in the command line: the program ends with ExitUsage.
func Usagef(format string, args ...any) error { return &usageError{fmt.Errorf(format, args...)} }

// QuietError ends the program with a status of its own after everything that is
// to be said has been said.
type QuietError struct{ code int }

func (e *QuietError) Error() string { return fmt.Sprintf("exit status %d", e.code) }

// Exit returns a QuietError with a status.
func Exit(status int) error { return &QuietError{status} }

// ExitCode returns the status with which the program ends after err.
func ExitCode(err error) int {
	var usage *usageError
	var quiet *QuietError
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &quiet):
		return quiet.code
	case errors.As(err, &usage), misused(err):
		return ExitUsage
	case errors.Is(err, grid.ErrIndeterminate):
		return ExitIndeterminate
	case access.Refused(err), rejected(err):
		return ExitDenied
	case errors.Is(err, grid.ErrNotFound), errors.Is(err, grid.ErrNoSpace), errors.Is(err, grid.ErrNoSink):
		return ExitNotFound
	case errors.Is(err, grid.ErrConflict), errors.Is(err, grid.ErrExists), errors.Is(err, cluster.ErrSpaceConflict), errors.Is(err, grid.ErrSinkConflict),
		errors.Is(err, grid.ErrUnmet), errors.Is(err, grid.ErrRange), errors.Is(err, grid.ErrFenced), errors.Is(err, grid.ErrClaimed),
		errors.Is(err, grid.ErrReadOnly), errors.Is(err, grid.ErrDuplicate), errors.Is(err, grid.ErrForeignKey), errors.Is(err, grid.ErrCheck):
		return ExitConflict
	case errors.Is(err, grid.ErrInvalid), errors.Is(err, grid.ErrTooLarge), errors.Is(err, grid.ErrWrongKind):
		return ExitUsage
	case errors.Is(err, grid.ErrUnavailable), errors.Is(err, grid.ErrHeldBack), errors.Is(err, space.ErrLocked), errors.Is(err, space.ErrFull),
		errors.Is(err, space.CodeTrimmed.Err()), errors.Is(err, space.CodeUnprepared.Err()), errors.Is(err, grid.ErrLoading):
		return ExitUnavailable
	case errors.Is(err, space.ErrCancelled):
		return ExitTimeout
	case errors.Is(err, context.DeadlineExceeded):
		return ExitTimeout
	}
	return ExitError
}

// misused reports whether cobra has found fault with a command line. It has no type for
// such errors, but for those of single flags.
func misused(err error) bool {
	return slices.ContainsFunc([]string{"unknown command", "accepts ", "requires at least", "required flag"}, func(begin string) bool {
		return strings.HasPrefix(err.Error(), begin)
	})
}

// Report writes the error of a command the way people can act on it.
func (a *App) Report(c *cobra.Command, err error) {
	if _, quiet := errors.AsType[*QuietError](err); quiet {
		return
	}
	var refused *space.Error
	message, hint, mark := err.Error(), "", ""
	var condition *form.ConditionError
	switch {
	case errors.As(err, &condition):
		message, hint, mark = condition.Error(), condition.Hint, condition.Mark()
	case errors.As(err, &refused) && refused.Detail != "":
		message, hint = refused.Detail, refused.Hint
	case errors.As(err, &refused) && refused.Hint != "":
		hint = refused.Hint
		message = strings.TrimPrefix(strings.Replace(message, refused.Error(), refused.Code.String(), 1), "space: ")
	}
	switch {
	case hint != "":
	case ExitCode(err) == ExitUsage:
		hint = helpFor(c) + " shows how it is used"
	case rejected(err):
		hint = "a secured grid needs --ca with --token-file, or with --user and --password-file; on a member's machine, use --admin DIR"
	case errors.As(err, new(*wire.WrongPortError)):
		hint = "name it with --addr or " + AddrVariable
	case errors.As(err, new(*dialError)) && errors.Is(err, grid.ErrUnavailable), errors.As(err, new(*refusedError)):
		hint = "is a member running at this address? start one with: spacegrid dev"
		if c != nil && c.HasParent() && c.Parent().Name() == "site" {
			hint = "a standby opens only its HTTP port; spacegrid site status --from URL shows the primary, whose members --addr must name"
		}
	case errors.Is(err, grid.ErrUnavailable):
		hint = "spacegrid doctor shows what is wrong, and what to do"
	}
	// Errors that are several have one on each line.
	a.Notef("error: %s", Printable(strings.ReplaceAll(withoutRepeats(message), "\n", "; ")))
	for line := range strings.Lines(mark) {
		a.Notef("  %s", Printable(strings.TrimSuffix(line, "\n")))
	}
	if hint != "" {
		a.Notef("  %s", Printable(hint))
	}
}

// withoutRepeats keeps only the first of the clauses that every failed attempt adds to a message.
func withoutRepeats(message string) string {
	for _, err := range []error{grid.ErrUnavailable, wire.ErrUnreachable} {
		clause := err.Error() + ": "
		if before, after, found := strings.Cut(message, clause); found {
			message = before + clause + strings.ReplaceAll(after, clause, "")
		}
	}
	return message
}

// Printable keeps control characters of foreign data, except tabs, off the terminal. The lines of an error that
// lists several causes are joined.
func Printable(s string) string {
	return strings.Map(func(r rune) rune {
		if r != '\t' && isControl(r) {
			return '\ufffd'
		}
		return r
	}, strings.ReplaceAll(s, "\n\t", " "))
}

package hosting

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
)

// maxErrorChars limits the text of a last error, which is part of every report of the load.
const maxErrorChars = 300

// outcomeErrors are the errors that a caller can test for in a refusal. Functions return them on purpose.
var outcomeErrors = []error{space.ErrNotFound, space.ErrExists, space.ErrUnmet, space.ErrRange, space.ErrClaimed}

// Fail counts a run whose error is neither a refusal nor transient, and makes that the last error. It logs the
// error unless it is one of outcomeErrors.
func (t *Task) Fail(err error) {
	if !slices.ContainsFunc(outcomeErrors, func(other error) bool { return errors.Is(err, other) }) {
		t.Report(Failed, "a function has returned an error that is no refusal", "error", err)
		return
	}
	t.Count(Failed)
	t.keepError(err.Error())
}

// FailTransiently is Fail for a transient error of the grid. Its lines have their own rate limit, so that they
// cannot hide those of other errors.
func (t *Task) FailTransiently(err error) {
	t.Count(Failed)
	t.Log(Transient, "a function has met a transient error, and its caller is told to retry", "error", err)
}

func (t *Task) keepError(text string) { t.keepErrorOf("", text) }

// keepErrorOf sets the last error. request is the id of its request, or "".
func (t *Task) keepErrorOf(request, text string) {
	t.lastError.Store(&dispatch.Failure{Error: fmt.Sprintf("%.*s", maxErrorChars, text), Request: request, At: time.Now().UTC()})
}

// failureText returns the cause that a line of the log has among its attributes, or else its message.
func failureText(message string, args []any) string {
	for i := 0; i+1 < len(args); i += 2 {
		switch args[i] {
		case "error":
			return fmt.Sprint(args[i+1])
		case "panic", "status":
			return fmt.Sprintf("%s: %v", message, args[i+1])
		}
	}
	return message
}

package resp

import (
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/spacegrid/spacegrid/gateway/form"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// Error replies that clients match on.
const (
	textWrongType     = "WRONGTYPE Operation against a key holding the wrong kind of value"
	textNotInteger    = "ERR value is not an integer or out of range"
	textNotFloat      = "ERR value is not a valid float"
	textOverflow      = "ERR increment or decrement would overflow"
	textNotFinite     = "ERR increment would produce NaN or Infinity"
	textSyntax        = "ERR syntax error"
	textCrossSlot     = "CROSSSLOT Keys in request don't hash to the same slot"
	textTooLarge      = "ERR string exceeds maximum allowed size (proto-max-bulk-len)"
	textIndeterminate = "INDETERMINATE The outcome is unknown: the command may have taken effect. Read to find out."
	textUnavailable   = "CLUSTERDOWN The cluster is down: no leader accepted the command in time. It had no effect."
	textTryAgain      = "TRYAGAIN Others kept changing the same keys. The command had no effect."
)

// errorText returns the reply for a grid error. A command that may have taken effect is never
// reported as failed.
func errorText(err error) string {
	var refused *space.Error
	var condition *form.ConditionError
	var sealed *seal.Error
	switch {
	case errors.Is(err, grid.ErrIndeterminate):
		return textIndeterminate
	case errors.Is(err, admission.ErrQuota):
		return textOverQuota
	case errors.Is(err, admission.ErrRefused):
		return textOverloaded
	case errors.Is(err, grid.ErrLogin):
		return "NOAUTH " + err.Error()
	case errors.Is(err, grid.ErrDenied):
		return "NOPERM " + err.Error()
	case unreachableCause(err) != "":
		return "UNAVAILABLE The command had no effect: " + unreachableCause(err)
	case errors.As(err, &refused) && refused.Code == space.CodeUnreachable:
		return "UNAVAILABLE The row is not in memory, and its database does not answer. The command had no effect."
	case errors.Is(err, snapshot.ErrLost):
		return "TRYAGAIN The snapshot that the command was reading was lost. The command had no effect."
	case errors.As(err, &sealed):
		return "CLUSTERDOWN The " + sealed.Why + ". The command had no effect."
	case errors.Is(err, grid.ErrUnavailable):
		return textUnavailable
	case errors.Is(err, grid.ErrCrossPartition):
		return textCrossSlot
	case errors.As(err, &condition):
		if condition.Hint != "" {
			return "ERR " + condition.Error() + " (" + condition.Hint + ")"
		}
		return "ERR " + condition.Error()
	case errors.As(err, &refused):
		return refusalText(refused)
	}
	return "ERR " + err.Error()
}

// unreachableCause returns why a database could not serve a command, or "" if err does not say that. The error of a checked
// write arrives from the leader as text.
func unreachableCause(err error) string {
	var text string
	if refused, ok := errors.AsType[*space.Error](err); ok {
		text = refused.Error()
	} else if sent, ok := errors.AsType[*dispatch.TransientError](err); ok {
		text = sent.Message
	}
	if cause, ok := strings.CutPrefix(text, (&space.Error{Code: space.CodeUnreachable}).Error()+": "); ok {
		return cause
	}
	return ""
}

// refusalTexts are the replies for the result codes that clients branch on.
var refusalTexts = map[space.Code]string{
	space.CodeUnmet:      "UNMET The condition on the entry does not hold. Nothing was changed.",
	space.CodeRange:      "OUTOFRANGE A number would leave its bounds, or an array has no such position. Nothing was changed.",
	space.CodeFenced:     "FENCED The claim of this token has ended. Another worker may have the entry: abandon the work.",
	space.CodeClaimed:    "CLAIMED A claim hides the entry. Wait for its holder, or for the claim to end.",
	space.CodeCancelled:  "CANCELLED The wait was ended.",
	space.CodeLocked:     "TRYAGAIN A transaction that is being decided holds the entry. The command had no effect.",
	space.CodeTrimmed:    "TRYAGAIN What happened since the read is not known any more. The command had no effect.",
	space.CodeFull:       "TRYAGAIN A table of waiting commands, claims or transactions is full. The command had no effect.",
	space.CodeArchived:   "ARCHIVED Entries of a space with a memory limit are taken, claimed, changed and cleared by their keys; after the limit was lifted, try again once they are back in memory.",
	space.CodeLoading:    "LOADING A reader is still loading the space. The command had no effect.",
	space.CodeUnprepared: "TRYAGAIN Nothing is prepared for the transaction. The command had no effect.",
}

// failOfDecimals is fail for a command that may have computed with decimal fields. Its reply then names the key and
// the field, which the fixed texts for these codes do not.
func (cs *connState) failOfDecimals(err error, decimals bool) {
	switch e, ok := errors.AsType[*space.Error](err); {
	case ok && decimals && e.Detail != "" && e.Code == space.CodeRange:
		cs.error("OUTOFRANGE " + e.Detail + ". Nothing was changed.")
	case ok && decimals && e.Detail != "" && e.Code == space.CodeWrongKind:
		cs.error("WRONGTYPE " + e.Detail + ". Nothing was changed.")
	default:
		cs.fail(err)
	}
}

func refusalText(e *space.Error) string {
	if broken, ok := errors.AsType[*space.ConstraintError](e); ok {
		return "CONSTRAINT " + broken.Name + " " + e.Detail + ". Nothing was changed."
	}
	switch e.Code {
	case space.CodeWrongKind:
		return textWrongType
	case space.CodeTooLarge:
		if e.Detail == "" {
			return textTooLarge
		}
	case space.CodeFull:
		if e.Detail != "" { // the memory limit, not a full table
			return "OOM " + e.Detail + " (" + e.Hint + ")"
		}
	case space.CodeReadOnly: // not READONLY, which makes clients look for another primary
		return "ERR " + strings.TrimPrefix(e.Error(), "space: ")
	case space.CodeBusy:
		return "TRYAGAIN Too many commands of this member are not settled yet. The command had no effect."
	case space.CodeConflict:
		return "CONFLICT The entry has another version."
	case space.CodeScanRefused:
		return "SCANREFUSED No index serves the template: declare one on its fields, or say ALLOWSCAN."
	case space.CodeNoSpace:
		if e.Detail == "" {
			return "NOSPACE No such space."
		}
		return "NOSPACE " + e.Detail
	}
	if text, ok := refusalTexts[e.Code]; ok {
		return text
	}
	text := e.Code.String()
	if e.Detail != "" {
		text = e.Detail
	}
	if e.Hint != "" {
		text += " (" + e.Hint + ")"
	}
	return "ERR " + text
}

// fail writes the error reply for a grid error.
func (cs *connState) fail(err error) {
	if cs.overlay != nil {
		cs.declined.note(err)
	}
	cs.error(errorText(err))
}

// error writes an error reply and counts it. On an overlay, counting is deferred until the commit.
func (cs *connState) error(text string) {
	if text == textSyntax {
		text += usage(cs.standalone)
	}
	if cs.overlay != nil {
		cs.overlay.errorReplies = append(cs.overlay.errorReplies, text)
	} else {
		cs.countError(cs.counts.current, text)
	}
	cs.out.Error(text)
}

// errorKinds limits the distinct error prefixes that are counted. There are a few dozen.
const errorKinds = 64

// errorCounts counts error replies by their first word, for INFO.
type errorCounts struct {
	mu sync.Mutex
	by map[string]int64
}

func (e *errorCounts) count(text string) {
	word, _, _ := strings.Cut(text, " ")
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.by == nil {
		e.by = map[string]int64{}
	}
	if _, known := e.by[word]; known || len(e.by) < errorKinds {
		e.by[word]++
	}
}

// errorCount is the number of error replies with one prefix.
type errorCount struct {
	word  string
	times int64
}

// list returns the counts, sorted by prefix.
func (e *errorCounts) list() []errorCount {
	e.mu.Lock()
	defer e.mu.Unlock()
	counts := make([]errorCount, 0, len(e.by))
	for word, times := range e.by {
		counts = append(counts, errorCount{word, times})
	}
	slices.SortFunc(counts, func(a, b errorCount) int { return strings.Compare(a.word, b.word) })
	return counts
}

func (e *errorCounts) reset() {
	e.mu.Lock()
	defer e.mu.Unlock()
	clear(e.by)
}

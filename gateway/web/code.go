package web

import "net/http"

// Code is an error code of the HTTP gateway. Codes are never reused.
type Code struct {
	ID     string // stays the same over releases: E2004
	Name   string // for programs that read better than numbers: SPACE_NOT_FOUND
	Status int    // of an HTTP response
	// Retryable says that the same request may succeed later, unchanged.
	Retryable bool
	// Means says what has happened, Hint what to do next.
	Means string
	Hint  string
}

// The codes, by subject: requests, entries and spaces, subscriptions, the
// cluster, units.
var (
	codeInvalid       = Code{"E1001", "INVALID", http.StatusBadRequest, false, "The request itself is wrong.", "Correct it; repeating it does not help."}
	codeTooLarge      = Code{"E1002", "TOO_LARGE", http.StatusRequestEntityTooLarge, false, "A key, value, body or batch is over its limit.", "Split it."}
	codeNoRoute       = Code{"E1003", "NO_ROUTE", http.StatusNotFound, false, "There is nothing under this path.", "GET /openapi.json lists what there is."}
	codeMethod        = Code{"E1004", "METHOD_NOT_ALLOWED", http.StatusMethodNotAllowed, false, "The path does not have this method.", "The Allow header lists those it has."}
	codeForeignHost   = Code{"E1005", "FOREIGN_HOST", http.StatusForbidden, false, "The request reached this member under a name that is not its own.", "Use 127.0.0.1 or localhost, or allow the name in the configuration."}
	codeForeignPage   = Code{"E1006", "FOREIGN_ORIGIN", http.StatusForbidden, false, "A page of another origin sent the request.", "Allow the origin if it is trusted: --allow-origin."}
	codeMediaType     = Code{"E1007", "MEDIA_TYPE", http.StatusUnsupportedMediaType, false, "The body is of a type that is not understood here.", "Send application/json, application/jsonl or application/octet-stream."}
	codeUpgrade       = Code{"E1008", "WRONG_PROTOCOL", http.StatusUpgradeRequired, false, "The path speaks WebSocket with the subprotocol grid.v1.", "Connect with a WebSocket client that offers grid.v1."}
	codeTooMany       = Code{"E1009", "TOO_MANY_CONNECTIONS", http.StatusServiceUnavailable, true, "This member has as many connections as it takes.", "Use another member, or come back later."}
	codeLogin         = Code{"E1010", "UNAUTHENTICATED", http.StatusUnauthorized, false, "The grid is secured, and the request has no valid login.", "Send Authorization: Bearer with a token, or Basic with user and password."}
	codeDenied        = Code{"E1011", "FORBIDDEN", http.StatusForbidden, false, "No rule of the user allows the request. It had no effect.", "GET /v1/whoami shows the rules."}
	codeNotFound      = Code{"E2001", "NOT_FOUND", http.StatusNotFound, false, "There is no such entry, or none that matches.", ""}
	codeExists        = Code{"E2002", "EXISTS", http.StatusConflict, false, "The key is present already.", "Write without the condition to replace it."}
	codeConflict      = Code{"E2003", "CONFLICT", http.StatusPreconditionFailed, false, "The entry has another version than asked for.", "Read it again before you retry."}
	codeNoSpace       = Code{"E2004", "SPACE_NOT_FOUND", http.StatusNotFound, false, "The space does not exist.", "Create it with POST /v1/spaces, or see GET /v1/spaces."}
	codeWrongKind     = Code{"E2005", "WRONG_KIND", http.StatusUnprocessableEntity, false, "The value is not of the kind that the operation needs.", "See the space's definition for its shape."}
	codeScanRefused   = Code{"E2006", "SCAN_REFUSED", http.StatusUnprocessableEntity, false, "No index serves the template and too many entries would have to be examined.", "Declare an index on the template's fields, or set allow_scan."}
	codeRange         = Code{"E2007", "OUT_OF_RANGE", http.StatusUnprocessableEntity, false, "A number would leave its range, or an array has no such element.", ""}
	codeOtherSpace    = Code{"E2008", "SPACE_CONFLICT", http.StatusConflict, false, "A space of this name has another definition.", "Choose another name, or use the space as it is."}
	codeUnmet         = Code{"E2009", "UNMET", http.StatusPreconditionFailed, false, "The condition on the entry does not hold.", "Nothing was changed. Read the entry to see why."}
	codeFenced        = Code{"E2010", "FENCED", http.StatusConflict, false, "The claim of this token has ended.", "Another worker may have the entry: abandon the work."}
	codeClaimed       = Code{"E2011", "CLAIMED", http.StatusLocked, true, "A claim hides the entry.", "Wait for its holder to acknowledge it, or for the claim to end."}
	codeCancelled     = Code{"E2012", "CANCELLED", http.StatusConflict, false, "The client ended the wait.", ""}
	codeLocked        = Code{"E2013", "LOCKED", http.StatusLocked, true, "A transaction that is being decided holds the entry.", "Repeat it after a pause."}
	codeTrimmed       = Code{"E2014", "TRIMMED", http.StatusConflict, true, "What happened since the read is not known any more.", "Run the transaction again."}
	codeFull          = Code{"E2015", "FULL", http.StatusTooManyRequests, true, "There is no room: in memory, on disk, or in a table of waiting commands, claims or transactions.", "Slow down: fewer may wait or hold claims at once."}
	codeUnprepared    = Code{"E2016", "UNPREPARED", http.StatusConflict, true, "Nothing is prepared for the transaction.", "Run the transaction again."}
	codeArchived      = Code{"E2017", "ARCHIVED", http.StatusUnprocessableEntity, false, "Entries of a space with a memory limit cannot be handed out, changed or cleared by a filter.", "Name their keys, or lift the limit and try again once they are back in memory."}
	codeCluster       = Code{"E2018", "CLUSTER_CONFLICT", http.StatusConflict, false, "The cluster does not make this change as things are.", "GET /v1/scale shows how it stands."}
	codeLoading       = Code{"E2030", "LOADING", http.StatusServiceUnavailable, true, "A reader is still loading the space. The request had no effect.", "Repeat it after a pause."}
	codeReadOnly      = Code{"E2031", "READ_ONLY", http.StatusConflict, false, "A reader fills the space from a table that the database owns.", "Write to the database instead."}
	codeConstraint    = Code{"E2032", "CONSTRAINT", http.StatusConflict, false, "The write would break a constraint. Nothing was written.", "The member constraint names it."}
	codeKeyReused     = Code{"E2070", "ID_REUSED", http.StatusUnprocessableEntity, false, "A different request had this Idempotency-Key. This one had no effect.", "Give each request its own key."}
	codeApplied       = Code{"E2071", "ALREADY_APPLIED", http.StatusConflict, false, "The first request with this Idempotency-Key has taken effect, but its response is not available.", "Do not send it under another key. Read the entries if you need them."}
	codeSubsLimit     = Code{"E3001", "TOO_MANY_SUBSCRIPTIONS", http.StatusTooManyRequests, false, "The connection has as many subscriptions as it may.", "End one, or open another connection."}
	codeNoSub         = Code{"E3002", "NO_SUBSCRIPTION", http.StatusNotFound, false, "The connection has no subscription of this id.", "It may have ended meanwhile."}
	codeUnavailable   = Code{"E4001", "UNAVAILABLE", http.StatusServiceUnavailable, true, "No leader accepted the request in time. It had no effect.", "Repeat it after a pause."}
	codeIndeterminate = Code{"E4002", "INDETERMINATE", http.StatusGatewayTimeout, false, "The request may or may not have taken effect.", "Read to find out before repeating it."}
	codeDraining      = Code{"E4003", "DRAINING", http.StatusServiceUnavailable, true, "This member is about to stop.", "Use another member."}
	codeInternal      = Code{"E4004", "INTERNAL", http.StatusInternalServerError, false, "The member has failed in a way that it has no name for.", "Its log says more."}
	codePending       = Code{"E4005", "PENDING", http.StatusGatewayTimeout, false, "The write is pending: this member has it, but it was not committed in time.", "Do not repeat it. It is committed when the member reaches a quorum again."}
	codeOverloaded    = Code{"E4006", "OVERLOADED", http.StatusServiceUnavailable, true, "The member gets more requests than it can answer in time. This one had no effect.", "Repeat it after the time in Retry-After."}
	codeOverQuota     = Code{"E4007", "OVER_QUOTA", http.StatusTooManyRequests, true, "The client sends more than its quota allows. The request had no effect.", "Slow down, and repeat it after the time in Retry-After."}
	codeProfiling     = Code{"E4020", "PROFILING", http.StatusConflict, true, "Another profile is being sampled in this process. None was taken.", "Try again when it has ended."}
	codeNoHandler     = Code{"E5001", "UNKNOWN_HANDLER", http.StatusNotFound, false, "No unit has such a handler.", "GET /openapi.json lists the handlers. A method must be deployed on every member."}
	codeRefused       = Code{"E5002", "REFUSED", http.StatusUnprocessableEntity, false, "The handler refused the request. A method then has no effect; a service keeps what it did before.", ""}
	codeInterrupted   = Code{"E5003", "INTERRUPTED", http.StatusServiceUnavailable, true, "A transient error has ended a service that is not idempotent. It keeps what it did before.", "Repeat it after a pause, if that may be done twice."}
)

// Codes lists every code, in the order of their ids.
func Codes() []Code {
	return []Code{
		codeInvalid, codeTooLarge, codeNoRoute, codeMethod, codeForeignHost, codeForeignPage, codeMediaType, codeUpgrade, codeTooMany, codeLogin, codeDenied,
		codeNotFound, codeExists, codeConflict, codeNoSpace, codeWrongKind, codeScanRefused, codeRange, codeOtherSpace,
		codeUnmet, codeFenced, codeClaimed, codeCancelled, codeLocked, codeTrimmed, codeFull, codeUnprepared, codeArchived, codeCluster,
		codeLoading, codeReadOnly, codeConstraint,
		codeKeyReused, codeApplied,
		codeLockHeld,
		codeMissed,
		codeSubsLimit, codeNoSub,
		codeUnavailable, codeIndeterminate, codeDraining, codeInternal, codePending, codeOverloaded, codeOverQuota,
		codeProfiling,
		codeNoHandler, codeRefused, codeInterrupted,
	}
}

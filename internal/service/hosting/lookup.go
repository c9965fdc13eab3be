package hosting

import "strings"

// A lookup is a call with a request id that only asks for the recorded outcome of that id. The handler never runs. It needs
// space.LevelIndexChecks, since an earlier member would take it for a call with a new id.

const lookupSuffix = "\x00lookup"

// CodeUnrecorded is the code of the refusal with which a lookup ends if its id has no outcome.
const CodeUnrecorded = "grid.unrecorded"

// LookupID returns the request id that makes a call a lookup of another id.
func LookupID(id string) string { return id + lookupSuffix }

// CutLookup undoes LookupID, and reports whether the id was that of a lookup.
func CutLookup(id string) (original string, isLookup bool) {
	return strings.CutSuffix(id, lookupSuffix)
}

package web

import (
	"fmt"
	"strings"

	"github.com/spacegrid/spacegrid/gateway/form"
	"github.com/spacegrid/spacegrid/gateway/internal/strictjson"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
)

const (
	// maxKeyValues bounds the JSON values in a key. A valid one has two at most; the rest is
	// room for a more exact error.
	maxKeyValues = 16
	// maxProblemText bounds the message and the hint of a problem, in bytes. Both may quote
	// the request.
	maxProblemText = 2 << 10
)

var indexesBound = &strictjson.Bound{
	Elements: space.MaxIndexes,
	Each:     &strictjson.Bound{Members: map[string]*strictjson.Bound{"fields": {Elements: space.MaxIndexFields}}},
}

// bodyBound limits every list that an HTTP body or a WebSocket message can hold. A member's
// name means the same in all of them, so one table serves. The values of entries and the
// requests of calls are not in it: msgp.FromJSON stops at their size limit.
var bodyBound = &strictjson.Bound{Members: map[string]*strictjson.Bound{
	"mutations":    {Elements: form.MaxMutations},
	"indexes":      indexesBound,
	"add_indexes":  indexesBound,
	"drop_indexes": {Elements: space.MaxIndexes},
	"fields":       {Elements: space.MaxWideFields},
	"add_fields":   {Elements: space.MaxWideFields},
	"drop_fields":  {Elements: space.MaxWideFields},
	"columns":      {Elements: aggregate.MaxColumns},
	"group_by":     {Elements: aggregate.MaxGroupBy},
	"order_by":     {Elements: aggregate.MaxColumns + aggregate.MaxGroupBy},
	"spaces":       {Elements: space.MaxSpaces},
	"args":         {Values: predicate.MaxEncoded}, // a value takes at least a byte of a condition
	"template":     {Values: predicate.MaxEncoded},
	"key":          {Values: maxKeyValues},
}}

// clipText cuts the middle out of a text above maxProblemText. The start and the end of an
// error say what is wrong; a long quotation stands between them.
func clipText(text string) string {
	if len(text) <= maxProblemText {
		return text
	}
	const kept = maxProblemText / 8
	return fmt.Sprintf("%s… (%d bytes left out) …%s", shorten(text, kept), len(text)-2*kept, shorten(text[len(text)-kept:], kept))
}

// shorten cuts a text to at most so many bytes of valid UTF-8.
func shorten(text string, most int) string {
	return strings.ToValidUTF8(text[:min(len(text), most)], "")
}

package web

import (
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/live"
)

// appendEntry appends an entry as a JSON object: key, version, value.
func appendEntry(dst []byte, e *grid.Entry) ([]byte, error) {
	dst = live.AppendKey(append(dst, `{"key":`...), e.Key)
	dst = append(dst, `,"version":`...)
	dst = strconv.AppendUint(dst, uint64(e.Version), 10)
	dst = append(live.AppendKind(dst, e.Kind), `,"value":`...)
	dst, err := live.AppendEntryValue(dst, e)
	if err != nil {
		return nil, err
	}
	return append(dst, '}'), nil
}

// parseFields reads a JSON object as the canonical value of an entry of fields.
func parseFields(def *space.Definition, text []byte) ([]byte, error) {
	value, err := declared.FromJSON(def, text)
	if err != nil {
		return nil, err
	}
	if msgp.KindOf(value) != msgp.Map {
		return nil, invalid("the value is not a JSON object", "an entry of fields is an object; send bytes as application/octet-stream")
	}
	return value, nil
}

// parseLease reads how long an entry shall live: a duration, forever, or nothing
// for the space's default.
func parseLease(text string) (time.Duration, error) {
	switch text {
	case "":
		return 0, nil
	case "forever":
		return grid.Forever, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, invalid("the lease "+strconv.Quote(text)+" is no positive duration", "write 30s, 5m or forever")
	}
	return d, nil
}

// etag is the entity tag of a version.
func etag(v grid.Version) string { return `"` + strconv.FormatUint(uint64(v), 10) + `"` }

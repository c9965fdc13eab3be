package unitcall

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/schema"
)

// KeepDecimals converts text, the JSON of the request, once more if a float has rounded one of its numbers. Those that
// the handler reads as decimals then keep their digits. Only such a request needs the handler's types, for which a
// process without the unit asks the members. After an error, nothing was run.
func (c *Call) KeepDecimals(ctx context.Context, g *grid.Grid, text []byte) error {
	if !hasRoundedNumber(text) {
		return nil
	}
	types, err := engine.Host(g).Dispatcher().RequestSchema(ctx, c.Unit, c.Handler)
	if rejected(err) || errors.Is(err, grid.ErrDenied) { // an older member does not describe its handlers
		return nil
	} else if err != nil {
		return fmt.Errorf("nothing was run, because the types of the handler could not be read: %w", err)
	}
	c.Request, err = msgp.FromJSONWithDigits(nil, text, func(steps []string, digits []byte) bool {
		return isRounded(digits) && types.KindAt(steps) == schema.Decimal
	})
	return err
}

// hasRoundedNumber parses only a text with a long run of digits, so that other calls pay for one scan.
func hasRoundedNumber(text []byte) (found bool) {
	run, longest := 0, 0
	for _, c := range text {
		if '0' <= c && c <= '9' {
			run++
			longest = max(longest, run)
		} else if c != '.' {
			run = 0
		}
	}
	if longest > decimal.FloatDigits {
		_, _ = msgp.FromJSONWithDigits(nil, text, func(_ []string, digits []byte) bool { // the caller has reported any error
			found = found || isRounded(digits)
			return false
		})
	}
	return found
}

// isRounded reports whether a JSON number becomes a float with another value. An integer never becomes a float.
func isRounded(digits []byte) bool {
	return bytes.ContainsAny(digits, ".eE") && decimal.RoundedByFloat(digits)
}

package httproute

import (
	"crypto/sha256"
	"encoding/hex"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// RequestID returns the id of the call that a typed route makes for an Idempotency-Key. It scopes the key to its user, and to the
// route, since two logins may have users of the same name. The hash bounds its length. Its prefix differs from that of the ids of
// plain routes, which visitors choose freely.
func RequestID(pattern, user, key string) string {
	sum := sha256.Sum256(wire.AppendString(wire.AppendString(wire.AppendString(nil, pattern), user), key))
	return "route:" + hex.EncodeToString(sum[:])
}

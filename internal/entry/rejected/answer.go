package rejected

import (
	"bytes"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// CodeUndone is the code with which a repeat of a rejected transaction's request is refused.
const CodeUndone = "undone"

// NonceBytes is the length of the nonce in a recorded outcome.
const NonceBytes = 8

// undoneMessage leaves out the reason, which may quote rows that the caller must not see.
const undoneMessage = "undone: the database has rejected this request after it was acknowledged; to try again, use a new request id"

// Undone returns the recorded outcome of a request as a refusal. It reports false if the record lacks the nonce of the
// rejected transaction: it is then that of a later request with the same id, or has been rewritten already.
func Undone(answer, nonce []byte) (refusal []byte, ok bool) {
	recorded, _, err := msgp.ReadBytes(field(answer, "nonce"))
	if err != nil || len(nonce) == 0 || !bytes.Equal(recorded, nonce) {
		return nil, false
	}
	request, _, err := msgp.ReadBytes(field(answer, "request"))
	if err == nil {
		refusal, err = msgp.AppendValue(nil, map[string]any{"request": request, "refused": true, "code": CodeUndone, "message": undoneMessage})
	}
	return refusal, err == nil
}

package handle

import (
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
)

// LongKey is the error of a read whose key is over the limit. It is worded like that of a write.
func LongKey(key []byte) error {
	return &space.Error{Code: space.CodeTooLarge, Detail: fmt.Sprintf("the key has %d bytes", len(key)), Hint: fmt.Sprintf("at most %d", space.MaxKeyBytes)}
}

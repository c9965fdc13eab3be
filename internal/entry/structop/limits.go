package structop

import (
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// ErrTooManyEdits refuses a transaction whose requests exceed the budgets of one command.
var ErrTooManyEdits error = &space.Error{
	Code: space.CodeTooLarge, Hint: "nothing was changed; split it",
	Detail: fmt.Sprintf("a transaction changes at most %d elements of structures in a partition, %d with one command, and searches at most %d",
		structure.MaxEditsTogether, structure.MaxEdits, structure.MaxScanned),
}

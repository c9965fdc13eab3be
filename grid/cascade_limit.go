package grid

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
)

// cascadeAdvice is part of the detail, since the result of a plain write carries no hint. It also marks an error that names its
// foreign key already.
const cascadeAdvice = "first delete or detach those entries, in several smaller transactions"

// actionFailed returns the error of the action of a foreign key, which is a Referenced constraint of parent. It names the key
// if its entries have exceeded the size of the transaction.
func (tx *Tx) actionFailed(parent *space.Definition, rule *space.Constraint, err error) error {
	cause, ok := errors.AsType[*space.Error](err)
	if !ok || cause.Code != space.CodeTooLarge || strings.HasSuffix(cause.Detail, cascadeAdvice) {
		return err
	}
	named := &space.Error{
		Code: space.CodeTooLarge, Hint: "nothing was written",
		Detail: fmt.Sprintf("a delete in space %q reaches too many entries of space %q by the foreign key %s: %s; %s", parent.Name, rule.Parent, rule.Name, cause.Detail, cascadeAdvice),
	}
	if errors.Is(tx.broken, space.ErrTooLarge) {
		tx.broken = named
	}
	return named
}

package typed

import (
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
)

// Page is one page of a query's results.
type Page[T any] struct {
	Values []T
	Next   string // the cursor of the next page; empty after the last page
}

// BindSorted is Bind for a query with an order, which may be empty. The filter fails if the stored form of
// the sort field would give a wrong order, as the bytes of a decimal do.
func (l *Layout) BindSorted(current *space.Definition, f Filter, orderBy string) Filter {
	if orderBy == "" {
		return l.Bind(current, f)
	}
	if steps := strings.Split(strings.TrimPrefix(l.StoredOrder(orderBy), "-"), "."); !declared.DecimalAt(current, steps) && SQLType(current, steps) == "" {
		if _, err := l.Plan.Compared(steps, "<", gocodec.Argument{}); err != nil {
			return failedFilter{err}
		}
	}
	return l.Bind(current, f)
}

// DecodePage decodes the result of a query, or passes on its error.
func DecodePage[T any](c *Codec, page Page[Entry], err error) (Page[T], error) {
	if err != nil {
		return Page[T]{}, err
	}
	values := make([]T, len(page.Values))
	for i := range values {
		if err := c.DecodeEntry(page.Values[i], &values[i]); err != nil {
			return Page[T]{}, err
		}
	}
	return Page[T]{Values: values, Next: page.Next}, nil
}

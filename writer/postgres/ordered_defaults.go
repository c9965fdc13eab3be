package postgres

import (
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// A new entry gets the constant defaults of the fields that its write leaves out. If its key has a row, as after an expiry,
// they would replace values that the client has not meant to change, and later additions would rest on them.

// defaultedBy returns the change if it has created an entry with defaults, and otherwise nil.
func defaultedBy(c *space.Change) *space.Change {
	if order.DefaultedField(c.Extra) == nil {
		return nil
	}
	return c
}

// guardDefaults refuses a step that meets a row, unless that row has the defaults which the entry has got.
func (p *plan) guardDefaults(s *step) {
	if s.defaulted == nil || s.kind != stepCreate || !s.layout.existing.ofReader {
		return
	}
	names := order.Defaulted(s.defaulted.Extra, s.defaulted.Value)
	created := &step{item: item{s.partition, s.defaulted}, kind: stepCreate, layout: s.layout}
	p.barrier(statement{step: s, call: func() error {
		differs, err := p.o.differs(created, func(c *layoutColumn) bool { return slices.Contains(names, c.field()) })
		if err != nil || !differs {
			return err
		}
		return &fault{"", "the entry was new and got the defaults of " + strings.Join(names, ", ") +
			", but the table has a row with its key and other values there, which is not overwritten " +
			"(delete the entry to keep the row, and write it with those fields; or replay the letter to overwrite the row)"}
	}})
}

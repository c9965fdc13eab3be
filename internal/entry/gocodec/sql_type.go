package gocodec

import (
	"time"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// ForSQL returns the form of the argument for a field with an SQL type: the first that is a value of the type. For a
// date, a time counts in its own zone, as it does when a field with the option date is written.
func (a Argument) ForSQL(t sqltype.Type) []byte {
	if _, offset := a.at.Zone(); offset != 0 && t.Element().Kind() == sqltype.Date {
		return msgp.AppendTime(nil, a.at.Add(time.Duration(offset)*time.Second))
	}
	for _, form := range [...][]byte{a.text, a.own} {
		if _, err := t.Constant(form); form != nil && err == nil {
			return form
		}
	}
	return a.Value
}

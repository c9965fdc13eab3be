package overview

import "fmt"

// ZeroField says that a program reads a field as zero, because the table of its space has no such column.
type ZeroField struct {
	Space string `json:"space"`
	// Field is the stored name, and Of the struct's field as TYPE.NAME.
	Field string `json:"field"`
	Of    string `json:"of"`
}

// zeroFields raises an alarm for each space that a program uses with such a field.
func zeroFields(v *View, raise func(Alarm)) {
	raised := map[string]bool{}
	for i := range v.Members {
		s := v.Members[i].sample
		for j := 0; s != nil && j < len(s.ZeroFields); j++ {
			if z := &s.ZeroFields[j]; !raised[z.Space] {
				raised[z.Space] = true
				raise(Alarm{
					Where: "space " + z.Space,
					Says:  fmt.Sprintf("A program reads %q as zero, and does not write it, because the table of space %s has no column %q.", z.Of, z.Space, z.Field),
					Do: "If the column was renamed, give the field its new name and the tag option was. Otherwise add the column, remove the field, " +
						"or give it the option optional. The columns are in:",
					Command: v.command("space describe " + shellWord(z.Space)),
				})
			}
		}
	}
}

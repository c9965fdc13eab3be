package readers

import (
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// followedField returns what a space should declare for a column whose derived field has changed from old to now. A space
// without SQL types gets none unasked, and one that an operator has chosen stays. The same holds for the mark of a column.
// The labels of an enum always follow.
func followedField(def *space.Definition, have, old, now space.Field) space.Field {
	isEnum := func(f space.Field) bool { return sqltype.Type(f.SQL).Kind() == sqltype.Enum }
	switch {
	case now.Type != old.Type, isEnum(have) && isEnum(now):
	case have.SQL != old.SQL, !private.Space.HasSQLTypes(def):
		now.SQL = have.SQL
	}
	if have.Column == "" || have.Column != old.Column && now.Type == old.Type {
		now.Column = have.Column
	}
	return now
}

// warnOfSQLTypes logs what to declare if a space compares columns of its table as they are stored.
func (r *run) warnOfSQLTypes(id space.ID, fields []space.Field) {
	if def, ok := r.router.State().SpaceByID(id); ok {
		if warning := declared.UndeclaredSQLTypes(def, fields); warning != "" {
			r.log.Warn("a space lacks the SQL types of its table", "space", def.Name, "hint", warning)
		}
	}
}

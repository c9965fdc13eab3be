package postgres_test

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid"
)

func TestADefaultThatIsTooLongIsLeftToTheDatabase(t *testing.T) {
	t.Parallel()
	o := onSingle(t, `
		CREATE DOMAIN short AS varchar(3);
		CREATE TABLE t (id int PRIMARY KEY, a varchar(3) DEFAULT 'toolong', b short DEFAULT repeat('x', 4), c varchar(3)[] DEFAULT '{toolong}');
		CREATE TABLE u (id int PRIMARY KEY, a varchar(3) DEFAULT 'ab    ', b short DEFAULT repeat('x', 3), c varchar(3)[] DEFAULT '{abc}')`,
		"{table: t, owner: grid, wait: true}, {table: u, owner: grid, wait: true}")
	o.must(o.put("u", "1", `{"id":1}`))
	if o.waits() != 0 {
		t.Errorf("defaults that fit have waited:\n%s", o.checkers())
	}
	for _, row := range []string{`{"id":1,"b":"x","c":[]}`, `{"id":1,"a":"x","c":[]}`, `{"id":1,"a":"x","b":"x"}`} {
		o.wantError(o.put("t", "1", row), grid.ErrCheck, "too long")
	}
	o.must(o.put("t", "1", `{"id":1,"a":"x","b":"y","c":[]}`))
	o.converge()
	o.wantRow("SELECT concat(t, u) FROM t, u", `(1,x,y,{})(1,"ab ",xxx,{abc})`)
}

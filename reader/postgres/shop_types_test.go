package postgres_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	upperUUID = "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11"
	lowerUUID = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"
)

type visit struct {
	ID   string    `grid:"id,key"`
	Size string    `grid:"size,omitempty"`
	Day  time.Time `grid:"day,date,omitempty"`
}

// In a table that the grid owns, every port converts keys and values as PostgreSQL would, or refuses them at once.
// Labels follow the table.
func TestTypesOfAnOwnedTable(t *testing.T) {
	t.Parallel()
	s := newShop(t, `CREATE TYPE size AS ENUM ('low', 'high');
		CREATE TABLE visits (id uuid PRIMARY KEY, size size, day date, clock time(0), at timestamp(0), early timestamp(1), code char(3), sizes size[])`)
	s.read("{table: visits, owner: grid}")
	status, body := s.http("PUT", "visits/entries/"+upperUUID, `{"id":"{`+upperUUID+`}","size":"high","day":"2026-3-5","clock":"23:59:59.5",
		"at":"2026-12-31T23:59:59.5Z","early":"1999-01-01T00:00:00.25Z","code":"R ","sizes":["low"]}`)
	if status >= 300 {
		t.Fatal(body)
	}
	s.wantInTable(`SELECT (id, size, day, clock, at, early, code, sizes) = ('`+upperUUID+`', 'high', '2026-3-5', '23:59:59.5'::time(0),
		'2026-12-31 23:59:59.5'::timestamp(0), '1999-01-01 00:00:00.25'::timestamp(1), 'R ', '{low}') FROM visits`, "t")
	_, body = s.http("GET", "visits/entries/"+upperUUID, "")
	s.mentions(body, lowerUUID, `"2026-03-05"`, `"24:00:00"`, "2027-01-01T00:00:00Z", "1999-01-01T00:00:00.2Z", `"R"`)
	s.mentions(fmt.Sprint(s.redis.Do(s.bounded(), "SPACE.CHANGE", "visits", "KEY", upperUUID, "SET", "clock", "9:00").Result()), `"09:00:00"`)
	for value, reason := range map[string]string{
		`{"size":"huge"}`: "enum(low|high)", `{"sizes":["x"]}`: "none of the labels", `{"day":"2026-02-30"}`: "date", `{"clock":"25:00"}`: "timeofday(0)",
		`{"day":{"$time":"2026-03-05T10:00:00Z"}}`: "midnight",
	} {
		_, body = s.http("PUT", "visits/entries/"+lowerUUID, value)
		s.mentions(body, reason)
		s.mentions(fmt.Sprint(s.redis.Do(s.bounded(), "SPACE.WRITE", "visits", "KEY", lowerUUID, "JSON", value).Err()), reason)
	}

	visits := spaceOf[visit](s, "visits")
	_, err := visits.Write(s.bounded(), visit{ID: "nobody"})
	s.mentions(fmt.Sprint(err), "declared as uuid")
	_, err = visits.Change(s.bounded(), upperUUID, grid.Set("size", "medium"))
	if broken, ok := errors.AsType[*space.ConstraintError](err); !ok || broken.Name != "size" || !errors.Is(err, space.ErrCheck) {
		t.Errorf("a value that is no label: %v", err)
	}
	count := func(want int64, f grid.Filter) {
		t.Helper()
		if n, err := visits.Count(s.bounded(), f); err != nil || n != want {
			t.Errorf("%d entries instead of %d: %v", n, want, err)
		}
	}
	east := time.FixedZone("east", 3600)
	count(1, grid.Where("day < ?", time.Date(2026, 3, 5, 0, 30, 0, 0, east)))
	count(1, grid.Template{"day": time.Date(2026, 3, 5, 0, 0, 0, 0, east), "id": upperUUID})
	count(0, grid.Template{"day": time.Date(2026, 3, 5, 1, 0, 0, 0, time.UTC)})

	s.sql("ALTER TYPE size ADD VALUE 'medium' BEFORE 'high'")
	s.sql("ALTER TYPE size RENAME VALUE 'high' TO 'big'")
	s.eventually("the labels", func() bool {
		n, _ := visits.Count(s.bounded(), grid.Where("size > 'medium'"))
		return n == 1
	})
	other := "B" + upperUUID[1:]
	stored := strings.ToLower(other)
	s.must(s.g.Transact(s.bounded(), func(tx *grid.Tx) error {
		if err := visits.In(tx).Write(visit{ID: other, Size: "medium"}); err != nil {
			return err
		}
		first, err := visits.In(tx).QueryWith(nil, grid.QueryOptions{OrderBy: "size", Limit: 1})
		if err == nil && first[0].ID != stored {
			t.Errorf("the first is %+v", first)
		}
		return err
	}))
	s.wantInTable("SELECT string_agg(size::text, ' ' ORDER BY size) FROM visits", "medium big")
}

// Tags declare the types in a space without a table, and leave the filters on other fields alone. A time that is
// compared with undeclared text gets a warning.
func TestTagsDeclareSQLTypes(t *testing.T) {
	t.Parallel()
	type shift struct {
		ID    string `grid:"id,key,uuid"`
		Size  string `grid:"size,enum=low|high"`
		Start string `grid:"start,timeofday"`
		Note  string `grid:"note"`
	}
	s := newShop(t, "SELECT 1")
	shifts := spaceOf[shift](s, "shifts")
	_, err := shifts.Write(s.bounded(), shift{ID: upperUUID, Size: "high", Start: "9:00", Note: "2026-03-05"})
	s.must(err)
	if got, err := shifts.Read(s.bounded(), upperUUID); err != nil || got.ID != lowerUUID || got.Start != "09:00:00" {
		t.Errorf("%+v, %v", got, err)
	}
	if n, err := s.g.Count(s.bounded(), "shifts", grid.Where("size > 'low' and note <> ''")); err != nil || n != 1 {
		t.Errorf("%d, %v", n, err)
	}
	s.mentions(s.g.QueryWarning(s.bounded(), "shifts", grid.Where("note >= ts '2026-01-01T00:00:00Z'")), "--field note:date")
}

package resp

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// Every kind of constraint is sent through every route of a write. The test is in this package because the Redis port has
// routes of its own, and reaches all others. The routes are in constraint_routes_send_test.go.

// writesPerKind is the number of writes that test one constraint on one route. Every third breaks it. They are enough
// for the routes that only many concurrent calls take.
const writesPerKind = 72

// fieldWrite gives an entry one field, or deletes it if Field is empty.
type fieldWrite struct {
	DB                int
	Key, Field, Value string
}

func (w fieldWrite) spaceName() string { return "db" + strconv.Itoa(w.DB) }

// constraintCase is a constraint of the Redis database DB, with writes that meet it and writes that break it.
type constraintCase struct {
	db         int
	constraint space.Constraint
	// before returns the writes that precede the write with a number, on the general route.
	before func(n int, breaks bool) []fieldWrite
	write  func(n int, breaks bool) fieldWrite
}

// parentDB holds the parents of both foreign keys.
const parentDB = 1

func setsField(db int, good, bad fieldWrite) func(int, bool) fieldWrite {
	return func(n int, breaks bool) fieldWrite {
		w := good
		if breaks {
			w = bad
		}
		return fieldWrite{db, "k" + strconv.Itoa(n), w.Field, strings.ReplaceAll(w.Value, "#", strconv.Itoa(n))}
	}
}

func once(w fieldWrite) func(int, bool) []fieldWrite {
	return func(n int, _ bool) []fieldWrite {
		if n > 0 {
			return nil
		}
		return []fieldWrite{w}
	}
}

func valueOfV(text string) fieldWrite { return fieldWrite{Field: "v", Value: text} }

var constraintCases = map[space.ConstraintKind]constraintCase{
	space.Unique: {
		db: 2, constraint: space.Constraint{Kind: space.Unique, Fields: []string{"v"}},
		before: once(fieldWrite{2, "holder", "v", "taken"}), write: setsField(2, valueOfV("free#"), valueOfV("taken")),
	},
	space.ForeignKey: {
		db: 3, constraint: space.Constraint{Kind: space.ForeignKey, Fields: []string{"v"}, Parent: "db1"},
		before: once(fieldWrite{parentDB, "parent", "v", "x"}), write: setsField(3, valueOfV("parent"), valueOfV("nobody")),
	},
	space.Referenced: {
		db: 4, constraint: space.Constraint{Kind: space.ForeignKey, Fields: []string{"v"}, Parent: "db1"},
		before: func(n int, breaks bool) []fieldWrite {
			key := "k" + strconv.Itoa(n)
			writes := []fieldWrite{{parentDB, key, "v", key}}
			if breaks {
				writes = append(writes, fieldWrite{4, key, "v", key})
			}
			return writes
		},
		write: func(n int, _ bool) fieldWrite { return fieldWrite{DB: parentDB, Key: "k" + strconv.Itoa(n)} },
	},
	space.Check: {
		db: 5, constraint: space.Constraint{Kind: space.Check, Condition: "v = 'good'"},
		write: setsField(5, valueOfV("good"), valueOfV("bad")),
	},
	space.NotNull: {
		db: 6, constraint: space.Constraint{Kind: space.NotNull, Fields: []string{"v"}},
		write: setsField(6, valueOfV("x"), fieldWrite{Field: "other", Value: "x"}),
	},
	space.MaxLength: {
		db: 7, constraint: space.Constraint{Kind: space.MaxLength, Fields: []string{"v"}, Length: 4},
		write: setsField(7, valueOfV("four"), valueOfV("fiver")),
	},
}

// documentedRoutes returns the first column of the tables of write routes in the manual.
func documentedRoutes(t *testing.T) (names []string) {
	page, err := os.ReadFile("../../docs/internals/write-path.md")
	accesstest.Must(t, err)
	writes, _, _ := strings.Cut(string(page), "## Routes of a read")
	inTable := false
	for line := range strings.Lines(writes) {
		switch {
		case strings.HasPrefix(line, "| route |"):
			inTable = true
		case !strings.HasPrefix(line, "|"):
			inTable = false
		case inTable && !strings.HasPrefix(line, "|---"):
			names = append(names, strings.TrimSpace(strings.Split(line, "|")[1]))
		}
	}
	return names
}

// A new route or a new kind of constraint cannot be left out of TestConstraintsHoldOnEveryRoute.
func TestEveryRouteAndConstraintIsListed(t *testing.T) {
	documented, tested := slices.Sorted(slices.Values(documentedRoutes(t))), slices.Sorted(maps.Keys(writeRoutes))
	if !slices.Equal(documented, tested) {
		t.Errorf("write-path.md has the routes\n%q\nand writeRoutes has\n%q", documented, tested)
	}
	for kind := space.Unique; !strings.HasPrefix(kind.String(), "constraint("); kind++ {
		if _, listed := constraintCases[kind]; !listed && kind != space.Exclusion { // no space has one
			t.Errorf("constraintCases lacks %s", kind)
		}
	}
}

// On every route, a write that breaks a constraint is refused by that constraint's name and has no effect, and its
// neighbours are acknowledged and stored.
func TestConstraintsHoldOnEveryRoute(t *testing.T) {
	for name, route := range writeRoutes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			route.run(t, func(t *testing.T, r *routeRun) {
				r.create(space.Definition{Name: "db1", Key: "id"})
				for _, kind := range slices.Sorted(maps.Keys(constraintCases)) {
					c := constraintCases[kind]
					c.constraint.Name = "rule" + strconv.Itoa(c.db)
					if route.eventual {
						r.checkRefusedDefinition(c)
					} else if !route.onlyRemoves || kind == space.Referenced {
						r.checkWrites(route, kind, c)
					}
				}
			})
		})
	}
}

// routeRun is a grid on which one route is tested.
type routeRun struct {
	t       *testing.T
	g       *grid.Grid
	cluster *gridtest.Cluster // nil for a member with a data directory
	ports   []func() *portClient
}

func (r *routeRun) create(def space.Definition) {
	def.Shape = space.ShapeFields
	_, err := r.g.CreateSpace(r.t.Context(), def)
	accesstest.Must(r.t, err)
}

// checkRefusedDefinition is the test of a route that acknowledges a write before anything could check it.
func (r *routeRun) checkRefusedDefinition(c constraintCase) {
	def := space.Definition{Name: "eventual", Shape: space.ShapeFields, Mode: space.Eventual, Constraints: []space.Constraint{c.constraint}}
	if _, err := r.g.CreateSpace(r.t.Context(), def); !errors.Is(err, grid.ErrInvalid) || !strings.Contains(err.Error(), "eventual") {
		r.t.Errorf("an eventual space with a %s constraint: %v", c.constraint.Kind, err)
	}
}

func (r *routeRun) checkWrites(route writeRoute, kind space.ConstraintKind, c constraintCase) {
	t := r.t
	breaks := func(n int) bool { return n%3 == 1 }
	r.create(space.Definition{Name: "db" + strconv.Itoa(c.db), Constraints: []space.Constraint{c.constraint}})
	writes := make([]fieldWrite, writesPerKind)
	for n := range writes {
		writes[n] = c.write(n, breaks(n))
		if c.before != nil {
			for _, w := range c.before(n, breaks(n)) {
				accesstest.Must(t, r.sendAlone(w))
			}
		}
	}

	counted := r.count()
	outcomes := route.send(r, writes)

	acknowledged := 0
	for n, err := range outcomes {
		w := writes[n]
		_, absence := r.read(w.spaceName(), w.Key)
		if absence != nil && !errors.Is(absence, grid.ErrNotFound) {
			t.Fatal(absence)
		}
		if tookEffect := (absence == nil) == (w.Field != ""); tookEffect != (err == nil) {
			t.Errorf("%s: %+v has got %v, and its effect is %t", kind, w, err, tookEffect)
		}
		switch {
		case route.onlyRemoves: // it cannot check children, so it refuses every parent
			if !errors.Is(err, grid.ErrInvalid) {
				t.Errorf("%s: %+v: %v", kind, w, err)
			}
		case breaks(n) != (err != nil), err != nil && !strings.Contains(err.Error(), c.constraint.Name):
			t.Errorf("%s: %+v, which breaks the constraint: %t, has got %v", kind, w, breaks(n), err)
		case err == nil, errors.Is(err, errInBlock):
			acknowledged++
		}
	}
	if added := r.count() - counted; route.counts && added != acknowledged {
		t.Errorf("%s: %d transactions are acknowledged, and %d have added to the counter", kind, acknowledged, added)
	}
}

func (r *routeRun) read(spaceName, key string) (e grid.Entry, err error) {
	err = r.g.Transact(r.t.Context(), func(tx *grid.Tx) (err error) {
		e, err = tx.Read(spaceName, []byte(key))
		return err
	})
	return e, err
}

// counterKey is the entry of database 0 that contended transactions add to.
const counterKey = "counter"

func (r *routeRun) count() int {
	e, err := r.read("default", counterKey)
	if !errors.Is(err, grid.ErrNotFound) {
		accesstest.Must(r.t, err)
	}
	n, _ := strconv.Atoi(string(e.Value))
	return n
}

// inTurn sends each write when the one before has its outcome.
func inTurn(send func(*routeRun, fieldWrite) error) sendFunc {
	return concurrently(1, send)
}

// concurrently divides the writes among some callers.
func concurrently(callers int, send func(*routeRun, fieldWrite) error) sendFunc {
	return func(r *routeRun, writes []fieldWrite) []error {
		outcomes := make([]error, len(writes))
		var wg sync.WaitGroup
		for caller := range callers {
			wg.Go(func() {
				for n := caller; n < len(writes); n += callers {
					outcomes[n] = send(r, writes[n])
				}
			})
		}
		wg.Wait()
		return outcomes
	}
}

// A pipelined transaction that breaks a constraint gets its own error and publishes nothing, wherever it stands.
func TestABrokenConstraintInAPipeline(t *testing.T) {
	eachLayout(t, func(t *testing.T, ports []func() *portClient, g *grid.Grid) {
		unique := space.Constraint{Name: "email_key", Kind: space.Unique, Fields: []string{"email"}}
		_, err := g.CreateSpace(t.Context(), space.Definition{Name: "db1", Shape: space.ShapeFields, Constraints: []space.Constraint{unique}})
		accesstest.Must(t, err)
		p, news := ports[0](), ports[0]()
		news.ask("SUBSCRIBE news")
		p.expect("SELECT 1;HSET ann email a", `\+OK;1`)

		const queued, refused = `\+OK;\+QUEUED;\+QUEUED;`, `-CONSTRAINT email_key [^\n]*`
		block := func(name, email string) string {
			return fmt.Sprintf("MULTI;HSET %s email %s;PUBLISH news %[1]s;EXEC", name, email)
		}
		p.expect(block("cy", "c")+";"+block("bob", "a")+";"+block("di", "d"), queued+`\[1 1\];`+queued+refused+";"+queued+`\[1 1\]`)
		p.expect(block("ed", "e")+";HSET bob email a;"+block("bob", "e"), queued+`\[1 1\];`+refused+";"+queued+refused)
		p.expect("EXISTS bob;EXISTS cy di ed", "0;3")
		if got := strings.Join(news.pushes(), ";"); strings.Contains(got, "bob") || strings.Count(got, "message") != 3 {
			t.Errorf("the messages are %s", got)
		}
	})
}

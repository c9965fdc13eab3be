//go:build proof

package pgoracle

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	reader "github.com/spacegrid/spacegrid/reader/postgres"
)

const (
	// firstRows is the number of transactions whose rows the reader loads.
	firstRows = 40
	// verdictDraws bounds the search for a transaction that is valid.
	verdictDraws = 8
)

var verdictsPerRound = flag.Int("oracle.round", 50, "after how many transactions with constraints the tables are compared")

// For every constraint that the reader lists as checked, the grid accepts and refuses the same drawn transactions as PostgreSQL
// does with all constraints deferred. Its error names one that is violated, and what it accepts reaches the tables. It may
// also refuse what the tables' own, immediate constraints refuse. It takes the first half of the seeds.
func TestGridRefusesWhatPostgreSQLRefuses(t *testing.T) {
	for lane := range uint64(2) {
		groups := 1 + 2*int(lane)
		t.Run(fmt.Sprint("groups=", groups), func(t *testing.T) {
			t.Parallel()
			var s *stand
			for seed := *firstSeed + (*firstSeed+lane)%2; seed < *firstSeed+uint64(*schemas+1)/2; seed += 2 {
				if s == nil {
					s = newStand(t, 1, groups)
				}
				if !t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { s.runConstrained(t, DrawConstrained(seed)) }) {
					s.members.KillAll()
					s = nil
				}
			}
		})
	}
}

// The same holds for routed tables in a grid of three groups. It takes a quarter of the seeds.
func TestRoutedTablesRefuseWhatPostgreSQLRefuses(t *testing.T) {
	s := newStand(t, 1, 3)
	for seed := *firstSeed; seed < *firstSeed+uint64(*schemas+3)/4; seed++ {
		if !t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { s.runConstrained(t, DrawRouted(seed)) }) {
			return
		}
	}
}

// trialRun is the life of one Constrained schema. The session's search path has the reference, except in inTables.
type trialRun struct {
	*testing.T
	*stand
	c      *Constrained
	app    *client
	rows   Rows // of the reference
	story  []string
	counts map[string]int
}

func (s *stand) runConstrained(t *testing.T, c *Constrained) {
	r := &trialRun{T: t, stand: s, c: c, app: &client{&c.Schema, t.Context(), s.g}, counts: map[string]int{}}
	defer func() {
		if t.Failed() {
			_, _ = s.conn.Exec(t.Context(), "ROLLBACK") // an open transaction would keep other readers from making their slots
			t.Logf("to repeat: -oracle.seed=%d -oracle.schemas=1 -oracle.round=1\n%s%s", c.Seed, c.Create, strings.Join(r.story, "\n"))
		}
	}()
	r.create()
	r.attach()
	for n := 1; n <= *transactions; n++ {
		if r.send(); n%*verdictsPerRound == 0 || n == *transactions {
			r.compare()
		}
	}
	r.verify()
	r.must(r.g.RemoveReader(t.Context(), c.Name(), false))
	for _, name := range c.Names {
		r.must(r.g.DropSpace(t.Context(), c.Space(name)))
	}
	r.sql(fmt.Sprintf("DROP SCHEMA %s, %[1]s_reference CASCADE", c.Name()))
	if t.Log(r.counts); r.counts["accepted"] == 0 || r.counts["accepted"] == *transactions {
		t.Error("all transactions have one verdict")
	}
}

func (r *trialRun) must(err error) {
	r.Helper()
	labtest.Must(r.T, err)
}

func (r *trialRun) sql(statements string) {
	r.Helper()
	if _, err := r.conn.Exec(r.Context(), statements); err != nil {
		r.Fatalf("%s: %v", statements, err)
	}
}

// inTables runs statements on the copy that the grid writes.
func (r *trialRun) inTables(statements string) {
	r.Helper()
	r.sql(fmt.Sprintf("SET LOCAL ROLE %s; SET LOCAL search_path = %s; %s", Role, r.c.Name(), statements))
}

// create makes both copies, with the same rows.
func (r *trialRun) create() {
	c := r.c
	r.sql(fmt.Sprintf("CREATE SCHEMA %s AUTHORIZATION %s; CREATE SCHEMA %[1]s_reference; SET search_path = %[1]s_reference; SET TimeZone = UTC; %[3]s", c.Name(), Role, c.Create))
	r.inTables(c.Create)
	for _, rule := range c.Rules {
		r.sql(rule.Deferred)
	}
	for range firstRows {
		r.draw(true)
		r.sql("COMMIT")
	}
	for _, name := range c.Names {
		//nolint:unqueryvet // the copy has the columns of the drawn table
		r.sql(fmt.Sprintf("INSERT INTO %s.%s SELECT x.* FROM %[2]s t, jsonb_populate_record(NULL::%[1]s.%[2]s, to_jsonb(t)) x", c.Name(), c.Space(name)))
	}
	for _, rule := range c.Rules {
		if r.inTables(rule.Real); rule.Real != "" {
			r.story = append(r.story, rule.Real+";")
		}
	}
	r.rows = r.read("_reference")
	for _, k := range SortedKeys(r.rows) {
		r.story = append(r.story, fmt.Sprintf("load   %s", Transaction{{Key: k, Kind: Put, Set: r.rows[k]}}))
	}
}

// attach adds the reader of a plan, checks who checks each constraint, and drops those that only the database does.
func (r *trialRun) attach() {
	c := r.c
	var names []string
	for _, name := range c.Names {
		names = append(names, c.Name()+"."+c.Space(name))
	}
	dsn := strings.Replace(r.conn.Config().ConnString(), "user=postgres", "user="+Role, 1)
	plan, err := reader.Plan(r.Context(), dsn, "env:"+dsnEnv, names, source.Owner(c.Owner))
	r.must(err)
	if c.Followed {
		plan += fmt.Sprintf("  - {table: %s.%s}\n", c.Name(), c.Space(FollowedTable))
	} else if c.Seed%4 < 2 && c.Owner == "grid" {
		plan = strings.ReplaceAll(plan, "    follow: true\n", "")
	}
	if failure := r.command(r.Context(), "reader", "add", c.Name(), "--config", c.Route(plan), "--wait"); failure != "" {
		r.Fatal(failure, plan)
	}
	all, err := r.g.Readers(r.Context())
	r.must(err)
	for _, rule := range c.Rules {
		r.checkListed(rule, all[0].Tables[slices.Index(c.Names, rule.Table)], plan)
		if !rule.Checked {
			r.sql(rule.Drop)
			r.inTables(rule.Drop)
			r.story = append(r.story, rule.Drop+";")
		}
	}
	r.story = append(r.story, fmt.Sprintf("-- owner: %s, follow: %t, routing: %v", c.Owner, all[0].Tables[0].Follow, c.Routing))
	r.must(r.g.WaitReader(r.Context(), c.Name()))
}

func (r *trialRun) checkListed(rule Rule, table overview.ReaderTable, plan string) {
	for _, listed := range table.Constraints {
		planned := strings.Contains(plan, fmt.Sprintf("#   grid      %-11s  %s\n", listed.Kind, listed.Name)) || strings.Contains(rule.Real, FollowedTable) && rule.Checked
		if listed.Name != rule.Name {
			continue
		}
		if listed.Checked != rule.Checked || planned != rule.Checked {
			r.Fatalf("%s is listed as %+v, and in the plan:\n%s", rule.Real, listed, plan)
		}
		return
	}
	if !strings.HasSuffix(rule.Name, "_range") {
		r.Fatalf("%s is not among %+v", rule.Name, table.Constraints)
	}
}

// draw tries transactions in the reference until one is valid, or takes the first. Its transaction there stays open.
func (r *trialRun) draw(valid bool) (t Transaction, refusal *pgconn.PgError) {
	for try := 1; ; try++ {
		r.sql("BEGIN")
		if t, refusal = r.try(r.c.Next(r.rows)); refusal == nil {
			refusal = r.refusal("SET CONSTRAINTS ALL IMMEDIATE")
		}
		if len(t) > 0 && (refusal == nil || !valid || try >= verdictDraws) {
			return t, refusal
		}
		r.sql("ROLLBACK")
	}
}

// try runs writes in the reference, and returns those that found their row. They end at one that is refused: PostgreSQL cannot
// defer a check, or a unique constraint to which a foreign key refers.
func (r *trialRun) try(drawn Transaction) (t Transaction, refusal *pgconn.PgError) {
	for _, w := range drawn {
		if !w.creates() {
			var exists bool
			r.must(r.conn.QueryRow(r.Context(), "SELECT EXISTS (SELECT FROM ("+r.c.Select(w.Key.Table)+") x(key) WHERE key = '"+w.Key.ID+"')", pgx.QueryExecModeSimpleProtocol).Scan(&exists))
			if !exists {
				continue
			}
		}
		if t, refusal = append(t, w), r.refusal(r.c.Statement(&w)); refusal != nil {
			break
		}
	}
	return t, refusal
}

// refusal runs a statement, and returns its error if that is about a constraint or a value.
func (r *trialRun) refusal(statement string) *pgconn.PgError {
	_, err := r.conn.Exec(r.Context(), statement)
	refused, ok := errors.AsType[*pgconn.PgError](err)
	if err != nil && (!ok || !strings.HasPrefix(refused.Code, "22") && !strings.HasPrefix(refused.Code, "23")) {
		r.Fatalf("%s: %v", statement, err)
	}
	return refused
}

// send gives the grid and the reference one transaction.
func (r *trialRun) send() {
	t, refusal := r.draw(!r.c.chance(2))
	err := r.app.commit(t)
	if refusal == nil && err != nil && strings.Contains(err.Error(), "the database refuses the transaction") {
		r.sql("ROLLBACK")
		r.wantRefusedByTables(t, err)
		return
	}
	r.sql("COMMIT") // which rolls back after a refusal
	violation, named := errors.AsType[*space.ConstraintError](err)
	switch {
	case err == nil && refusal == nil:
		r.counts["accepted"]++
		r.story, r.rows = append(r.story, "commit "+t.String()), r.read("_reference")
	case err == nil:
		r.Fatalf("the grid accepts what PostgreSQL refuses: %s\n%v %s", t, refusal, refusal.Detail)
	case refusal == nil:
		r.Fatalf("the grid refuses what PostgreSQL accepts: %s\n%v", t, err)
	case !named || !r.violates(t, violation):
		r.Fatalf("the error names no constraint that is violated: %s\n%v\nPostgreSQL: %v %s", t, err, refusal, refusal.Detail)
	default:
		r.counts[violation.Kind.String()]++
	}
}

// wantRefusedByTables checks a transaction that is valid with deferred constraints, and that the database has refused while the
// grid waited. The real constraints must refuse its statements too.
func (r *trialRun) wantRefusedByTables(t Transaction, err error) {
	r.sql("BEGIN; SET LOCAL search_path = " + r.c.Name())
	_, refusal := r.try(t)
	r.sql("ROLLBACK")
	if refusal == nil {
		r.Fatalf("the database refuses what it accepts as statements: %s\n%v", t, err)
	}
	r.counts["only deferred"]++
}

// violates reports whether a transaction breaks a constraint. PostgreSQL names only the first that it finds, so this takes
// away one after the other.
func (r *trialRun) violates(t Transaction, named *space.ConstraintError) bool {
	at := slices.IndexFunc(r.c.Rules, func(x Rule) bool { return x.Name == named.Name && r.c.Space(x.Table) == named.Space })
	for dropped := []string{"BEGIN"}; at >= 0 && len(dropped) <= len(r.c.Rules); {
		r.sql(strings.Join(dropped, "; "))
		tried, refusal := r.try(t)
		if refusal == nil && r.c.Rules[at].Deferrable {
			var exists bool // a foreign key goes with the constraint that it refers to, and then nothing can be told
			r.must(r.conn.QueryRow(r.Context(), "SELECT count(*) > 0 FROM pg_constraint WHERE conname = $1 AND connamespace = current_schema()::regnamespace", named.Name).Scan(&exists))
			violated := !exists || r.refusal("SET CONSTRAINTS "+named.Name+" IMMEDIATE") != nil
			r.sql("ROLLBACK")
			return violated
		}
		if r.sql("ROLLBACK"); refusal == nil {
			return false
		}
		found := r.rulesOf(refusal, &tried[len(tried)-1])
		if slices.Contains(found, r.c.Rules[at]) {
			return true
		}
		for _, rule := range found {
			dropped = append(dropped, rule.Drop)
		}
		if len(found) == 0 {
			break
		}
	}
	return false
}

// rulesOf returns the rules that may have refused a write. The errors about lengths and overflows name none.
func (r *trialRun) rulesOf(refusal *pgconn.PgError, w *Write) []Rule {
	table := r.c.Space(w.Key.Table)
	return slices.DeleteFunc(slices.Clone(r.c.Rules), func(x Rule) bool {
		computes := slices.ContainsFunc(computingConditions, func(text string) bool { return strings.Contains(x.Real, text) })
		switch refusal.Code {
		case "22001":
			return x.Name != table+"_v_length"
		case "22003":
			return x.Table != w.Key.Table || x.Name != table+"_n_range" && !computes
		case "23502":
			return x.Name != refusal.TableName+"_"+refusal.ColumnName+"_not_null"
		}
		return x.Name != refusal.ConstraintName || x.Table != w.Key.Table
	})
}

// compare requires that nothing was rejected, and that the tables equal the reference.
func (r *trialRun) compare() {
	ctx, cancel := context.WithTimeout(r.Context(), patience)
	defer cancel()
	r.must(r.g.FlushSink(ctx, r.c.Name()))
	letters, err := r.app.letters()
	r.must(err)
	if at := slices.IndexFunc(letters, func(l grid.DeadLetter) bool { return !l.Parked }); at >= 0 {
		r.Fatalf("%s has a dead letter: %s", r.app.keyOf(&letters[at]), letters[at].Reason)
	}
	rows := r.read("")
	for _, k := range SortedKeys(rows, r.rows) {
		if found := difference(k, "the table", "SQL", rows[k], r.rows[k], func(string) bool { return true }); len(found) > 0 {
			r.Fatalf("%s\nrejected: %q", found[0], r.rejections())
		}
	}
}

// rejections returns the reasons for which shared tables have rejected transactions.
func (r *trialRun) rejections() map[Key]string {
	jobs := map[Key]string{}
	for _, name := range r.c.Names {
		r.c.Tables = append(r.c.Tables, &Table{Name: name})
	}
	if r.c.Owner == "shared" {
		r.must(r.g.WaitReader(r.Context(), r.c.Name()))
		r.must(r.app.takeJobs(jobs))
	}
	return jobs
}

// verify requires that entries and rows are equal.
func (r *trialRun) verify() {
	compared, err := r.g.VerifyReader(r.Context(), r.c.Name())
	r.must(err)
	for _, x := range compared {
		if x.Missing+x.Extra+x.Different+x.Changing > 0 {
			r.Fatalf("entries differ from their rows: %+v", x)
		}
	}
}

// read returns the rows of the copy whose schema has a suffix.
func (r *trialRun) read(suffix string) Rows {
	all := Rows{}
	for _, table := range r.c.Names {
		var id string
		var fields map[string]json.RawMessage
		rows, err := r.conn.Query(r.Context(), strings.Replace(r.c.Select(table), "FROM ", "FROM "+r.c.Name()+suffix+".", 1))
		r.must(err)
		_, err = pgx.ForEachRow(rows, []any{&id, &fields}, func() error {
			row := Row{}
			for name, text := range fields {
				if value := Value(strings.NewReplacer(`"`, "'", "+00:00", "Z").Replace(string(text))); name == "price" && value != "null" {
					row[name] = Text(string(value))
				} else if value != "null" {
					row[name] = value
				}
			}
			all[Key{table, id}], fields = row, nil
			return nil
		})
		r.must(err)
	}
	return all
}

package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/admin/history"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/processingunit"
	"github.com/spacegrid/spacegrid/reader/postgres"
)

// storyText has a line for the state, and one for each event, job and end.
func storyText(s *history.Story) string {
	lines := []string{fmt.Sprintf("%s: %s", s.State, s.Why)}
	for _, e := range s.Events {
		lines = append(lines, strings.Join(strings.Fields(e.What+" "+e.Space+" "+e.Key), " ")+": "+e.Detail)
	}
	for _, j := range s.Jobs {
		lines = append(lines, fmt.Sprintf("now %s %s %s: %s", j.Queue, j.Key, j.State, j.Detail))
	}
	return strings.Join(append(lines, s.Ends...), "\n")
}

// wantStory waits until the story of an order, or of a request id with a slash, has a state. It must then have the parts in their
// order, and none of those that begin with an exclamation mark.
func (s *till) wantStory(subject string, state history.State, parts ...string) {
	s.Helper()
	s.wantStoryFor(s.bounded(), s.g, subject, state, parts...)
}

func (s *till) wantStoryFor(ctx context.Context, g *grid.Grid, subject string, state history.State, parts ...string) {
	s.Helper()
	var story *history.Story
	for began := time.Now(); story == nil || story.State != state && time.Since(began) < 30*time.Second; time.Sleep(50 * time.Millisecond) {
		var err error
		if strings.Contains(subject, "/") {
			story, err = history.OfRequest(ctx, g, subject)
		} else {
			story, err = history.OfEntry(ctx, g, "t", []byte(subject))
		}
		s.must(err)
	}
	text := storyText(story)
	rest := text
	for _, part := range slices.Insert(parts, 0, string(state)+": ") {
		var found bool
		if absent, negated := strings.CutPrefix(part, "!"); negated {
			found = !strings.Contains(text, absent)
		} else {
			_, rest, found = strings.Cut(rest, part)
		}
		if !found {
			s.Errorf("the story of %s does not fit %q:\n%s", subject, part, text)
			return
		}
	}
	for _, e := range story.Events {
		if time.Since(e.At).Abs() > time.Hour {
			s.Errorf("the story of %s has the event %+v", subject, e)
		}
	}
}

// The story of an order or of its request has the call, the other writes and the job, and follows them from waiting to stored or
// rejected. It has nothing of other orders, also of those that share its commit.
func TestHistoryOfASharedOrder(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(*testing.T) *till{
		"one member": func(t *testing.T) *till { return openTill(t, "shared") },
		"three groups": func(t *testing.T) *till {
			dsn, members := postgres.Shared.Server(t).NewDatabase(t), gridtest.New(t, 3, configureOwned, groupstest.PerMember)
			s := &till{owned: newWritten(t, members.Dial(), dsn, tillSchema, tablesOfTill("shared"))}
			members.Deploy(func() *processingunit.Unit { return s.unit(false) })
			return s
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := open(t)
			s.pause(true)
			s.sell(0) // orders 1, 2, 6 and 7 share the row of stock, and 5 is refused
			s.wantStory("6", history.Waiting, `called: till.order, request "6/1/false"; {`, `updated stock 1: {"amount":`, `written t 6: {"id":6,"amount":1}`,
				"now payments 6 waiting: until its transaction is in the tables", "!t 7", "!payments 7", "!t 1:")
			s.wantStory("6/1/false", history.Waiting, "called: till.order", "written t 6", "job added payments 6: it waits for the tables", "!t 7")

			s.pause(false)
			s.converge()
			s.want("1 2 3 4 6 7 8 9 11 12 13 14 16 17 18 19", "")
			for _, subject := range []string{"6", "6/1/false"} {
				s.wantStory(subject, history.Stored, "called", "job added payments 6", "job released payments 6", "job claimed payments 6", "job ended payments 6", "!now ")
			}
			for _, subject := range []string{"5", "5/101/false"} {
				s.wantStory(subject, history.Rejected, `"small"`, "written t 5", `rejected t 5: till.order, request "5/101/false"`, "job removed payments 5: it has not run", "!claimed")
			}
			s.wantStory("99", history.Absent, "!called:")
			s.wantStory("no/such", history.Unknown)

			s.sql(`INSERT INTO spacegrid.rejected_write SELECT id, now(), 'old-0-1', 't', '98', 'till.order', 'of/yesterday', 'it was sold' FROM spacegrid.sink`)
			s.wantStory("98", history.Rejected, "it was sold", "for a week")
			s.wantStory("of/yesterday", history.Rejected, "rejected t 98")
			s.remove()
		})
	}
}

// In a table of the grid, a story tells a dead letter and one that was dropped from a stored row. It still has the grid's side
// while the database is away.
func TestHistoryOfAnOwnedOrder(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t, "wal_level = logical", "fsync = off")
	t.Cleanup(func() { _ = server.Close() })
	s := &till{owned: newWritten(t, openSingle(t), server.NewDatabase(t), tillSchema, tablesOfTill("grid"))}
	s.must(s.unit(false).Deploy(s.bounded(), s.g))
	s.order(tillRequest{ID: 1, Amount: 101})
	s.order(tillRequest{ID: 2})
	s.deliver()
	s.wantStory("1", history.DeadLetter, `"small"`, "written t 1", "dead letter t 1", "now payments 1 waiting")
	s.wantStory("2", history.Stored, "written t 2", "!dead letter")
	s.dropLetters()
	s.wait()
	s.wantStory("1", history.Differs, "lacks the row", "job removed payments 1")
	s.delete("t", "2")
	s.deliver()
	s.wantStory("2", history.Absent, "removed t 2")

	s.order(tillRequest{ID: 3})
	s.deliver()
	s.wantStory("3", history.Stored)
	s.must(server.Stop())
	s.wantStory("3", history.Unknown, "written t 3", "of reader t are missing")
	s.order(tillRequest{ID: 4})
	s.wantStory("4", history.Waiting, "written t 4", "now payments 4 waiting", "of reader t are missing")
}

// In a table for new rows only, a payment waits as in any other, and an order that is not in memory is stored.
func TestHistoryOfAnOrderThatHasLeftMemory(t *testing.T) {
	t.Parallel()
	s := &till{owned: onSingle(t, tillSchema+"; INSERT INTO t VALUES (1, 1)", tablesOfTill("grid, load: new-rows, keep_for: 1s"))}
	s.must(s.unit(false).Deploy(s.bounded(), s.g))
	s.order(tillRequest{ID: 2})
	s.deliver()
	s.want("2", "")
	s.eventually("the end of the entry", func() bool {
		story, err := history.OfEntry(s.bounded(), s.g, "t", []byte("2"))
		return err == nil && strings.Contains(storyText(story), "left memory t 2")
	})
	s.wantStory("1", history.Stored)
	s.wantStory("2", history.Stored, "written t 2", "!no such row")
	s.remove()
}

// A row outside of the reader's where is stored, and a request whose row both sides lack is not.
func TestHistoryOfRowsWithoutEntries(t *testing.T) {
	t.Parallel()
	s := &till{owned: onSingle(t, tillSchema+"; INSERT INTO t VALUES (100, 1)", tablesOfTill("shared, where: id < 100"))}
	s.must(s.unit(false).Deploy(s.bounded(), s.g))
	s.wantStory("100", history.Stored)
	s.wantStory("101", history.Absent)
	s.order(tillRequest{ID: 1, Amount: 1})
	s.converge()
	s.wantStory("1/1/false", history.Stored)
	s.sql("DELETE FROM t WHERE id = 1")
	s.converge()
	s.wantStory("1/1/false", history.Differs, "lacks the row")
	s.remove()
}

// A story takes the right operate, and has nothing of the spaces that the user may not read, for a client and for the user of a port.
func TestHistoryRespectsRights(t *testing.T) {
	t.Parallel()
	dsn, config := postgres.Shared.Server(t).NewDatabase(t), grid.Config{Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"}
	configureOwned(&config)
	member, ca := accesstest.Open(t, config)
	s := &till{owned: newWritten(t, member, dsn, tillSchema, tablesOfTill("shared"))}
	s.must(s.unit(false).Deploy(s.bounded(), member))
	s.order(tillRequest{ID: 1, Amount: 101, Stock: true})
	s.converge()
	for i, rules := range []string{"read:*", "operate", "operate read:t", "operate read:stock read:payments"} {
		name := fmt.Sprint("user", i)
		token := accesstest.Add(t, member, name, rules)
		client, err := grid.DialWith(s.bounded(), grid.Login{CAFile: ca, Token: token}.Dial, member.Node().Addr())
		s.must(err)
		t.Cleanup(func() { _ = client.Close() })
		who, err := member.Gate().Login(s.bounded(), name, token, access.Origin{Door: "http"})
		s.must(err)
		for g, ctx := range map[*grid.Grid]context.Context{client: s.bounded(), member: access.With(s.bounded(), who)} {
			_, err := history.OfEntry(ctx, g, "t", []byte("1"))
			if errors.Is(err, grid.ErrDenied) != (rules != "operate read:t") {
				t.Errorf("with %q, the story of an entry gets %v", rules, err)
			}
			switch rules {
			case "read:*":
				_, err = history.OfRequest(ctx, g, "1/101/false")
				s.wantError(err, grid.ErrDenied, "operate")
			case "operate":
				s.wantStoryFor(ctx, g, "1/101/false", history.Unknown, "may not read", "!till.order", "!small", "!stock", "!payments")
			case "operate read:t":
				s.wantStoryFor(ctx, g, "1", history.Rejected, "written t 1", "may not read", "!stock 1", "!payments")
			default:
				s.wantStoryFor(ctx, g, "1/101/false", history.Rejected, "updated stock 1", "payments 1", "may not read", "!written t 1", "!rejected t 1")
			}
		}
	}
	s.remove()
}

// Another member does not know the user of a port, whose story still has nothing of the spaces that they may not read.
func TestHistoryWithholdsWhatOtherMembersFind(t *testing.T) {
	t.Parallel()
	dsn, certs := postgres.Shared.Server(t).NewDatabase(t), t.TempDir()
	c := gridtest.New(t, 2, configureOwned, func(c *grid.Config) {
		c.Groups, c.Copies, c.Security = 2, 1, &grid.Security{Certs: certs, NewAuthority: true}
	})
	s := &till{owned: newWritten(t, c.Member(0), dsn, tillSchema, tablesOfTill("shared"))}
	c.Deploy(func() *processingunit.Unit { return s.unit(false) })
	s.order(tillRequest{ID: 1, Stock: true})
	s.converge()
	token := accesstest.Add(t, s.g, "support", "operate read:t")
	for member := range 2 {
		g := c.Member(member)
		var who *access.Who
		s.eventually("the login", func() bool {
			var err error
			who, err = g.Gate().Login(s.bounded(), "support", token, access.Origin{Door: "http"})
			return err == nil
		})
		s.wantStoryFor(access.With(s.bounded(), who), g, "1", history.Stored, "written t 1", "may not read", "!stock 1", "!payments")
	}
	s.remove()
}

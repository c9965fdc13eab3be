package integration_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/unitload"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/processingunit"
)

// The routing column of tickets is the last of its key. The barcode is unique over all venues, and the buyers are not routed.
const venueSchema = `
CREATE TABLE venues (id text PRIMARY KEY);
CREATE TABLE buyers (id int PRIMARY KEY, venue text, seat text);
CREATE TABLE seats (venue text REFERENCES venues, id text, zone text, sold int NOT NULL DEFAULT 0, PRIMARY KEY (venue, id));
CREATE INDEX ON seats (venue, zone);
CREATE TABLE tickets (id bigserial, venue text, seat text NOT NULL, barcode text UNIQUE, buyer int REFERENCES buyers,
	PRIMARY KEY (id, venue), UNIQUE (venue, seat), FOREIGN KEY (venue, seat) REFERENCES seats ON DELETE CASCADE);
ALTER TABLE buyers ADD FOREIGN KEY (venue, seat) REFERENCES seats;
INSERT INTO venues SELECT 'v' || n FROM generate_series(1, 9) n;
INSERT INTO seats SELECT id, zone || '1', zone FROM venues, unnest('{a,b}'::text[]) zone;
INSERT INTO buyers VALUES (1)`

type venue struct {
	ID string `grid:"id,key,routing"`
}

type venueBuyer struct {
	ID    int32   `grid:"id,key"`
	Venue *string `grid:"venue,references=seats:1"`
	Seat  *string `grid:"seat,references=seats:2"`
}

type venueSeat struct {
	Venue string `grid:"venue,key,routing,references=venues"`
	ID    string `grid:"id,key"`
	Zone  string `grid:"zone"`
	Sold  int32  `grid:"sold"`
}

type venueTicket struct {
	ID      int64   `grid:"id,key,auto"`
	Venue   string  `grid:"venue,key,routing,unique=one_per_seat:1,references=seats:1,ondelete=cascade"`
	Seat    string  `grid:"seat,unique=one_per_seat:2,references=seats:2"`
	Barcode *string `grid:"barcode,unique"`
	Buyer   *int32  `grid:"buyer,references=buyers"`
}

// ticketRequest is routed by Key, which need not be the venue.
type ticketRequest struct {
	Key   string `grid:"key,routing"`
	Venue string `grid:"venue"`
}

var sellTicket = processingunit.Method[ticketRequest, int64]{Unit: "shop", Name: "sell"}

type boxOffice struct {
	*processingunit.Unit
	venues  *grid.Space[venue]
	buyers  *grid.Space[venueBuyer]
	seats   *grid.Space[venueSeat]
	tickets *grid.Space[venueTicket]
}

func newBoxOffice(c processingunit.Config, owner processingunit.Owner, seats processingunit.TableOptions) *boxOffice {
	u := processingunit.NewWith("shop", c)
	b := &boxOffice{
		u, processingunit.Table[venue](u, "venues", owner), processingunit.Table[venueBuyer](u, "buyers", owner),
		processingunit.TableWith[venueSeat](u, "seats", owner, seats), processingunit.Table[venueTicket](u, "tickets", owner),
	}
	sellTicket.Handle(u, func(_ context.Context, tx *grid.Tx, r ticketRequest) (int64, error) {
		seat, err := b.seats.In(tx).First(grid.Template{"venue": r.Venue, "zone": "a"})
		if err != nil {
			return 0, err
		}
		seat.Sold++
		ticket := venueTicket{Venue: seat.Venue, Seat: seat.ID}
		err = errors.Join(b.seats.In(tx).Write(seat), b.tickets.In(tx).Insert(&ticket))
		return ticket.ID, err
	})
	return b
}

// resumeSink waits for both directions, and requires that entries and rows are equal.
func (s *tableSite) resumeSink(g *grid.Grid) {
	s.Helper()
	must(s, g.AlterSink(s.Context(), "shop", grid.SinkAlteration{Paused: new(false)}))
	must(s, errors.Join(g.FlushSink(s.Context(), "shop"), g.WaitReader(s.Context(), "shop")))
	s.wantMissing(g, 0)
}

// wantMissing requires that entries and rows are equal, except for some rows without an entry.
func (s *tableSite) wantMissing(g *grid.Grid, missing int64) {
	s.Helper()
	compared, err := g.VerifyReader(s.Context(), "shop")
	must(s, err)
	for _, c := range compared {
		if missing -= c.Missing; c.Extra+c.Different > 0 {
			s.Errorf("entries differ from their rows: %+v", c)
		}
	}
	if missing != 0 {
		s.Errorf("other rows are missing than expected: %+v", compared)
	}
}

// logLengths returns the last index in the log of each group that has partitions.
func (s *tableSite) logLengths(g *grid.Grid) (lengths []uint64) {
	var status struct {
		Groups []struct {
			Last       uint64 `json:"last"`
			Partitions int    `json:"partitions"`
		} `json:"groups"`
	}
	text, err := g.Inspect(s.Context(), g.Members()[0].ID, "status")
	must(s, errors.Join(err, json.Unmarshal(text, &status)))
	for _, group := range status.Groups {
		if group.Partitions > 0 {
			lengths = append(lengths, group.Last)
		}
	}
	return lengths
}

// In a grid of three groups, a sale with a search, a unique value and a foreign key uses one partition, and is one entry in the
// log of one group. A call whose key names another venue works too, but needs several.
func TestARoutedTransactionCommitsInOnePhase(t *testing.T) {
	t.Parallel()
	s, ctx, b := newSite(t, shared.Server(t)), t.Context(), newBoxOffice(processingunit.Config{}, processingunit.GridOwns, processingunit.TableOptions{})
	s.sql(venueSchema)
	s.config.Groups, s.config.Partitions, s.config.Dir = 3, 12, t.TempDir()
	g := s.open()
	must(t, b.Deploy(ctx, g))
	s.await("the constraints are verified", func() bool {
		def, _ := g.Router().State().Space("tickets")
		return !slices.ContainsFunc(def.Constraints, func(c space.Constraint) bool { return !c.Verified })
	})
	s.pause(g)
	calls := uint64(0)
	entries := func(r ticketRequest) (n uint64) {
		before := s.logLengths(g)
		id, err := sellTicket.Call(ctx, g, r)
		must(t, err)
		for i, length := range s.logLengths(g) {
			n += length - before[i]
		}
		_, err = b.tickets.Delete(ctx, grid.Keys{id, r.Venue})
		must(t, err)
		calls++
		return n
	}
	state := g.Router().State()
	groupOf := func(tag string) any { return state.Table[space.PartitionOf([]byte(tag), len(state.Table))] }
	groups := map[any]string{}
	for n := 1; n <= 9; n++ {
		name := fmt.Sprint("v", n)
		groups[groupOf(name)] = name
		// Background work can only add entries, so the least count is that of the sale.
		s.await("a sale of "+name+" is one log entry", func() bool { return entries(ticketRequest{name, name}) == 1 })
	}
	for _, name := range groups {
		if n := entries(ticketRequest{"v1", name}); groupOf(name) != groupOf("v1") && n < 2 {
			t.Errorf("a call across groups has counted %d log entries", n)
		}
	}
	if len(groups) != 3 {
		t.Errorf("the venues lie in %d groups", len(groups))
	}
	s.await("each call has searched one partition", func() bool {
		load, err := unitload.Read(ctx, g, "shop")
		return err == nil && len(load.Functions) == 1 && load.Functions[0].Cost.Calls == calls && load.Functions[0].Cost.Partitions == load.Functions[0].Cost.Runs
	})
	reservations := 0
	for e, err := range g.Query(ctx, private.ReservationSpace, nil, grid.QueryOptions{}) {
		must(t, err)
		if reservations++; space.PartitionOf(e.Key, 12) != space.PartitionOf(e.Value, 12) {
			t.Errorf("the reservation %q lies in another partition than its holder %q", e.Key, e.Value)
		}
	}
	if s.resumeSink(g); reservations != 9 {
		t.Errorf("%d reservations", reservations)
	}
}

// checkRules tries the constraints of the schema, whether or not they include the routing column.
func (b *boxOffice) checkRules(t *testing.T) {
	t.Helper()
	ctx := t.Context()
	insert := func(ticket venueTicket) error { _, err := b.tickets.Insert(ctx, &ticket); return err }
	buyer := func(venue, seat string) error {
		_, err := b.buyers.Write(ctx, venueBuyer{2, &venue, &seat})
		return err
	}
	removed := func(_ bool, err error) error { return err }
	for _, c := range []struct {
		what      string
		got, want error
	}{
		{"a ticket", insert(venueTicket{Venue: "v1", Seat: "a1", Barcode: new("x"), Buyer: new(int32(1))}), nil},
		{"its seat again", insert(venueTicket{Venue: "v1", Seat: "a1"}), grid.ErrDuplicate},
		{"its barcode in another venue", insert(venueTicket{Venue: "v2", Seat: "a1", Barcode: new("x")}), grid.ErrDuplicate},
		{"its seat in another venue", insert(venueTicket{Venue: "v2", Seat: "a1"}), nil},
		{"an unknown seat", insert(venueTicket{Venue: "v1", Seat: "z9"}), grid.ErrForeignKey},
		{"an unknown buyer", insert(venueTicket{Venue: "v1", Seat: "b1", Buyer: new(int32(7))}), grid.ErrForeignKey},
		{"the removal of a buyer with a ticket", removed(b.buyers.Delete(ctx, 1)), grid.ErrForeignKey},
		{"a buyer with an unknown seat", buyer("v1}", "b1"), grid.ErrForeignKey},
		{"a buyer with a seat", buyer("v2", "b1"), nil},
		{"the removal of that seat", removed(b.seats.Delete(ctx, grid.Keys{"v2", "b1"})), grid.ErrForeignKey},
		{"the removal of a venue with seats", removed(b.venues.Delete(ctx, venue{"v2"})), grid.ErrForeignKey},
		{"the removal of a seat with a ticket", removed(b.seats.Delete(ctx, grid.Keys{"v2", "a1"})), nil},
	} {
		if !errors.Is(c.got, c.want) {
			t.Errorf("%s: got %v, want %v", c.what, c.got, c.want)
		}
	}
	if got, err := b.venues.Read(ctx, "v2"); got.ID != "v2" || err != nil {
		t.Errorf("a key that is its own routing value has %+v: %v", got, err)
	}
	if n, err := b.tickets.Count(ctx, grid.Template{}); n != 1 || err != nil {
		t.Errorf("%d tickets are left: %v", n, err)
	}
}

// The tags alone declare the same constraints for a test without a database.
func TestRoutedTablesWithoutADatabase(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, b := t.Context(), newBoxOffice(processingunit.Config{}, processingunit.GridOwns, processingunit.TableOptions{})
		must(t, b.Deploy(ctx, c.Member(0)))
		written := func(_ grid.Version, err error) { must(t, err) }
		written(b.buyers.Write(ctx, venueBuyer{ID: 1}))
		for _, name := range []string{"v1", "v2"} {
			written(b.venues.Write(ctx, venue{name}))
			written(b.seats.Write(ctx, venueSeat{Venue: name, ID: "a1"}))
			written(b.seats.Write(ctx, venueSeat{Venue: name, ID: "b1"}))
		}
		b.checkRules(t)
	})
}

// Values with braces, separators or no text either keep their rows apart or are refused, in both directions. So is a change of the
// routing column, and one value may have most rows.
func TestRoutedTablesTakeOddValues(t *testing.T) {
	t.Parallel()
	s, ctx, b := newSite(t, shared.Server(t)), t.Context(), newBoxOffice(processingunit.Config{}, processingunit.GridOwns, processingunit.TableOptions{})
	s.sql(venueSchema + `; INSERT INTO seats SELECT 'v9', n, 'large' FROM generate_series(1, 3000) n; INSERT INTO seats VALUES ('v3', '{v4}x', 'loaded')`)
	s.config.Groups = 2
	g := s.open()
	must(t, b.Deploy(ctx, g))
	b.checkRules(t)
	var odd []venueSeat
	for _, name := range []string{"a{b", `a:b\`, "{"} {
		_, err := b.venues.Write(ctx, venue{name})
		must(t, err)
		for _, id := range []string{"x", "{" + name + "}x", "y}:{", ""} {
			odd = append(odd, venueSeat{Venue: name, ID: id, Zone: id})
			_, errSeat := b.seats.Insert(ctx, &odd[len(odd)-1])
			_, err := b.tickets.Insert(ctx, &venueTicket{Venue: name, Seat: id})
			must(t, errors.Join(errSeat, err))
		}
	}
	for _, want := range append(odd, venueSeat{Venue: "v3", ID: "{v4}x", Zone: "loaded"}) {
		for _, key := range []any{want, grid.Keys{want.Venue, want.ID}, grid.RoutedKey{Routing: want.Venue, Key: want.ID}} {
			if got, err := b.seats.Read(ctx, key); got != want || err != nil {
				t.Errorf("the key %+v has %+v: %v", key, got, err)
			}
		}
	}
	for _, name := range []string{"", "{}y"} {
		_, errSeat := b.seats.Write(ctx, venueSeat{Venue: name, ID: "x"})
		_, errVenue := b.venues.Write(ctx, venue{name})
		_, errDelete := b.seats.Delete(ctx, grid.Keys{name, ":{"}) // spelled like that of ("{", "y}:{")
		for _, err := range []error{errSeat, errVenue, errDelete} {
			wantInvalid(t, err, "the routing field", "cannot hold")
		}
	}
	_, err := b.seats.Change(ctx, grid.Keys{"v3", "a1"}, grid.Set("venue", "v4"))
	wantInvalid(t, err, `"venue" holds the entry's key`)
	if n, err := b.seats.Count(ctx, grid.Template{"venue": "v9", "zone": "large"}); n != 3000 || err != nil {
		t.Errorf("the large venue has %d seats: %v", n, err)
	}
	s.resumeSink(g)

	s.sql(`UPDATE seats SET venue = 'v4', id = 'moved' WHERE (venue, id) = ('v3', 'b1'); INSERT INTO venues VALUES (''), ('a}b'); INSERT INTO seats VALUES ('a}b', 'x')`)
	reported := func(want bool) func() bool {
		return func() bool {
			all, err := g.Readers(ctx)
			return err == nil && strings.Contains(fmt.Sprintf("%+v", all), "rows that cannot be entries") == want
		}
	}
	must(t, g.WaitReader(ctx, "shop"))
	s.await("the rows that cannot be routed are reported", reported(true))
	s.wantMissing(g, 3)
	s.sql(`UPDATE seats SET venue = 'v5' WHERE venue = 'a}b'; DELETE FROM venues WHERE id IN ('', 'a}b')`)
	s.await("those are settled", reported(false))
	s.resumeSink(g)
	if _, err := b.seats.Read(ctx, grid.Keys{"v4", "moved"}); err != nil {
		t.Errorf("the seat that SQL has moved: %v", err)
	}
}

// Shared routed tables add to counters, undo a conflict, and wait for what only the database checks.
func TestRoutedTablesAreShared(t *testing.T) {
	t.Parallel()
	s, ctx := newSite(t, shared.Server(t)), t.Context()
	s.sql(venueSchema + `; CREATE FUNCTION known(code text) RETURNS boolean LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN code <> ''bad''; END';
		ALTER TABLE venues ADD CONSTRAINT known_venue CHECK (known(id))`)
	s.config.Groups = 2
	b := newBoxOffice(processingunit.Config{WaitForDatabase: true}, processingunit.Shared, processingunit.TableOptions{Counters: []string{"sold"}})
	rejections := make(chan processingunit.Rejection, 8)
	for _, name := range []string{"seats", "tickets"} {
		processingunit.OnRejected(b.Unit, name, func(_ context.Context, _ *grid.Tx, r processingunit.Rejection) error {
			rejections <- r
			return nil
		}, processingunit.WorkOptions{})
	}
	g := s.open()
	must(t, b.Deploy(ctx, g))
	if _, err := b.venues.Write(ctx, venue{"bad"}); !errors.Is(err, grid.ErrCheck) {
		t.Errorf("a venue that the database refuses: %v", err)
	}
	if _, err := b.venues.Write(ctx, venue{"good"}); err != nil || s.sql("SELECT count(*) FROM venues") != "10" {
		t.Errorf("a venue that it takes: %v", err)
	}
	s.pause(g)
	for _, name := range []string{"v1", "v2"} {
		_, err := sellTicket.Call(ctx, g, ticketRequest{name, name})
		must(t, err)
	}
	s.sql(`UPDATE seats SET sold = sold + 10 WHERE id = 'a1'; INSERT INTO tickets (venue, seat, barcode) VALUES ('v2', 'a1', 'sql')`)
	s.resumeSink(g)
	select {
	case r := <-rejections:
		if !strings.HasPrefix(string(r.Writes[0].Key), "{v2}") {
			t.Errorf("the rejection is %+v", r)
		}
	case <-time.After(time.Minute):
		t.Fatal("the sale of the seat that SQL has sold is not rejected")
	}
	const sales = "SELECT string_agg(concat(venue, ':', sold, barcode), ' ' ORDER BY venue) FROM seats JOIN tickets USING (venue) WHERE seats.id = seat"
	if got := s.sql(sales); got != "v1:11 v2:10sql" {
		t.Errorf("the tables have %q", got)
	}
}

// A table that the database owns is routed when it loads, follows and looks up a miss. Its routing cannot be added, removed or put on a
// column outside its key, until it is loaded anew.
func TestTheRoutingOfATableIsFixed(t *testing.T) {
	type plainSeat struct {
		Venue string `grid:"venue,key"`
		ID    string `grid:"id,key"`
	}
	type zonedSeat struct {
		Venue string `grid:"venue,key"`
		ID    string `grid:"id,key"`
		Zone  string `grid:"zone,routing"`
	}
	t.Parallel()
	s, ctx := newSite(t, shared.Server(t)), t.Context()
	s.sql(venueSchema)
	g := s.open()
	worker, err := grid.Dial(ctx, s.config.Listen)
	must(t, err)
	defer worker.Close()
	zoned, _ := only[zonedSeat]("seats", processingunit.DatabaseOwns)
	wantInvalid(t, zoned.Deploy(ctx, g), "column zone is not in the key of table seats (venue, id)")
	plain, _ := only[plainSeat]("seats", processingunit.DatabaseOwns)
	must(t, plain.Deploy(ctx, g))
	routed, _ := only[venueSeat]("seats", processingunit.DatabaseOwns)
	wantInvalid(t, routed.DeployWorkers(ctx, worker), "venueSeat is routed by venue, and space seats is not routed", "spacegrid reader remove shop")

	plain.Drain()
	must(t, errors.Join(g.RemoveReader(ctx, "shop", false), g.DropSpace(ctx, "seats")))
	u := processingunit.New("shop")
	seats := processingunit.Table[venueSeat](u, "seats", processingunit.DatabaseOwns)
	missed := processingunit.TableWith[venueTicket](u, "tickets", processingunit.DatabaseOwns, processingunit.TableOptions{OnMiss: true})
	must(t, u.Deploy(ctx, g))
	s.sql(`UPDATE seats SET venue = 'v2', id = 'moved' WHERE (venue, id) = ('v1', 'b1'); INSERT INTO tickets VALUES (7, 'v2', 'moved')`)
	must(t, g.WaitReader(ctx, "shop"))
	ticket, errTicket := missed.Read(ctx, grid.Keys{7, "v2"})
	_, errMoved := seats.Read(ctx, grid.Keys{"v2", ticket.Seat})
	must(t, errors.Join(errTicket, errMoved))
	s.wantMissing(g, 0)
	plain, _ = only[plainSeat]("seats", processingunit.DatabaseOwns)
	wantInvalid(t, plain.DeployWorkers(ctx, worker), "plainSeat is not routed, and space seats is routed by venue")
}

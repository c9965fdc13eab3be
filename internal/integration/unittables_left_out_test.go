package integration_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/unittables"
	"github.com/spacegrid/spacegrid/internal/encoding/waitrule"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/processingunit"
)

// awaitLeftOut waits until the reader counts some rows as left out.
func (s *tableSite) awaitLeftOut(g *grid.Grid, rows int) {
	s.Helper()
	s.await(fmt.Sprint(rows, " rows are left out"), func() bool {
		all, err := g.Readers(s.Context())
		return err == nil && len(all) == 1 && all[0].DeadLetters == rows
	})
	must(s, g.WaitReader(s.Context(), "shop"))
}

func (s *tableSite) wantRefusal(what string, got, want error) {
	s.Helper()
	if !errors.Is(got, want) {
		s.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// The rows that a routed table leaves out keep their unique values and their parents, whether the load or the log has brought
// them, and after a restart. Once they are corrected or deleted, they are no longer counted, and no write waits.
func TestRowsThatAreLeftOutCountForConstraints(t *testing.T) {
	t.Parallel()
	s, ctx := newSite(t, shared.Server(t)), t.Context()
	s.sql(venueSchema + `; INSERT INTO buyers VALUES (2), (3); INSERT INTO venues VALUES ('x}y'); INSERT INTO seats VALUES ('x}y', 'a1'), ('x}y', 'b1');
		INSERT INTO tickets (venue, seat, barcode, buyer) VALUES ('x}y', 'a1', 'loaded', 2), ('v1', 'b1', 'moved', 3)`)
	s.config.Dir = t.TempDir()
	var g *grid.Grid
	var b *boxOffice
	start := func() {
		g, b = s.open(), newBoxOffice(processingunit.Config{WaitForDatabase: true}, processingunit.GridOwns, processingunit.TableOptions{})
		must(t, b.Deploy(ctx, g))
	}
	taken := func(barcode string, buyer int) {
		t.Helper()
		_, err := b.tickets.Insert(ctx, &venueTicket{Venue: "v2", Seat: "a1", Barcode: &barcode})
		s.wantRefusal("the barcode "+barcode, err, grid.ErrDuplicate)
		_, err = b.buyers.Delete(ctx, buyer)
		s.wantRefusal("the removal of its buyer", err, grid.ErrForeignKey)
	}
	waits := func(name string) bool {
		def, _ := g.Router().State().Space(name)
		return private.Space.Waits(&def.Source).Concerns(waitrule.AllWrites, func(string) bool { return true })
	}
	corrected := func(statements string) {
		t.Helper()
		s.sql(statements)
		s.awaitLeftOut(g, 0)
		if slices.ContainsFunc([]string{"venues", "seats", "tickets", "buyers"}, waits) {
			t.Error("writes still wait for the database")
		}
	}
	start()
	taken("loaded", 2)
	s.awaitLeftOut(g, 4)
	corrected(`DELETE FROM seats WHERE venue = 'x}y'; DELETE FROM venues WHERE id = 'x}y'`)

	s.sql(`INSERT INTO venues VALUES (''); INSERT INTO seats VALUES ('', 'b1'); UPDATE tickets SET venue = '' WHERE barcode = 'moved'`)
	must(t, g.WaitReader(ctx, "shop"))
	taken("moved", 3)
	must(t, g.Close())
	start()
	s.awaitLeftOut(g, 3)
	taken("moved", 3)
	corrected(`UPDATE tickets SET venue = 'v1'; DELETE FROM seats WHERE venue = ''; DELETE FROM venues WHERE id = ''`)
	taken("moved", 3)
	s.resumeSink(g)
}

// The same holds without routing, for rows that are too large or have no valid key. In a table that is not followed, a corrected
// row is left out until it has an entry.
func TestUnroutedTablesLeaveOutRows(t *testing.T) {
	type note struct {
		ID   string  `grid:"id,key"`
		Code *string `grid:"code"`
	}
	for _, follow := range []bool{false, true} {
		t.Run(fmt.Sprint("follow=", follow), func(t *testing.T) {
			t.Parallel()
			s, ctx := newSite(t, shared.Server(t)), t.Context()
			const unfit = `INSERT INTO notes VALUES ('', 'keyless', ''), ('large', 'large', repeat('x', 1100000))`
			if s.sql(`CREATE TABLE notes (id text PRIMARY KEY, code varchar(9) UNIQUE, body text)`); !follow {
				s.sql(unfit)
			}
			g := s.open()
			settings := fmt.Sprintf("{dsn: %q, tables: [{table: notes, owner: grid, wait: true, follow: %t%%s}]}", s.keeper.From, follow)
			must(t, errors.Join(g.AddReader(ctx, "shop", s.keeper.Kind, fmt.Sprintf(settings, "")), g.WaitReader(ctx, "shop")))
			if follow {
				s.sql(unfit)
			}
			s.awaitLeftOut(g, 2)
			must(t, g.AlterReader(ctx, "shop", fmt.Sprintf(settings, ", id_reserve: 0"), false))
			if def, _ := g.Router().State().Space("notes"); !strings.Contains(private.Space.Waits(&def.Source).Encoded(), "notes_pkey") {
				t.Error("an alteration has ended the wait of inserts")
			}
			must(t, g.WaitReader(ctx, "shop"))
			notes, err := grid.OpenSpace[note](ctx, g, "notes")
			must(t, err)
			for _, n := range []note{{"new", new("keyless")}, {"new", new("large")}, {"large", nil}} {
				_, err := notes.Insert(ctx, &n)
				s.wantRefusal("the insert of "+n.ID, err, grid.ErrDuplicate)
			}

			if s.sql(`DELETE FROM notes WHERE id = ''; UPDATE notes SET body = ''`); !follow {
				s.await("the letter says what is left to do", func() bool {
					for e, err := range g.Query(ctx, "spacegrid.readers", nil, grid.QueryOptions{}) {
						if err == nil && strings.Contains(string(e.Value), "its table is not followed") {
							return true
						}
					}
					return false
				})
				s.awaitLeftOut(g, 1)
				s.sql(`DELETE FROM notes`)
			}
			s.awaitLeftOut(g, 0)
			s.wantMissing(g, 0)
		})
	}
}

// A member with the routed version waits through the steps that its error names, and then loads the tables anew. One of them may
// have another owner by then, and it keeps its rows.
func TestRoutingIsAddedToLoadedTables(t *testing.T) {
	type plainSeat struct {
		Venue string `grid:"venue,key"`
		ID    string `grid:"id,key"`
	}
	type plainVenue struct {
		ID string `grid:"id,key"`
	}
	t.Parallel()
	s, ctx := newSite(t, shared.Server(t)), t.Context()
	s.sql(venueSchema)
	g := s.open()
	plain, _ := only[plainSeat]("seats", processingunit.GridOwns)
	venues := processingunit.Table[plainVenue](plain, "venues", processingunit.GridOwns)
	buyers := processingunit.Table[venueBuyer](plain, "buyers", processingunit.GridOwns)
	must(t, plain.Deploy(ctx, g))
	_, errVenue := venues.Write(ctx, plainVenue{"new"})
	_, errBuyer := buyers.Write(ctx, venueBuyer{ID: 2})
	must(t, errors.Join(errVenue, errBuyer))
	plain.Drain()

	version := func() (*processingunit.Unit, *grid.Space[venueSeat]) {
		u, seats := only[venueSeat]("seats", processingunit.GridOwns)
		processingunit.Table[venue](u, "venues", processingunit.GridOwns)
		processingunit.Table[venueBuyer](u, "buyers", processingunit.DatabaseOwns)
		return u, seats
	}
	worker, err := grid.Dial(ctx, s.config.Listen)
	must(t, err)
	defer worker.Close()
	refused, _ := version()
	err = refused.DeployWorkers(ctx, worker)
	if wantInvalid(t, err, "space seats is not routed", "space venues is not routed", "for each of buyers, seats, venues"); strings.Count(err.Error(), "reader remove shop") != 1 {
		t.Errorf("the steps are not given once: %v", err)
	}

	routed, seats := version()
	deploying, cancel := context.WithCancel(ctx)
	defer cancel()
	deployed := make(chan error, 1)
	go func() { deployed <- routed.Deploy(deploying, g) }()
	answered := func(text string) {
		t.Helper()
		s.await("the member is told: "+text, func() bool {
			if len(deployed) > 0 {
				t.Fatalf("the member has not waited: %v", <-deployed)
			}
			for e, err := range g.Query(ctx, unittables.Space, nil, grid.QueryOptions{}) {
				if err == nil && strings.Contains(string(e.Value), text) {
					return true
				}
			}
			return false
		})
	}
	must(t, g.RemoveReader(ctx, "shop", false))
	answered("anew: run spacegrid space drop")
	must(t, errors.Join(g.DropSpace(ctx, "seats"), g.DropSpace(ctx, "venues")))
	answered("has entries")
	must(t, g.DropSpace(ctx, "buyers"))
	s.await("the member has deployed the unit", func() bool { return len(deployed) > 0 })
	must(t, <-deployed)
	_, err = seats.Write(ctx, venueSeat{Venue: "new", ID: "a1"})
	must(t, err)
	if s.resumeSink(g); s.sql("SELECT count(*) FROM buyers") != "2" {
		t.Error("the table that the database now owns has lost rows")
	}
}

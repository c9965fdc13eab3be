package main

import (
	"context"
	"time"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// tables has a space for each table.
type tables struct {
	Shows      *grid.Space[Show]
	Categories *grid.Space[Category]
	Films      *grid.Space[Film]
	Payments   *grid.Space[Payment]
	SalesSeats *grid.Space[SalesSeat]
}

// declareTables makes the spaces, their reader and their sink. A deployment compares each struct with its table.
func declareTables(u *processingunit.Unit) *tables {
	return &tables{
		Shows:      processingunit.Table[Show](u, "Shows", processingunit.GridOwns),
		Categories: processingunit.TableWith[Category](u, "categories", processingunit.GridOwns, processingunit.TableOptions{Omit: []string{"api_key"}}),
		Films:      processingunit.Table[Film](u, "films", processingunit.GridOwns),
		Payments:   processingunit.Table[Payment](u, "payments", processingunit.GridOwns),
		SalesSeats: processingunit.TableWith[SalesSeat](u, "seats", processingunit.GridOwns, processingunit.TableOptions{Table: "sales.seats"}),
	}
}

// counters returns the method Count of each space, by its name.
func (t *tables) counters() map[string]func(context.Context, grid.Filter) (int64, error) {
	return map[string]func(context.Context, grid.Filter) (int64, error){
		"Shows":      t.Shows.Count,
		"categories": t.Categories.Count,
		"films":      t.Films.Count,
		"payments":   t.Payments.Count,
		"seats":      t.SalesSeats.Count,
	}
}

// Show is a row of the table Shows.
//
// Column a,b is left out: a tag cannot hold its name.
type Show struct {
	_ struct{} `grid:"Shows_type_check" check:"type in ('2d', '3d')"`

	Id       string        `grid:"Id,key,auto,uuid"`
	Type     string        `grid:"type,notnull,maxlen=4"`
	FirstDay time.Time     `grid:"first day,notnull,date,unique=one_a_day:1"`
	Starts   *string       `grid:"starts,timeofday,unique=one_a_day:2"`
	X2nd     *string       `grid:"2nd,maxlen=2"`
	Lasts    *string       `grid:"lasts"`
	Original grid.Original `grid:"-" json:"-"`
}

// Category is a row of the table categories.
//
// Column api_key of table categories looks like a secret, so Omit keeps it out of the grid.
// Column place is left out: its type point3 has no mapping, or the role may not select it.
type Category struct {
	ID       int16         `grid:"id,key,auto"`
	Name     string        `grid:"name,notnull,maxlen=15,unique"`
	Picture  []byte        `grid:"picture"`
	Original grid.Original `grid:"-" json:"-"`
}

// Film is a row of the table films.
//
// No tag declares the check films_title_check: (lower(title) <> 'untitled'::text)
type Film struct {
	_ struct{} `grid:"films_rate_check" check:"(rate >= 0) AND (rate < 50.5)"`

	FilmID     int32            `grid:"film_id,key,auto"`
	Title      string           `grid:"title,notnull"`
	CategoryID *int16           `grid:"category_id,references=categories,ondelete=setnull"`
	SequelOf   *int32           `grid:"sequel_of,references=films"`
	Released   *int32           `grid:"released"`
	Rate       *decimal.Decimal `grid:"rate,omitzero,decimal=4:2"`
	Rating     *string          `grid:"rating,omitzero,enum=G|PG-13|R"`
	Active     *bool            `grid:"active,omitzero"`
	Features   []string         `grid:"features"`
	Words      *string          `grid:"words"`
	Extra      any              `grid:"extra"`
	Score      *float32         `grid:"score"`
	Copies     *int64           `grid:"copies"`
	Updated    time.Time        `grid:"updated,omitzero"`
	Shout      *string          `grid:"shout,omitzero"`
	Original   grid.Original    `grid:"-" json:"-"`
}

// Payment is a row of the table payments.
type Payment struct {
	Paid     time.Time       `grid:"paid,key"`
	ID       int32           `grid:"id,key,auto"`
	Seat     int32           `grid:"seat,notnull,references=seats:2,ondelete=cascade"`
	SeatRow  int32           `grid:"seat_row,notnull,references=seats:1"`
	Amount   decimal.Decimal `grid:"amount,notnull,decimal"`
	Original grid.Original   `grid:"-" json:"-"`
}

// SalesSeat is a row of the table sales.seats.
type SalesSeat struct {
	_ struct{} `grid:"seats_check" check:"seat_no <= row_no"`
	_ struct{} `grid:"seats_state_check" check:"state <> 'gone'"`

	RowNo    int32         `grid:"row_no,key"`
	SeatNo   int32         `grid:"seat_no,key"`
	State    *string       `grid:"state"`
	Original grid.Original `grid:"-" json:"-"`
}

package tpcc

import (
	"context"
	"errors"
	"net/url"
	"strconv"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/internal/proof/apps/peer"
)

func declarePeer(s *peer.Server) {
	peer.Route[orderRequest, orderResponse]{
		Pattern: orderRoute, Statements: orderByStatements,
		Function: func(ctx context.Context, db *pgx.Conn, c peer.Call[orderRequest]) pgx.Row {
			r := c.Request
			items, suppliers, quantities := r.columns()
			return db.QueryRow(ctx, "SELECT place_order($1, $2, $3, $4, $5, $6, $7, $8)", c.ID, r.Warehouse, r.District, r.Customer, r.allLocal(), items, suppliers, quantities)
		},
	}.Add(s)
	peer.Route[paymentRequest, paymentResponse]{
		Pattern: paymentRoute, Statements: payByStatements,
		Function: func(ctx context.Context, db *pgx.Conn, c peer.Call[paymentRequest]) pgx.Row {
			r := c.Request
			return db.QueryRow(ctx, "SELECT pay($1, $2, $3, $4, $5, $6, $7, $8)", c.ID, r.Warehouse, r.District, r.Home, r.HomeDistrict, r.Customer, r.Last, r.Amount.String())
		},
	}.Add(s)
	peer.Route[statusRequest, statusResponse]{
		Pattern: statusRoute, Statements: statusByStatements,
		FromQuery: func(q url.Values) (r statusRequest, err error) {
			r.Last = q.Get("last")
			err = errors.Join(parse(q, "warehouse", &r.Warehouse), parse(q, "district", &r.District), parse(q, "customer", &r.Customer))
			return r, err
		},
		Function: func(ctx context.Context, db *pgx.Conn, c peer.Call[statusRequest]) pgx.Row {
			return db.QueryRow(ctx, "SELECT order_status($1, $2, $3, $4)", c.Request.Warehouse, c.Request.District, c.Request.Customer, c.Request.Last)
		},
	}.Add(s)
	peer.Route[deliveryRequest, deliveryResponse]{
		Pattern: deliveryRoute, Statements: deliverByStatements,
		Function: func(ctx context.Context, db *pgx.Conn, c peer.Call[deliveryRequest]) pgx.Row {
			return db.QueryRow(ctx, "SELECT deliver($1, $2, $3)", c.ID, c.Request.Warehouse, c.Request.Carrier)
		},
	}.Add(s)
	peer.Route[levelRequest, levelResponse]{
		Pattern: levelRoute, Statements: levelByStatements,
		FromQuery: func(q url.Values) (r levelRequest, err error) {
			err = errors.Join(parse(q, "warehouse", &r.Warehouse), parse(q, "district", &r.District), parse(q, "threshold", &r.Threshold))
			return r, err
		},
		Function: func(ctx context.Context, db *pgx.Conn, c peer.Call[levelRequest]) pgx.Row {
			return db.QueryRow(ctx, "SELECT stock_level($1, $2, $3)", c.Request.Warehouse, c.Request.District, c.Request.Threshold)
		},
	}.Add(s)
}

// parse reads a number from a query, if it is there.
func parse(q url.Values, name string, into *int32) error {
	if !q.Has(name) {
		return nil
	}
	n, err := strconv.ParseInt(q.Get(name), 10, 32)
	*into = int32(n)
	return err
}

// columns returns the lines as arrays.
func (r orderRequest) columns() (items, suppliers, quantities []int32) {
	for _, l := range r.Lines {
		items, suppliers, quantities = append(items, l.Item), append(suppliers, l.Supplier), append(quantities, l.Quantity)
	}
	return items, suppliers, quantities
}

// collect returns the callback for QueuedQuery.Query that scans all rows into structs.
func collect[T any](into *[]T) func(pgx.Rows) error {
	return func(rows pgx.Rows) (err error) {
		*into, err = pgx.CollectRows(rows, pgx.RowToStructByPos[T])
		return err
	}
}

func orderByStatements(ctx context.Context, tx *peer.Tx, c peer.Call[orderRequest]) (answer orderResponse, err error) {
	r := c.Request
	var discount, taxes decimal.Decimal
	tx.Queue(string(beginOrder), r.Warehouse, r.District, r.Customer, len(r.Lines), r.allLocal()).QueryRow(peer.Into(&answer.Order, &discount, &taxes))
	if err := tx.Send(ctx); err != nil {
		return answer, err
	}
	items, suppliers, quantities := r.columns()
	tx.Queue(string(soldLines), r.Warehouse, r.District, answer.Order, items, suppliers, quantities).Query(collect(&answer.Lines))
	if err := tx.Send(ctx); err != nil {
		return answer, err
	}
	if len(answer.Lines) < len(r.Lines) {
		return answer, peer.RefusalError(unknownItem)
	}
	answer.Total = totalOf(answer.Lines, discount, taxes)
	return answer, nil
}

// customerID returns id, or without one that of the customer with a last name.
func customerID(ctx context.Context, tx *peer.Tx, w, d, id int32, last string) (int32, error) {
	if id != 0 {
		return id, nil
	}
	tx.Queue(string(customerByName), w, d, last).QueryRow(peer.Into(&id))
	err := tx.Send(ctx)
	return id, err
}

func payByStatements(ctx context.Context, tx *peer.Tx, c peer.Call[paymentRequest]) (answer paymentResponse, err error) {
	r, amount := c.Request, c.Request.Amount.String()
	if answer.Customer, err = customerID(ctx, tx, r.Home, r.HomeDistrict, r.Customer, r.Last); err != nil {
		return answer, err
	}
	tx.Queue(string(chargeCustomer), r.Warehouse, r.District, r.Home, r.HomeDistrict, answer.Customer, amount).
		QueryRow(peer.Into(&answer.Last, &answer.Address, &answer.Balance))
	if err := tx.Send(ctx); err != nil {
		return answer, err
	}
	tx.Queue(string(recordPayment), r.Warehouse, r.District, r.Home, r.HomeDistrict, answer.Customer, amount)
	return answer, nil
}

func statusByStatements(ctx context.Context, tx *peer.Tx, c peer.Call[statusRequest]) (answer statusResponse, err error) {
	r := c.Request
	id, err := customerID(ctx, tx, r.Warehouse, r.District, r.Customer, r.Last)
	if err != nil {
		return answer, err
	}
	tx.Queue(string(latestOrder), r.Warehouse, r.District, id).QueryRow(peer.Into(&answer.Balance, &answer.Order, &answer.Carrier))
	if err := tx.Send(ctx); err != nil {
		return answer, err
	}
	tx.Queue(string(orderLines), r.Warehouse, r.District, answer.Order).Query(collect(&answer.Lines))
	err = tx.Send(ctx)
	return answer, err
}

func deliverByStatements(ctx context.Context, tx *peer.Tx, c peer.Call[deliveryRequest]) (answer deliveryResponse, err error) {
	for d := 1; d <= districts; d++ {
		tx.Queue(string(deliverOldest), c.Request.Warehouse, d, c.Request.Carrier).Exec(func(updated pgconn.CommandTag) error {
			answer.Delivered += int(updated.RowsAffected())
			return nil
		})
	}
	err = tx.Send(ctx)
	return answer, err
}

func levelByStatements(ctx context.Context, tx *peer.Tx, c peer.Call[levelRequest]) (answer levelResponse, err error) {
	tx.Queue(string(lowStock), c.Request.Warehouse, c.Request.District, c.Request.Threshold).QueryRow(peer.Into(&answer.Low))
	err = tx.Send(ctx)
	return answer, err
}

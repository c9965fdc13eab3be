package concert

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/internal/proof/apps/peer"
)

// taskBatch is how many timers or payments the peer takes at once.
const taskBatch = 256

// peerSchema has the steps of the methods. As there, the unique constraint refuses a second buyer.
const peerSchema = `
CREATE TABLE timers (order_id bigint PRIMARY KEY, due timestamptz NOT NULL);
CREATE INDEX ON timers (due);
CREATE TABLE payments (order_id bigint PRIMARY KEY, token text NOT NULL, attempts integer NOT NULL DEFAULT 0, due timestamptz NOT NULL DEFAULT now());
CREATE INDEX ON payments (due);

CREATE FUNCTION hold(request text, buyer text, seat_section text, seat_number integer, lasts interval, search boolean)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE answer text := recorded(request); seat_price numeric; customer bigint; o orders;
BEGIN
	IF answer IS NOT NULL THEN RETURN answer; END IF;
	SELECT price INTO STRICT seat_price FROM seats WHERE section = seat_section AND number = seat_number;
	IF search THEN SELECT id INTO customer FROM customers WHERE email = buyer; END IF;
	IF customer IS NULL THEN INSERT INTO customers (email) VALUES (buyer) RETURNING id INTO customer; END IF;
	INSERT INTO orders (customer_id, section, number, price, status)
		VALUES (customer, seat_section, seat_number, seat_price, 'held') RETURNING * INTO o;
	INSERT INTO timers VALUES (o.id, now() + lasts);
	answer := row_to_json(o);
	INSERT INTO requests (id, response) VALUES (request, answer);
	RETURN answer;
END $$;

CREATE FUNCTION pay(request text, buyer text, wanted bigint, card text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE answer text := recorded(request); o orders;
BEGIN
	IF answer IS NOT NULL THEN RETURN answer; END IF;
	UPDATE orders SET status = 'paying'
		WHERE id = wanted AND status = 'held' AND customer_id = (SELECT id FROM customers WHERE email = buyer) RETURNING * INTO STRICT o;
	INSERT INTO payments (order_id, token) VALUES (wanted, card);
	answer := row_to_json(o);
	INSERT INTO requests (id, response) VALUES (request, answer);
	RETURN answer;
END $$;`

// peerOrder is the peer's response.
type peerOrder struct {
	ID         int64  `json:"id"`
	CustomerID int64  `json:"customer_id"`
	Section    string `json:"section"`
	Number     int32  `json:"number"`
	Price      string `json:"price"`
	Status     string `json:"status"`
}

func (v variant) peer() peer.Application {
	return peer.Application{Schema: peerSchema, Declare: func(s *peer.Server) {
		peer.Route[hold, peerOrder]{
			Pattern: "POST /holds",
			Function: func(ctx context.Context, db *pgx.Conn, c peer.Call[hold]) pgx.Row {
				return db.QueryRow(ctx, "SELECT hold($1, $2, $3, $4, $5, $6)", c.ID, c.User, c.Request.Section, c.Request.Number, v.holdTime(), !v.noSearch)
			},
			Statements: v.holdByStatements,
		}.Add(s)
		peer.Route[payment, peerOrder]{
			Pattern: "POST /payments",
			Function: func(ctx context.Context, db *pgx.Conn, c peer.Call[payment]) pgx.Row {
				return db.QueryRow(ctx, "SELECT pay($1, $2, $3, $4)", c.ID, c.User, c.Request.Order, c.Request.Token)
			},
			Statements: payByStatements,
		}.Add(s)
		s.Background(expireHolds)
		s.Background(collectPayments)
	}}
}

func (v variant) holdByStatements(ctx context.Context, tx *peer.Tx, c peer.Call[hold]) (peerOrder, error) {
	o := peerOrder{Section: c.Request.Section, Number: c.Request.Number, Status: "held"}
	tx.Queue("SELECT price FROM seats WHERE section = $1 AND number = $2", o.Section, o.Number).QueryRow(peer.Into(&o.Price))
	customer := `WITH known AS (SELECT id FROM customers WHERE email = $1),
		added AS (INSERT INTO customers (email) SELECT $1 WHERE NOT EXISTS (TABLE known) RETURNING id)
		TABLE known UNION ALL TABLE added`
	if v.noSearch {
		customer = "INSERT INTO customers (email) VALUES ($1) RETURNING id"
	}
	tx.Queue(customer, c.User).QueryRow(peer.Into(&o.CustomerID))
	if err := tx.Send(ctx); err != nil {
		return o, err
	}
	tx.Queue("INSERT INTO orders (customer_id, section, number, price, status) VALUES ($1, $2, $3, $4, 'held') RETURNING id",
		o.CustomerID, o.Section, o.Number, o.Price).QueryRow(peer.Into(&o.ID))
	if err := tx.Send(ctx); err != nil {
		return o, err
	}
	tx.Queue("INSERT INTO timers VALUES ($1, now() + $2::interval)", o.ID, v.holdTime())
	return o, nil
}

func payByStatements(ctx context.Context, tx *peer.Tx, c peer.Call[payment]) (peerOrder, error) {
	o := peerOrder{ID: c.Request.Order, Status: "paying"}
	tx.Queue(`UPDATE orders SET status = 'paying' WHERE id = $1 AND status = 'held' AND customer_id = (SELECT id FROM customers WHERE email = $2)
		RETURNING customer_id, section, number, price`, o.ID, c.User).QueryRow(peer.Into(&o.CustomerID, &o.Section, &o.Number, &o.Price))
	if err := tx.Send(ctx); err != nil {
		return o, err
	}
	tx.Queue("INSERT INTO payments (order_id, token) VALUES ($1, $2)", o.ID, c.Request.Token)
	return o, nil
}

// expireHolds takes the timers that are due, and frees the seats that are still only held, in one statement.
func expireHolds(ctx context.Context, db *pgxpool.Pool) (more bool, err error) {
	var fired int
	err = db.QueryRow(ctx, `WITH fired AS (
			DELETE FROM timers WHERE order_id = ANY (ARRAY(
				SELECT order_id FROM timers WHERE due <= now() ORDER BY due LIMIT $1 FOR UPDATE SKIP LOCKED)) RETURNING order_id),
		freed AS (DELETE FROM orders WHERE id = ANY (ARRAY(TABLE fired)) AND status = 'held')
		SELECT count(*) FROM fired`, taskBatch).Scan(&fired)
	return fired == taskBatch, err
}

// collectPayments leases a batch of payments, charges them outside of any transaction, and stores the outcomes together.
func collectPayments(ctx context.Context, db *pgxpool.Pool) (more bool, err error) {
	rows, err := db.Query(ctx, `UPDATE payments p SET due = now() + interval '10 seconds', attempts = attempts + 1
		WHERE order_id = ANY (ARRAY(SELECT order_id FROM payments WHERE due <= now() ORDER BY due LIMIT $1 FOR UPDATE SKIP LOCKED))
		RETURNING order_id, order_id::text, token, (SELECT price FROM orders WHERE id = p.order_id)`, taskBatch)
	if err != nil {
		return false, err
	}
	type leased struct {
		Order      int64
		Key, Token string
		Price      decimal.Decimal
	}
	jobs, err := pgx.CollectRows(rows, pgx.RowToStructByPos[leased])
	if err != nil || len(jobs) == 0 {
		return false, err
	}
	var paid, declined []int64
	for _, job := range jobs {
		switch accepted, failed := charge(ctx, job.Key, job.Token, job.Price); {
		case failed != nil:
			err = errors.Join(err, failed)
		case accepted:
			paid = append(paid, job.Order)
		default:
			declined = append(declined, job.Order)
		}
	}
	var b pgx.Batch // runs as one implicit transaction
	b.Queue("UPDATE orders SET status = 'paid' WHERE id = ANY ($1)", paid)
	b.Queue("DELETE FROM orders WHERE id = ANY ($1) AND status = 'paying'", declined)
	b.Queue("DELETE FROM payments WHERE order_id = ANY ($1::bigint[] || $2::bigint[])", paid, declined)
	return len(jobs) == taskBatch, errors.Join(err, db.SendBatch(ctx, &b).Close())
}

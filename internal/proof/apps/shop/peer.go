package shop

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/proof/apps/peer"
)

// peerSchema has the stored function. In both styles, an advisory lock on the customer keeps the limit at READ COMMITTED.
// The stock is updated last and in descending order, which avoids deadlocks, and locks the hot row only for the commit.
const peerSchema = `
CREATE FUNCTION place_order(request text, buyer text, cart integer[], allowed integer) RETURNS text LANGUAGE plpgsql AS $$
DECLARE answer text := recorded(request); o orders; item integer;
BEGIN
	IF answer IS NOT NULL THEN RETURN answer; END IF;
	PERFORM pg_advisory_xact_lock(hashtextextended(buyer, 1));
	IF (SELECT count(*) FROM orders WHERE customer = buyer) >= allowed THEN RAISE EXCEPTION '` + overLimit + `'; END IF;
	INSERT INTO orders (customer, total) SELECT buyer, sum(price) FROM unnest(cart) c (id) JOIN items USING (id)
		HAVING count(*) = cardinality(cart) RETURNING * INTO STRICT o;
	INSERT INTO order_lines SELECT o.id, n, id, price FROM unnest(cart) WITH ORDINALITY c (id, n) JOIN items USING (id);
	answer := row_to_json(o);
	INSERT INTO requests (id, response) VALUES (request, answer);
	FOR item IN SELECT unnest(cart) ORDER BY 1 DESC LOOP
		UPDATE stock SET remaining = remaining - 1 WHERE item_id = item;
	END LOOP;
	RETURN answer;
END $$;`

func declarePeer(s *peer.Server) {
	peer.Route[cart, order]{
		Pattern: "POST /orders",
		Function: func(ctx context.Context, db *pgx.Conn, c peer.Call[cart]) pgx.Row {
			return db.QueryRow(ctx, "SELECT place_order($1, $2, $3, $4)", c.ID, c.User, c.Request.items(), orderLimit)
		},
		Statements: placeByStatements,
	}.Add(s)
}

func placeByStatements(ctx context.Context, tx *peer.Tx, c peer.Call[cart]) (order, error) {
	o, items := order{Customer: c.User}, c.Request.items()
	var earlier int
	tx.Queue("SELECT pg_advisory_xact_lock(hashtextextended($1, 1))", c.User)
	tx.Queue("SELECT count(*) FROM orders WHERE customer = $1", c.User).QueryRow(peer.Into(&earlier))
	if err := tx.Send(ctx); err != nil {
		return o, err
	}
	if earlier >= orderLimit {
		return o, peer.RefusalError(overLimit)
	}
	tx.Queue(`INSERT INTO orders (customer, total) SELECT $1, sum(price) FROM unnest($2::integer[]) c (id) JOIN items USING (id)
		HAVING count(*) = cardinality($2) RETURNING id, total`, c.User, items).QueryRow(peer.Into(&o.ID, &o.Total))
	if err := tx.Send(ctx); err != nil {
		return o, err
	}
	tx.Queue("INSERT INTO order_lines SELECT $1, n, id, price FROM unnest($2::integer[]) WITH ORDINALITY c (id, n) JOIN items USING (id)", o.ID, items)
	for _, id := range slices.Backward(slices.Sorted(slices.Values(items))) {
		tx.Queue("UPDATE stock SET remaining = remaining - 1 WHERE item_id = $1", id)
	}
	return o, nil
}

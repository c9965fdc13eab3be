package tpcc

import (
	"regexp"
	"strconv"
)

// statement is SQL that both styles of the peer use, so that they do the same work. Its parameters are $1, $2 and so on.
type statement string

var parameter = regexp.MustCompile(`\$\d+`)

// with replaces the parameters by the variables of a stored function.
func (s statement) with(variables ...string) string {
	return parameter.ReplaceAllStringFunc(string(s), func(p string) string {
		n, _ := strconv.Atoi(p[1:]) // it matches the pattern
		return variables[n-1]
	})
}

// The locks are taken in one order, which avoids deadlocks: customers, the district, and then stock rows by their keys or the
// warehouse. So the hottest row is locked last.
const (
	// beginOrder takes the warehouse, the district, the customer, the number of lines and whether all are local.
	beginOrder statement = `WITH numbered AS (
			UPDATE district SET next_order = next_order + 1 WHERE w = $1 AND id = $2 RETURNING next_order - 1 AS id, tax),
		entered AS (INSERT INTO orders SELECT $1, $2, id, $3, now(), NULL, $4, $5 FROM numbered),
		waiting AS (INSERT INTO new_order SELECT $1, $2, id FROM numbered)
		SELECT n.id, c.discount, n.tax + h.tax FROM numbered n, warehouse h, customer c WHERE h.id = $1 AND (c.w, c.d, c.id) = ($1, $2, $3)`

	// addLines takes the warehouse, the district, the order, and arrays of items, suppliers and quantities. It returns the
	// lines whose items exist.
	addLines statement = `WITH wanted AS MATERIALIZED (
			SELECT item, supplier, quantity, number, i.name, i.data, i.price * l.quantity AS amount
			FROM unnest($4::integer[], $5::integer[], $6::integer[]) WITH ORDINALITY l (item, supplier, quantity, number)
			JOIN item i ON i.id = l.item ORDER BY supplier, item),
		taken AS (
			UPDATE stock s SET quantity = s.quantity - l.quantity + CASE WHEN s.quantity - l.quantity < 10 THEN 91 ELSE 0 END,
				ytd = ytd + l.quantity, orders = orders + 1, remote_orders = remote_orders + (s.w <> $1)::integer
			FROM wanted l WHERE (s.w, s.item) = (l.supplier, l.item)
			RETURNING l.number, l.item, l.supplier, l.quantity, l.name, l.amount, s.quantity AS stock,
				substr(dist_info, 24 * $2 - 23, 24) AS dist_info, l.data LIKE '%ORIGINAL%' AND s.data LIKE '%ORIGINAL%' AS brand),
		added AS (INSERT INTO order_line SELECT $1, $2, $3, number, item, supplier, NULL, quantity, amount, dist_info FROM taken)`
	soldLines = addLines + ` SELECT name, stock, brand, amount FROM taken ORDER BY number`

	// customerByName takes the warehouse, the district and the last name.
	customerByName statement = `SELECT (array_agg(id ORDER BY first))[(count(*) + 1) / 2] FROM customer WHERE w = $1 AND d = $2 AND last = $3 HAVING count(*) > 0`

	// chargeCustomer and recordPayment take the warehouse, the district, the customer's three keys, and the amount.
	chargeCustomer statement = `UPDATE customer SET balance = balance - $6, ytd_payment = ytd_payment + $6, payments = payments + 1,
			data = CASE credit WHEN 'BC' THEN left(concat_ws(' ', id, d, w, $2::integer, $1::integer, $6, data), 500) ELSE data END
		WHERE (w, d, id) = ($3, $4, $5) RETURNING last, address, balance`
	recordPayment statement = `WITH credited AS (UPDATE district SET ytd = ytd + $6 WHERE w = $1 AND id = $2 RETURNING name),
		summed AS (UPDATE warehouse h SET ytd = ytd + $6 FROM credited c WHERE id = $1 RETURNING h.name || '    ' || c.name AS names)
		INSERT INTO history (customer_w, customer_d, customer, w, d, paid, amount, data) SELECT $3, $4, $5, $1, $2, now(), $6, names FROM summed`

	// latestOrder takes the customer's three keys, and orderLines those of the order.
	latestOrder statement = `SELECT c.balance, o.id, o.carrier FROM customer c,
			LATERAL (SELECT id, carrier FROM orders WHERE (w, d, customer) = ($1, $2, $3) ORDER BY id DESC LIMIT 1) o
		WHERE (c.w, c.d, c.id) = ($1, $2, $3)`
	orderLines statement = `SELECT item, quantity, amount, delivered FROM order_line WHERE (w, d, order_id) = ($1, $2, $3) ORDER BY number`

	// deliverOldest takes the warehouse, the district and the carrier. It updates one customer, or none if nothing waits.
	deliverOldest statement = `WITH oldest AS (
			DELETE FROM new_order WHERE w = $1 AND d = $2 AND order_id = (
				SELECT order_id FROM new_order WHERE w = $1 AND d = $2 ORDER BY order_id LIMIT 1 FOR UPDATE SKIP LOCKED) RETURNING order_id),
		carried AS (UPDATE orders SET carrier = $3 WHERE w = $1 AND d = $2 AND id = (TABLE oldest) RETURNING customer),
		arrived AS (UPDATE order_line SET delivered = now() WHERE w = $1 AND d = $2 AND order_id = (TABLE oldest) RETURNING amount)
		UPDATE customer SET balance = balance + (SELECT sum(amount) FROM arrived), deliveries = deliveries + 1
		WHERE w = $1 AND d = $2 AND id = (TABLE carried)`

	// lowStock takes the warehouse, the district and the threshold.
	lowStock statement = `SELECT count(*) FROM stock WHERE w = $1 AND quantity < $3 AND item = ANY (ARRAY(
		SELECT item FROM order_line WHERE w = $1 AND d = $2 AND order_id >= (SELECT next_order - 20 FROM district WHERE w = $1 AND id = $2)))`
)

// functions returns the stored functions. Those that only read are stable, so each sees one snapshot.
func functions() string {
	const (
		begin = ` BEGIN IF answer IS NOT NULL THEN RETURN answer; END IF; `
		end   = ` INSERT INTO requests (id, response) VALUES (request, answer); RETURN answer; END $$;`
	)
	payment := []string{"wid", "did", "home", "home_district", "cid", "money"}
	return `
CREATE FUNCTION place_order(request text, wid integer, did integer, cid integer, is_local boolean, items integer[], suppliers integer[], quantities integer[])
RETURNS text LANGUAGE plpgsql AS $$
DECLARE answer text := recorded(request); oid integer; rebate numeric; taxes numeric;` + begin +
		beginOrder.with("wid", "did", "cid", "cardinality(items)", "is_local") + ` INTO STRICT oid, rebate, taxes; ` +
		addLines.with("wid", "did", "oid", "items", "suppliers", "quantities") + `
	SELECT json_build_object('order', oid, 'total', round(sum(amount) * (1 - rebate) * (1 + taxes), 2),
		'lines', json_agg(json_build_object('name', name, 'stock', stock, 'brand', brand, 'amount', amount) ORDER BY number))
	INTO answer FROM taken HAVING count(*) = cardinality(items);
	IF NOT FOUND THEN RAISE EXCEPTION '` + unknownItem + `'; END IF;` + end + `

CREATE FUNCTION pay(request text, wid integer, did integer, home integer, home_district integer, cid integer, surname text, money numeric)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE answer text := recorded(request); payer record;` + begin + `
	IF cid = 0 THEN ` + customerByName.with("home", "home_district", "surname") + ` INTO STRICT cid; END IF; ` +
		chargeCustomer.with(payment...) + ` INTO STRICT payer; ` + recordPayment.with(payment...) + `;
	answer := json_build_object('customer', cid, 'last', payer.last, 'address', payer.address, 'balance', payer.balance);` + end + `

CREATE FUNCTION order_status(wid integer, did integer, cid integer, surname text) RETURNS text LANGUAGE plpgsql STABLE AS $$
DECLARE latest record;
BEGIN
	IF cid = 0 THEN ` + customerByName.with("wid", "did", "surname") + ` INTO STRICT cid; END IF; ` +
		latestOrder.with("wid", "did", "cid") + ` INTO STRICT latest;
	RETURN json_build_object('balance', latest.balance, 'order', latest.id, 'carrier', latest.carrier,
		'lines', (SELECT json_agg(l) FROM (` + orderLines.with("wid", "did", "latest.id") + `) l));
END $$;

CREATE FUNCTION deliver(request text, wid integer, carried_by integer) RETURNS text LANGUAGE plpgsql AS $$
DECLARE answer text := recorded(request); done integer := 0;` + begin + `
	FOR did IN 1..10 LOOP ` + deliverOldest.with("wid", "did", "carried_by") + `; done := done + FOUND::integer; END LOOP;
	answer := json_build_object('delivered', done);` + end + `

CREATE FUNCTION stock_level(wid integer, did integer, threshold integer) RETURNS text LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN json_build_object('low', (` + lowStock.with("wid", "did", "threshold") + `));
END $$;`
}

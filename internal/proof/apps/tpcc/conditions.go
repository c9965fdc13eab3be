package tpcc

import (
	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/proof/apps/workload"
)

// deliveredAmounts has the sum of the delivered lines of every customer.
const deliveredAmounts = `SELECT w, d, o.customer AS id, coalesce(sum(amount) FILTER (WHERE delivered IS NOT NULL), 0) AS amount
	FROM (SELECT w, d, id AS order_id, customer FROM orders) o JOIN order_line USING (w, d, order_id) GROUP BY 1, 2, 3`

// consistency returns the conditions of clause 3.3.2, except the eleventh.
func consistency() []workload.Condition {
	equal := func(says, a, b string) workload.Condition { return workload.Equal(says, a, b, nil) }
	return []workload.Condition{
		equal("a warehouse's takings are those of its districts (condition 1)",
			"SELECT id, ytd FROM warehouse", "SELECT w, sum(ytd) FROM district GROUP BY 1"),
		equal("a district's next order follows its last one (condition 2)",
			"SELECT w, id, next_order - 1 FROM district", "SELECT w, d, max(id) FROM orders GROUP BY 1, 2"),
		{
			Says:       "a district's next order follows its last new order (condition 2)",
			Violations: "SELECT w, d, max(order_id) FROM new_order GROUP BY 1, 2 EXCEPT SELECT w, id, next_order - 1 FROM district",
		},
		{
			Says:       "a district's new orders have no gap (condition 3)",
			Violations: "SELECT w, d FROM new_order GROUP BY 1, 2 HAVING max(order_id) - min(order_id) + 1 <> count(*)",
		},
		equal("a district has as many lines as its orders say (condition 4)",
			"SELECT w, d, count(*) FROM order_line GROUP BY 1, 2", "SELECT w, d, sum(lines) FROM orders GROUP BY 1, 2"),
		equal("the new orders are those without a carrier (condition 5)", "TABLE new_order", "SELECT w, d, id FROM orders WHERE carrier IS NULL"),
		equal("an order has as many lines as it says (condition 6)",
			"SELECT w, d, order_id, count(*) FROM order_line GROUP BY 1, 2, 3", "SELECT w, d, id, lines FROM orders"),
		equal("a line is delivered exactly if its order has a carrier (condition 7)",
			"SELECT DISTINCT w, d, order_id, delivered IS NULL FROM order_line", "SELECT w, d, id, carrier IS NULL FROM orders"),
		equal("a warehouse's takings are the sum of its history (condition 8)",
			"SELECT id, ytd FROM warehouse", "SELECT w, sum(amount) FROM history GROUP BY 1"),
		equal("a district's takings are the sum of its history (condition 9)",
			"SELECT w, id, ytd FROM district", "SELECT w, d, sum(amount) FROM history GROUP BY 1, 2"),
		equal("a customer's balance is what was delivered, less the history (condition 10)", "SELECT w, d, id, balance FROM customer",
			"SELECT w, d, id, sum(amount) FROM ("+deliveredAmounts+" UNION ALL SELECT customer_w, customer_d, customer, -amount FROM history) a GROUP BY 1, 2, 3"),
		equal("a customer's balance and payments add up to what was delivered (condition 12)",
			"SELECT w, d, id, balance + ytd_payment FROM customer", deliveredAmounts),
	}
}

// Conditions returns the consistency conditions, and those that tie the tables to the responses. The eleventh condition
// holds only until the first delivery, so it is checked with the acknowledged deliveries added.
func (ts *terminals) Conditions() []workload.Condition {
	orders, payments := [][]int64{}, [][]int64{} // as JSON, nil would be no array
	delivered := ts.warehouses * districts * ts.delivered()
	for _, t := range ts.all {
		delivered += t.delivered
		for _, o := range t.orders {
			orders = append(orders, []int64{o.w, o.d, o.id, o.customer, o.lines, o.quantity})
		}
		for _, p := range t.payments {
			payments = append(payments, []int64{p.w, p.d, p.home, p.homeDistrict, p.customer, p.cents})
		}
	}
	args := pgx.NamedArgs{
		"orders": orders, "payments": payments, "delivered": delivered,
		"initial_orders": ts.customers, "initial_history": ts.warehouses * districts * ts.customers,
	}
	return append(consistency(),
		workload.Equal("the orders that are not new are those that were delivered (condition 11)",
			"SELECT (SELECT count(*) FROM orders) - (SELECT count(*) FROM new_order)", "SELECT @delivered::bigint", args),
		workload.Equal("the orders of the run are those that were acknowledged",
			`SELECT jsonb_build_array(w, d, order_id, customer, lines, sum(quantity))
				FROM (SELECT w, d, id AS order_id, customer, lines FROM orders) o JOIN order_line USING (w, d, order_id)
				WHERE order_id > @initial_orders GROUP BY w, d, order_id, customer, lines`, "SELECT jsonb_array_elements(@orders)", args),
		workload.Equal("the history of the run has the payments that were acknowledged",
			"SELECT jsonb_build_array(w, d, customer_w, customer_d, customer, amount * 100) FROM history WHERE id > @initial_history",
			"SELECT jsonb_array_elements(@payments)", args),
		workload.Equal("the stock has counted the lines of the run",
			"SELECT w, item, ytd, orders, remote_orders FROM stock WHERE (ytd, orders, remote_orders) <> (0, 0, 0)",
			`SELECT supplier, item, sum(quantity), count(*), count(*) FILTER (WHERE supplier <> w)
				FROM order_line WHERE order_id > @initial_orders GROUP BY 1, 2`, args),
		workload.Condition{
			Says: "a line of the run costs its quantity times its item's price", Args: args,
			Violations: "SELECT l.* FROM order_line l JOIN item i ON i.id = l.item WHERE order_id > @initial_orders AND amount <> quantity * price",
		},
	)
}

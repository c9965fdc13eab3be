package pgtable

// ColumnsVersion is an SQL expression for a positive bigint that changes with every change to the columns of a table.
// It takes the table's quoted name from a column called name, and takes no lock. The xmin of a catalog row changes
// whenever the row does.
const ColumnsVersion = `(SELECT ('x' || left(md5(concat(to_regclass(name)::oid, string_agg(' ' || xmin::text, '' ORDER BY attnum))), 15))::bit(60)::bigint + 1
	FROM pg_attribute WHERE attrelid = to_regclass(name) AND attnum > 0)`

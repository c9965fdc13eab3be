package pgtable

// ColumnsVersion is an SQL expression for a positive bigint that changes with every change to the columns of a table.
// It takes the table's quoted name from a column called name, and takes no lock. The xmin of a catalog row changes
// whenever the row does.
const ColumnsVersion = `(SELECT ('x' || left(md5(concat(to_regclass(name)::oid, string_agg(' ' || xmin::text, '' ORDER BY attnum))), 15))::bit(60)::bigint + 1
	FROM pg_attribute WHERE attrelid = to_regclass(name) AND attnum > 0)`

// firstUserOID is the least OID of a type that is not built in.
const firstUserOID = "16384"

// enumLabels is an expression for the digests of the enum labels in the type of the pg_attribute row a, also inside
// domains and arrays.
const enumLabels = `ARRAY(WITH RECURSIVE types(oid) AS (SELECT a.atttypid UNION SELECT greatest(typbasetype, typelem) FROM types JOIN pg_type USING (oid))
	SELECT left(md5(concat(e.oid, ':', enumlabel)), 8) FROM types JOIN pg_enum e ON enumtypid = types.oid ORDER BY e.oid)`

// ColumnsStampsQuery returns a text for each table in $1 that changes with every change to its columns.
const ColumnsStampsQuery = `
SELECT (SELECT md5(concat(to_regclass(name)::oid, string_agg(' ' || xmin::text, '' ORDER BY attnum)))
	FROM pg_attribute WHERE attrelid = to_regclass(name) AND attnum > 0)
FROM unnest($1::text[]) WITH ORDINALITY AS tables(name, at) ORDER BY at`

// LabelledStampsQuery is ColumnsStampsQuery with a second text, which changes with the labels of the table's enums.
const LabelledStampsQuery = `
SELECT stamp, coalesce((SELECT md5(string_agg(array_to_string(` + enumLabels + `, ''), '' ORDER BY attnum))
	FROM pg_attribute a WHERE attrelid = to_regclass(name) AND attnum > 0 AND atttypid >= ` + firstUserOID + `), '')
FROM ROWS FROM (unnest($1::text[]), unnest(ARRAY(` + ColumnsStampsQuery + `))) WITH ORDINALITY AS tables(name, stamp, at) ORDER BY at`

// ColumnsDigestQuery fingerprints the columns of the table named $1, without a lock on it.
const ColumnsDigestQuery = `
SELECT md5(coalesce(string_agg(concat(attrelid, ':', xmin), ',' ORDER BY attnum), '')) FROM pg_attribute WHERE attrelid = to_regclass($1)`

// CatalogStampQuery fingerprints the catalog's rows about the tables named in $1 and their partitions, and all domains, enums,
// triggers, their [Code] and publications. It takes no lock on the tables.
const CatalogStampQuery = `
WITH RECURSIVE roots AS MATERIALIZED (SELECT to_regclass(name)::oid AS id FROM unnest($1::text[]) name),
tree(id) AS (TABLE roots UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = id)
SELECT md5(concat(ARRAY(TABLE roots), ` + codeVersion + `,
	ARRAY(SELECT concat_ws(':', oid, xmin, relfilenode, relhasrules) FROM pg_class WHERE oid = ANY (ids) ORDER BY oid),
	ARRAY(SELECT xmin FROM pg_attribute WHERE attrelid = ANY (ids) AND attnum > 0 ORDER BY attrelid, attnum),
	ARRAY(SELECT concat(xmin, ':', indexrelid::regclass) FROM pg_index WHERE indrelid = ANY (ids) ORDER BY indexrelid),
	ARRAY(SELECT xmin FROM pg_rewrite WHERE ev_class = ANY (ids) ORDER BY oid),
	ARRAY(SELECT xmin FROM pg_attrdef WHERE adrelid = ANY (ids) ORDER BY oid),
	ARRAY(SELECT xmin FROM pg_constraint WHERE conrelid = ANY (ids) OR confrelid = ANY (ids) OR contypid <> 0 ORDER BY oid),
	ARRAY(SELECT concat(t.xmin, ':', (SELECT p.xmin FROM pg_proc p WHERE p.oid = tgfoid)) FROM pg_trigger t WHERE NOT tgisinternal ORDER BY oid),
	ARRAY(SELECT xmin FROM pg_type WHERE oid >= ` + firstUserOID + ` AND typtype IN ('d', 'e') ORDER BY oid),
	ARRAY(SELECT xmin FROM pg_enum ORDER BY oid),
	ARRAY(SELECT xmin FROM pg_publication ORDER BY oid),
	ARRAY(SELECT oid FROM pg_publication_rel ORDER BY oid)))
FROM (SELECT array_agg(id) FROM tree) AS family(ids)`

// LayoutQuery fingerprints the table $1, whose name is $2. It yields the OID that the name has now, and texts for the table's
// files, the numbers of its columns $3, their versions, its part in publication $4, and the labels of those columns' enums.
const LayoutQuery = TreeQuery + `
SELECT coalesce(to_regclass($2)::oid, 0),
	(SELECT left(md5(coalesce(string_agg(concat(oid, ':', relfilenode), ',' ORDER BY oid), '')), 16) FROM tree JOIN pg_class USING (oid)),
	left(md5(coalesce(string_agg(attnum::text, ',' ORDER BY attname), '')), 16),
	left(md5(coalesce(string_agg(xmin::text, ',' ORDER BY attname), '')), 16),
	coalesce((SELECT concat(p.oid, ':', p.xmin, ':', r.oid) FROM pg_publication p
		LEFT JOIN pg_publication_rel r ON prpubid = p.oid AND prrelid = $1 WHERE pubname = $4), ''),
	coalesce(left(md5(nullif(string_agg(array_to_string(` + enumLabels + `, ''), '' ORDER BY attname), '')), 16), '')
FROM pg_attribute a WHERE attrelid = $1 AND attname = ANY ($3::text[])`

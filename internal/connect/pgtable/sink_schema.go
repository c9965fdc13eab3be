package pgtable

// sinkSchemas recognizes the schema of a sink by its tables.
const sinkSchemas = `
SELECT quote_ident(n.nspname) FROM pg_namespace n
	JOIN pg_class m ON m.relnamespace = n.oid AND m.relname = 'mapped' JOIN pg_attribute a ON a.attrelid = m.oid AND a.attname = 'partition_column'
	JOIN pg_class s ON s.relnamespace = n.oid AND s.relname = 'sink'
WHERE has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(m.oid, 'SELECT') AND has_table_privilege(s.oid, 'SELECT')`

// SinkSchemasQuery lists the schemas of sinks, quoted, as far as the role may look into them.
const SinkSchemasQuery = sinkSchemas + ` ORDER BY n.nspname`

// OtherSinkSchemasQuery is [SinkSchemasQuery] without the schema $1.
const OtherSinkSchemasQuery = sinkSchemas + ` AND n.oid <> to_regnamespace($1) ORDER BY n.nspname`

// SinkSchemaUsable is an SQL condition: the role may use the schema spacegrid, and that has tables or the role may create them.
const SinkSchemaUsable = `coalesce((SELECT has_schema_privilege(n.oid, 'USAGE') AND (has_schema_privilege(n.oid, 'CREATE') OR EXISTS (SELECT FROM pg_class WHERE relnamespace = n.oid))
	FROM pg_namespace n WHERE nspname = 'spacegrid'), false)`

// HasOutboxQuery reports whether the role can read a sink's rejections. It needs no right, and causes no error in the server's log.
const HasOutboxQuery = `
SELECT EXISTS (SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = 'spacegrid' AND relname = 'rejection'
	AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT'))`

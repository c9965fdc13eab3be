package pgtable

// RewrittenQuery compares the files of table $1 in the transaction's snapshot with the current ones.
const RewrittenQuery = TreeQuery + `
SELECT EXISTS (SELECT FROM tree JOIN pg_class USING (oid) WHERE relkind = 'r' AND relfilenode IS DISTINCT FROM pg_relation_filenode(oid))`

// HazardQuery lists the tables of publication $1 that have a partition, or are a table, whose updates and
// deletes it makes fail: always, or for lack of publish_generated_columns. That option is read through jsonb,
// because it does not exist before version 18.
const HazardQuery = `
WITH RECURSIVE tree(root, oid) AS (
	SELECT prrelid, prrelid FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid WHERE pubname = $1
	UNION SELECT root, inhrelid FROM pg_inherits JOIN tree ON inhparent = tree.oid
), leaves AS (
	SELECT root, relreplident = 'f' OR indkey IS NOT NULL AS identified, ARRAY(SELECT attgenerated::text FROM pg_attribute
		WHERE attrelid = c.oid AND attgenerated <> '' AND NOT attisdropped AND (relreplident = 'f' OR attnum = ANY (indkey))) AS generated
	FROM tree JOIN pg_class c USING (oid) LEFT JOIN pg_index ON indrelid = c.oid AND indisvalid AND indimmediate
		AND CASE relreplident WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident END
	WHERE relkind = 'r'
)
SELECT root::regclass::text, bool_or(NOT identified OR 'v' = ANY (generated)) FROM leaves
WHERE NOT identified OR 'v' = ANY (generated)
	OR 's' = ANY (generated) AND (SELECT to_jsonb(p)->>'pubgencols' = 'n' FROM pg_publication p WHERE pubname = $1)
GROUP BY root ORDER BY 1`

// Hazard is a row of HazardQuery.
type Hazard struct {
	Table string // quoted for SQL
	// Unpublishable is false if publish_generated_columns is the remedy.
	Unpublishable bool
}

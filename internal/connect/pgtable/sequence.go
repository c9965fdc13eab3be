package pgtable

// SequenceQuery finds the sequence from which the column $2 of the table $1 takes its values: that of an identity, or the one in
// a default that is only a call of nextval, as for serial. It yields the sequence's name, whether the role may draw from it, the role,
// the start, the increment, whether it cycles, the greatest value that fits the column, the last value, whether the role may read
// that, and whether the column's type holds integers.
const SequenceQuery = `
SELECT format('%I.%I', nspname, s.relname), has_sequence_privilege(s.oid, 'USAGE, UPDATE'), quote_ident(current_user),
	seqstart, seqincrement, seqcycle, least(seqmax, CASE atttypid WHEN 'int2'::regtype THEN 32767 WHEN 'int4'::regtype THEN 2147483647 END),
	CASE WHEN has_sequence_privilege(s.oid, 'USAGE, SELECT') THEN pg_sequence_last_value(s.oid) END,
	has_sequence_privilege(s.oid, 'USAGE, SELECT'), atttypid IN ('int2'::regtype, 'int4'::regtype, 'int8'::regtype, 'numeric'::regtype)
FROM pg_attribute a
LEFT JOIN pg_attrdef d ON adrelid = attrelid AND adnum = attnum
JOIN pg_class s ON s.relkind = 'S' AND s.oid = CASE
	WHEN attidentity <> '' THEN pg_get_serial_sequence(attrelid::regclass::text, attname)::regclass::oid
	ELSE (SELECT refobjid FROM pg_depend WHERE classid = 'pg_attrdef'::regclass AND objid = d.oid AND refclassid = 'pg_class'::regclass
		AND pg_get_expr(adbin, adrelid) = format('nextval(%L::regclass)', refobjid::regclass) LIMIT 1) END
JOIN pg_namespace n ON n.oid = s.relnamespace
JOIN pg_sequence ON seqrelid = s.oid
WHERE attrelid = $1::text::regclass AND attname = $2`

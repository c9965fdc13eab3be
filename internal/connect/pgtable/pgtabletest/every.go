// Package pgtabletest has a table with every supported column type, for tests.
package pgtabletest

// EveryType creates the table every_type. Its rows hold ordinary values, the limits of each type,
// special values, and NULL.
const EveryType = `
CREATE TYPE mood AS ENUM ('sad', 'so so', 'happy');
CREATE DOMAIN code AS varchar(5) CHECK (VALUE <> 'bad');
CREATE DOMAIN pair AS integer[];
CREATE TABLE every_type (
	id integer PRIMARY KEY, small smallint, big bigint, whole numeric(18), money_like numeric(12,2), exact numeric,
	r real, d double precision, flag boolean, day date, clock time, clock_zone timetz, stamp timestamp, instant timestamptz,
	span interval, u uuid, raw bytea, padded char(4), short varchar(8), "Odd ""name"".x" text, j json, jb jsonb,
	ints integer[], words text[], docs jsonb[], instants timestamptz[], blobs bytea[], boxes box[], moods mood[], pairs pair[],
	m mood, c code, ip inet, net cidr, mac macaddr, bits bit(3), varbits varbit, cash money, span_of int4range, pt point,
	lexemes tsvector, markup xml, defaulted text DEFAULT 'default', serial_no bigint GENERATED ALWAYS AS IDENTITY,
	doubled integer GENERATED ALWAYS AS (id * 2) STORED
);
INSERT INTO every_type VALUES
(1, 1, 9007199254740993, 123456789012345678, 12.50, 12345678901234567890.123456789000,
	0.1, 0.1, true, '2024-02-29', '03:04:05.678', '03:04:05+05:30', '2024-01-02 03:04:05.678901', '2024-01-02 03:04:05+01',
	'1 year 2 months -3 days 04:05:06.7', 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '\x00ff5c', 'ab', 'é ', E'tab\t nl\n \\N \\ "q"',
	'{"b": 1,  "a": 1.10, "a": 2}', '{"a": [1, 2.5, null, "x"], "b": {"c": true}}',
	'{{1,2},{3,NULL}}', ARRAY['', 'NULL', NULL, 'a,b', '{"}\'], ARRAY['[1]', 'null', NULL, '{"a": 1}']::jsonb[],
	'{infinity,"2024-01-02 03:04:05+00"}', ARRAY['\x00'::bytea], '{(1,1),(0,0);(2,2),(1,1)}', '{"so so",sad}', ARRAY['{1,2}'::pair, '{3}'::pair],
	'so so', 'ok', '10.0.0.1', '10.0.0.0/8', '08:00:2b:01:02:03', '101', '10', '-1234.56', '[1,5)', '(1.5,2)',
	'a:1 b:2', '<a>b</a>', NULL),
(2, -32768, -9223372036854775808, -1, 'NaN', 'NaN', 'NaN', 'NaN', false, 'infinity', '24:00', '00:00-12', 'infinity', '-infinity',
	'-1 days +02:00', NULL, '', '', '', '', 'null', 'null', '{}', '{}', '{}', '{}', '{}', '{}', '{}', '{}',
	'sad', '', '::1/64', '::/0', NULL, '000', '', '0', 'empty', NULL, '', NULL, 'set');
INSERT INTO every_type (id, big, exact, r, d, day, stamp, instant, jb, ints) VALUES
(3, 9223372036854775807, 'Infinity', 'Infinity', '-Infinity', '-infinity', '-infinity', 'infinity', '{"n": 123456789012345678901234567890}', '[0:1]={7,8}'),
(4, 0, 1e-40, '-0', '-0', '0044-03-15 BC', '0001-01-01', '9999-12-31 23:59:59.999999+00', '[0.12345678901234567890]', NULL),
(5, 0, 0.00, 3.4028235e38, 5e-324, '12345-01-01', NULL, NULL, '{"$time": "2024-01-02T04:04:05+01:00"}', NULL),
(6, 0, 100, 1e-45, 1.7976931348623157e308, NULL, NULL, NULL, '{"$json": "1"}', NULL),
(7, 0, -1.5, 16777216, 1e15, NULL, NULL, NULL, '"text"', NULL),
(8, 0, NULL, NULL, NULL, NULL, NULL, NULL, '[[[[[[[[[[[[[[[[1]]]]]]]]]]]]]]]]', NULL);
INSERT INTO every_type (id) VALUES (9);`

// Differences counts the rows that are in only one of the tables every_type and every_copy. It
// compares the text of each row, because some types have no equality and 1.0 equals 1.00.
const Differences = `SELECT count(*) FROM (
	(SELECT t::text FROM every_type t EXCEPT SELECT t::text FROM every_copy t) UNION ALL
	(SELECT t::text FROM every_copy t EXCEPT SELECT t::text FROM every_type t)) d`

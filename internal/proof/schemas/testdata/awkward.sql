-- What is rare in any one schema: names of all kinds, a wide table, a long enum, and many references to one table.
CREATE SCHEMA old;
CREATE TABLE users (id int PRIMARY KEY);
CREATE TABLE заказы (номер serial PRIMARY KEY, имя text NOT NULL UNIQUE, покупатель int REFERENCES users);
CREATE TABLE счета (id int PRIMARY KEY, заказ int REFERENCES заказы);
CREATE TABLE "注文" (id int PRIMARY KEY);
CREATE TABLE "%" (id int PRIMARY KEY);
CREATE TABLE invoices (id int PRIMARY KEY);
CREATE TABLE old.invoices (id int PRIMARY KEY, newer int REFERENCES invoices);
CREATE TABLE "a.b" (id int PRIMARY KEY);
CREATE TABLE "a ""b""" (id int PRIMARY KEY);
CREATE TABLE "a`b" (id int PRIMARY KEY);
CREATE TABLE a_b (id int PRIMARY KEY);
CREATE TABLE "Users" (id int PRIMARY KEY);
CREATE TABLE "2024" (id int PRIMARY KEY);
CREATE TABLE "default" (id int PRIMARY KEY);
CREATE TABLE a_table_with_the_longest_name_that_postgresql_does_not_truncate (
	id int PRIMARY KEY,
	a_field_with_the_longest_name_that_postgresql_does_not_truncate varchar(9) NOT NULL UNIQUE,
	a_reference_with_the_longest_name_that_postgresql_does_not_trim int NOT NULL REFERENCES users
);

DO $$ BEGIN
	EXECUTE format('CREATE TYPE zone AS ENUM (%s)', (SELECT string_agg(quote_literal('America/Town_' || i), ', ') FROM generate_series(1, 400) i));
	EXECUTE format('CREATE TABLE wide (id int PRIMARY KEY, zone zone, %s)',
		(SELECT string_agg(format('required_%s int NOT NULL, defaulted_%1$s int NOT NULL DEFAULT 0', i), ', ') FROM generate_series(1, 300) i));
	FOR i IN 1..20 LOOP
		EXECUTE format('CREATE TABLE child_%s (id int PRIMARY KEY, %s)', i,
			(SELECT string_agg(format('user_%s int REFERENCES users', j), ', ') FROM generate_series(1, 8) j));
	END LOOP;
END $$;

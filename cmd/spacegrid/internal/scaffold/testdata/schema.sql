-- What makes the tables of real databases hard to turn into structs.
CREATE TYPE rating AS ENUM ('G', 'PG-13', 'R');
CREATE TYPE point3 AS (x int, y int, z int);
CREATE DOMAIN year AS integer CHECK (VALUE >= 1901);
CREATE SEQUENCE film_ids;
CREATE TABLE categories (id smallint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name varchar(15) NOT NULL UNIQUE, picture bytea, place point3, api_key text);
CREATE TABLE films (
  title text NOT NULL, film_id integer DEFAULT nextval('film_ids') PRIMARY KEY, category_id smallint REFERENCES categories ON DELETE SET NULL,
  sequel_of integer REFERENCES films, released year, rate numeric(4,2) DEFAULT 4.99 NOT NULL CHECK (rate >= 0 AND rate < 50.5), rating rating DEFAULT 'G',
  active boolean DEFAULT true NOT NULL, features text[], words tsvector, extra jsonb, score real, copies numeric(6,0),
  updated timestamptz DEFAULT now() NOT NULL, shout text GENERATED ALWAYS AS (upper(title)) STORED, CHECK (lower(title) <> 'untitled'));
CREATE TABLE "Shows" (
  "Id" uuid DEFAULT gen_random_uuid() PRIMARY KEY, "type" varchar(4) NOT NULL CHECK ("type" IN ('2d', '3d')), "first day" date NOT NULL,
  starts time, "2nd" char(2), "a,b" text, lasts interval, CONSTRAINT one_a_day UNIQUE ("first day", starts));
CREATE SCHEMA sales;
CREATE TABLE sales.seats (seat_no int, row_no int, state text CHECK (state <> 'gone'), PRIMARY KEY (row_no, seat_no), CHECK (seat_no <= row_no));
CREATE TABLE payments (
  id serial, paid timestamptz, seat int NOT NULL, seat_row int NOT NULL, amount numeric NOT NULL, PRIMARY KEY (paid, id),
  FOREIGN KEY (seat, seat_row) REFERENCES sales.seats (seat_no, row_no) ON DELETE CASCADE) PARTITION BY RANGE (paid);
CREATE TABLE payments_2024 PARTITION OF payments FOR VALUES FROM ('2024-01-01') TO ('2025-01-01');
CREATE TABLE log (line text);
CREATE TABLE shapes (id int PRIMARY KEY, corner point3 NOT NULL);
CREATE VIEW titles AS SELECT title FROM films;

INSERT INTO categories (name, picture) VALUES ('Drama', '\x01');
INSERT INTO films (title, category_id, released, features, words, extra, score, copies) VALUES ('Up', 1, 2009, '{a,b}', 'up', '{"a": [1]}', 0.1, 12);
INSERT INTO "Shows" ("type", "first day", starts, "2nd", lasts) VALUES ('3d', '2024-02-29', '20:15', 'x', '2 hours');
INSERT INTO sales.seats VALUES (1, 7, 'sold');
INSERT INTO payments (paid, seat, seat_row, amount) VALUES ('2024-03-01 10:00:00.5+00', 1, 7, 12.55);

-- The tables of the shop. The server needs wal_level = logical.
CREATE TABLE products (sku text PRIMARY KEY, name text NOT NULL, price numeric(12,2) NOT NULL);
CREATE TABLE orders (
  id text PRIMARY KEY, sku text NOT NULL REFERENCES products, count integer NOT NULL, coupon text UNIQUE,
  total numeric(12,2) NOT NULL, status text NOT NULL, placed timestamptz NOT NULL);
INSERT INTO products VALUES ('tea', 'Black tea', 3.20), ('pot', 'Teapot', 24.95);

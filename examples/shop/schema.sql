CREATE TABLE stock (item text PRIMARY KEY, cents integer NOT NULL, count integer NOT NULL CHECK (count >= 0));
CREATE TABLE orders (id text PRIMARY KEY, item text NOT NULL REFERENCES stock, state text NOT NULL DEFAULT 'new');
-- Stands for the records of a payment provider.
CREATE TABLE payments (key text PRIMARY KEY, order_id text NOT NULL, cents integer NOT NULL);

INSERT INTO stock VALUES ('kettle', 4990, 150);

CREATE TABLE orders (
    id text PRIMARY KEY,
    customer text NOT NULL,
    currency text NOT NULL,
    cents bigint NOT NULL,
    state text NOT NULL,
    placed timestamptz NOT NULL
);
CREATE INDEX orders_of_customer ON orders (customer, placed);

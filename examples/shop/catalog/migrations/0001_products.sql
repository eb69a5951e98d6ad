CREATE TABLE products (
    sku text PRIMARY KEY,
    name text NOT NULL,
    currency text NOT NULL,
    cents bigint NOT NULL
);

CREATE TABLE charges (
    order_id text PRIMARY KEY,
    customer text NOT NULL,
    cents bigint NOT NULL
);

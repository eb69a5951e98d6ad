ALTER TABLE orders ADD invoice text;
CREATE INDEX orders_without_invoice ON orders (placed) WHERE state = 'paid';

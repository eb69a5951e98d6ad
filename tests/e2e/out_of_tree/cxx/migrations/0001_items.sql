CREATE TABLE items (name text PRIMARY KEY, count integer, note text, tags text[], fresh boolean, made timestamptz);

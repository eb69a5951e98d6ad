CREATE TABLE notes (id text PRIMARY KEY, n bigint NOT NULL DEFAULT 0 CHECK (n >= 0), at timestamptz);

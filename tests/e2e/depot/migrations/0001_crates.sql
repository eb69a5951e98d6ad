CREATE TABLE owners (id integer PRIMARY KEY, "nick name" text CONSTRAINT nick_is_free UNIQUE);
CREATE TABLE crates (
    id text CONSTRAINT one_id PRIMARY KEY,
    shelf integer NOT NULL CONSTRAINT shelf_is_positive CHECK (shelf > 0),
    place integer,
    code text UNIQUE, -- not CONSTRAINT wrong UNIQUE
    label text,
    weight numeric(5, 2),
    owner integer CONSTRAINT owner_exists REFERENCES owners,
    keeper integer REFERENCES owners ON DELETE RESTRICT,
    heir integer,
    CONSTRAINT one_in_a_place UNIQUE (shelf, place),
    CONSTRAINT heir_exists FOREIGN KEY (heir) REFERENCES owners (id) DEFERRABLE INITIALLY DEFERRED
);
CREATE UNIQUE INDEX by_label ON crates (lower(label));
CREATE UNIQUE INDEX by_weight ON crates (weight);
CREATE TABLE lists (tags text[], counts bigint[], sizes integer[]);
CREATE TABLE tickets (
    -- draft:sqlite
    id integer PRIMARY KEY,
    -- draft:postgres
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    note text DEFAULT '-- draft:postgres
is no mark here'
);

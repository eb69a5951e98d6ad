CREATE TABLE token_key (id integer PRIMARY KEY, secret bytea NOT NULL);

CREATE TABLE users (
    id text PRIMARY KEY,
    username text NOT NULL CONSTRAINT username_is_free UNIQUE,
    email text NOT NULL,
    password_hash text NOT NULL,
    bio text,
    image text
);
CREATE UNIQUE INDEX email_is_free ON users (lower(email));

CREATE TABLE follows (
    follower text REFERENCES users,
    followed text REFERENCES users,
    PRIMARY KEY (follower, followed)
);

CREATE TABLE articles (
    -- draft:sqlite
    id integer PRIMARY KEY AUTOINCREMENT,
    -- draft:postgres
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    slug text NOT NULL UNIQUE,
    author text NOT NULL REFERENCES users,
    title text NOT NULL,
    description text NOT NULL,
    body text NOT NULL,
    tag_list text[] NOT NULL,
    created_at timestamptz NOT NULL,
    updated_at timestamptz NOT NULL
);
CREATE INDEX articles_by_author ON articles (author, id);

CREATE VIEW tags AS
    -- draft:sqlite
    SELECT articles.id AS article, value AS tag FROM articles, json_each(tag_list);
    -- draft:postgres
    SELECT id AS article, unnest(tag_list) AS tag FROM articles;

CREATE TABLE favorites (
    article bigint REFERENCES articles ON DELETE CASCADE,
    reader text REFERENCES users,
    PRIMARY KEY (article, reader)
);

CREATE TABLE comments (
    -- draft:sqlite
    id integer PRIMARY KEY AUTOINCREMENT,
    -- draft:postgres
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    article bigint NOT NULL REFERENCES articles ON DELETE CASCADE,
    author text NOT NULL REFERENCES users,
    body text NOT NULL,
    created_at timestamptz NOT NULL
);
CREATE INDEX comments_by_article ON comments (article, id);

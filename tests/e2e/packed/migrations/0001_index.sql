-- More than SQLite sorts in memory.
CREATE TABLE words (word text);
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 15000)
INSERT INTO words SELECT hex(randomblob(200)) FROM n;
CREATE INDEX by_word ON words (word);

-- no transaction
DROP INDEX IF EXISTS notes_n; -- left by a run that failed
CREATE INDEX CONCURRENTLY notes_n ON notes (n);

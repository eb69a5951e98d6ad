-- no transaction
CREATE INDEX notes_n ON notes (n);
VACUUM;

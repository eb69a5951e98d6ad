CREATE TABLE files (note text REFERENCES notes ON DELETE CASCADE, data bytea);

CREATE TABLE applied (subject TEXT NOT NULL, data TEXT NOT NULL);

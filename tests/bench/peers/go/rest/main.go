// go PORT DATABASE [CERTIFICATE KEY]: the service of rest/items.proto with net/http and database/sql.
package main

import (
	"database/sql"
	"encoding/json"
	"errors"
	"log"
	"net/http"
	"os"

	_ "github.com/mattn/go-sqlite3"
)

const selectItems = "SELECT id, name, email, stock, price, active FROM items "

type greeting struct {
	Message string `json:"message"`
}

type item struct {
	ID     int64   `json:"id"`
	Name   string  `json:"name"`
	Email  string  `json:"email"`
	Stock  int64   `json:"stock"`
	Price  float64 `json:"price"`
	Active bool    `json:"active"`
}

type items struct {
	Items []item `json:"items"`
}

var one, hundred, insert *sql.Stmt

func (i *item) columns() []any {
	return []any{&i.ID, &i.Name, &i.Email, &i.Stock, &i.Price, &i.Active}
}

func greet(*http.Request) (any, error) {
	return greeting{"Hello, World!"}, nil
}

func get(r *http.Request) (any, error) {
	found := &item{}
	return found, one.QueryRow(r.PathValue("id")).Scan(found.columns()...)
}

func list(*http.Request) (any, error) {
	rows, err := hundred.Query()
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var row item
	all, columns := make([]item, 0, 100), row.columns()
	for rows.Next() {
		if err := rows.Scan(columns...); err != nil {
			return nil, err
		}
		all = append(all, row)
	}
	return items{all}, rows.Err()
}

func add(r *http.Request) (any, error) {
	i := &item{}
	if err := json.NewDecoder(r.Body).Decode(i); err != nil {
		return nil, err
	}
	_, err := insert.Exec(i.Name, i.Email, i.Stock, i.Price, i.Active)
	return i, err
}

func route(pattern string, handler func(*http.Request) (any, error)) {
	http.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		switch answer, err := handler(r); {
		case errors.Is(err, sql.ErrNoRows):
			http.NotFound(w, r)
		case err != nil:
			http.Error(w, err.Error(), http.StatusInternalServerError)
		default:
			w.Header().Set("Content-Type", "application/json")
			json.NewEncoder(w).Encode(answer)
		}
	})
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func pool(connections int) *sql.DB {
	db := must(sql.Open("sqlite3", "file:"+os.Args[2]+"?_mutex=no&_sync=FULL"))
	db.SetMaxOpenConns(connections)
	db.SetMaxIdleConns(connections)
	return db
}

func main() {
	readers, writer := pool(16), pool(1) // several writers would sleep in SQLite's busy handler
	one = must(readers.Prepare(selectItems + "WHERE id = ?"))
	hundred = must(readers.Prepare(selectItems + "ORDER BY id LIMIT 100"))
	insert = must(writer.Prepare("INSERT INTO items VALUES (NULL, ?, ?, ?, ?, ?)"))
	route("GET /greeting", greet)
	route("GET /items/{id}", get)
	route("GET /items", list)
	route("POST /items", add)
	address := "127.0.0.1:" + os.Args[1]
	if len(os.Args) > 3 {
		log.Fatal(http.ListenAndServeTLS(address, os.Args[3], os.Args[4], nil))
	}
	log.Fatal(http.ListenAndServe(address, nil))
}

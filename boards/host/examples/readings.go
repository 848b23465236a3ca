// SPDX-License-Identifier: MIT

// A reading and the message about it, both or neither, by plain SQL:
// readings CONFIG SENSOR CELSIUS
//
// CONFIG is the relay's file, which names the device and its database.
// Exit code 1: refused; 2: wrong arguments; 75: try again later.
package main

import (
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"github.com/mattn/go-sqlite3"
)

const settings = `
	PRAGMA synchronous = FULL; -- on disk when COMMIT returns
	CREATE TABLE IF NOT EXISTS reading(
		sensor TEXT NOT NULL,
		celsius REAL NOT NULL CHECK (celsius BETWEEN -90 AND 60))`

const message = `
	INSERT INTO outbox(topic, payload, key, type, content_type)
	VALUES ('gw/' || ?3 || '/evt/' || ?1,
		json_object('sensor', ?1, 'celsius', ?2),
		?1, 'com.example.reading', 'application/json')`

const state = `INSERT INTO reading(sensor, celsius) VALUES (?1, ?2)`

// Returns the "name" or the "db" of the relay's file, or ends the program.
func setting(config, what string) string {
	program, err := exec.LookPath("postbag")
	if err != nil {
		program = "/usr/local/bin/postbag" // not in cron's PATH
	}
	command := exec.Command(program, "config", what, "--config="+config)
	command.Stderr = os.Stderr
	line, err := command.Output()
	if err != nil {
		fmt.Fprintln(os.Stderr, "refused: postbag config:", err)
		os.Exit(1)
	}
	return strings.TrimSuffix(string(line), "\n")
}

// database/sql makes connections as it likes: the hook sees each.
func open(path string) (*sql.DB, error) {
	sql.Register("gateway", &sqlite3.SQLiteDriver{
		ConnectHook: func(c *sqlite3.SQLiteConn) error {
			_, err := c.Exec(settings, nil)
			return err
		}})
	// mode=rw: a path that is misspelt makes no new database;
	// _txlock: BEGIN IMMEDIATE, the one place that waits for the lock
	return sql.Open("gateway", "file:"+(&url.URL{Path: path}).EscapedPath()+
		"?mode=rw&_busy_timeout=5000&_txlock=immediate")
}

// Whatever fails, here or in the COMMIT: there is no half of it.
func record(db *sql.DB, name, sensor string, celsius float64) error {
	tx, err := db.Begin()
	if err != nil {
		return err
	}
	defer tx.Rollback() // after a Commit it does nothing
	if _, err := tx.Exec(message, sensor, celsius, name); err != nil {
		return err
	}
	if _, err := tx.Exec(state, sensor, celsius); err != nil {
		return err
	}
	return tx.Commit()
}

func main() {
	if len(os.Args) != 4 {
		fmt.Fprintln(os.Stderr, "usage: readings CONFIG SENSOR CELSIUS")
		os.Exit(2)
	}
	name, path := setting(os.Args[1], "name"), setting(os.Args[1], "db")
	celsius, err := strconv.ParseFloat(os.Args[3], 64)
	if err == nil {
		var db *sql.DB
		if db, err = open(path); err == nil {
			err = record(db, name, os.Args[2], celsius)
		}
	}
	var why sqlite3.Error
	if errors.As(err, &why) && (why.Code != sqlite3.ErrConstraint ||
		strings.Contains(why.Error(), "postbag: outbox is full")) {
		fmt.Fprintln(os.Stderr, "later:", err) // locked, full, failing
		os.Exit(75)
	}
	if err != nil { // "postbag: ...", or the CHECK above
		fmt.Fprintln(os.Stderr, "refused:", err)
		os.Exit(1)
	}
}

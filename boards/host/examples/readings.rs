// SPDX-License-Identifier: MIT
//! Store a reading and queue its message in one transaction, with rusqlite:
//! `readings CONFIG SENSOR CELSIUS`
//!
//! CONFIG is the relay's file, which names the device and its database.
//! Exit code 1: refused; 2: wrong arguments; 75: try again later.
use rusqlite::{params, Connection, ErrorCode, OpenFlags, TransactionBehavior};
use std::process::{exit, Command};
use std::{env, time::Duration};

const SETTINGS: &str = "
    PRAGMA synchronous = FULL; -- on disk when COMMIT returns
    CREATE TABLE IF NOT EXISTS reading(
        sensor TEXT NOT NULL,
        celsius REAL NOT NULL CHECK (celsius BETWEEN -90 AND 60))";

const MESSAGE: &str = "
    INSERT INTO outbox(topic, payload, key, type, content_type)
    VALUES ('gw/' || ?3 || '/evt/' || ?1, json_object('sensor', ?1, 'celsius', ?2),
        ?1, 'com.example.reading', 'application/json')";

const STATE: &str = "INSERT INTO reading(sensor, celsius) VALUES (?1, ?2)";

fn open(path: &str) -> rusqlite::Result<Connection> {
    // Without SQLITE_OPEN_CREATE, a misspelt path makes no new database.
    let db = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_WRITE)?;
    db.busy_timeout(Duration::from_secs(5))?;
    db.execute_batch(SETTINGS)?;
    Ok(db)
}

fn record(db: &mut Connection, name: &str, sensor: &str, celsius: f64) -> rusqlite::Result<()> {
    // The default, Deferred, fails as "locked" if it reads before it writes.
    let tx = db.transaction_with_behavior(TransactionBehavior::Immediate)?;
    tx.execute(MESSAGE, params![sensor, celsius, name])?;
    tx.execute(STATE, params![sensor, celsius])?;
    tx.commit() // any earlier return rolls back
}

fn is_refusal(error: &rusqlite::Error) -> bool {
    error.sqlite_error_code() == Some(ErrorCode::ConstraintViolation)
        && !error.to_string().contains("postbag: outbox is full")
}

fn fail(code: i32, text: &str) -> ! {
    eprintln!("{text}");
    exit(code)
}

/// Returns the "name" or the "db" of the relay's file, or ends the program.
fn setting(config: &str, what: &str) -> String {
    let path = env::var("PATH").unwrap_or_else(|_| "/usr/bin".into());
    let done = Command::new("postbag")
        .env("PATH", path + ":/usr/local/bin") // not in cron's PATH
        .args(["config", what, "--config", config])
        .output()
        .unwrap_or_else(|error| fail(1, &format!("refused: postbag config: {error}")));
    if !done.status.success() {
        fail(1, String::from_utf8_lossy(&done.stderr).trim_end());
    }
    let line = String::from_utf8_lossy(&done.stdout);
    line.trim_end_matches('\n').to_owned()
}

fn main() {
    let args: Vec<String> = env::args().collect();
    if args.len() != 4 {
        fail(2, "usage: readings CONFIG SENSOR CELSIUS");
    }
    let celsius = args[3]
        .parse()
        .unwrap_or_else(|_| fail(1, "refused: CELSIUS is not a number"));
    let (name, path) = (setting(&args[1], "name"), setting(&args[1], "db"));
    match open(&path).and_then(|mut db| record(&mut db, &name, &args[2], celsius)) {
        Ok(()) => {}
        Err(error) if is_refusal(&error) => fail(1, &format!("refused: {error}")),
        Err(error) => fail(75, &format!("later: {error}")),
    }
}

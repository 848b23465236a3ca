-- SPDX-License-Identifier: MIT
-- The tables and functions of consumer_postgresql.py.  Each call is one
-- transaction.  Use the primary server, and leave synchronous_commit on.

-- Events that had their effect.
CREATE TABLE IF NOT EXISTS seen(
  source text NOT NULL, id text NOT NULL,
  at timestamptz NOT NULL DEFAULT now(),
  PRIMARY KEY (source, id));
CREATE INDEX IF NOT EXISTS seen_at ON seen(at);
-- Sequence numbers that a gateway may still ask about.
CREATE TABLE IF NOT EXISTS got(
  source text NOT NULL, stream text NOT NULL, seq bigint NOT NULL,
  at timestamptz NOT NULL DEFAULT now(),
  PRIMARY KEY (source, stream, seq));
CREATE INDEX IF NOT EXISTS got_at ON got(at);
CREATE TABLE IF NOT EXISTS key_version(
  source text NOT NULL, key text NOT NULL, version bigint NOT NULL,
  PRIMARY KEY (source, key));
CREATE TABLE IF NOT EXISTS reading(key text, payload bytea NOT NULL);

-- Replace this.  Whatever it writes happens once.
CREATE OR REPLACE FUNCTION effect(key text, payload bytea)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO reading(key, payload) VALUES ($1, $2);
END;
$$;

-- Records the highest version of each key; returns a remark or NULL.
CREATE OR REPLACE FUNCTION note_version(
  of_source text, of_key text, new_version bigint)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  last numeric;
BEGIN
  -- A longer key would not fit into the index.
  IF of_key IS NULL OR octet_length(of_key) > 2000 THEN
    RETURN NULL;
  END IF;
  SELECT version INTO last FROM key_version
    WHERE source = of_source AND key = of_key FOR UPDATE;
  IF new_version IS NOT NULL THEN
    INSERT INTO key_version AS known VALUES (of_source, of_key, new_version)
      ON CONFLICT (source, key) DO UPDATE
      SET version = greatest(known.version, excluded.version);
  END IF;
  IF last IS NULL OR new_version = last + 1 THEN
    RETURN NULL;
  END IF;
  RETURN format('%s %s %s: after %s came %s',
    CASE WHEN new_version IS NULL THEN 'unversioned'
         WHEN new_version > last THEN 'gap'
         WHEN new_version = last THEN 'repeat'
         ELSE 'back' END,
    of_source, of_key, last, coalesce(new_version::text, 'none'));
END;
$$;

-- Applies an event once; returns a remark ('duplicate ...', 'gap ...') or NULL.
CREATE OR REPLACE FUNCTION take(
  of_source text, of_id text, of_key text, new_version bigint, payload bytea,
  of_stream text DEFAULT NULL, of_seq bigint DEFAULT NULL)
RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  IF of_stream IS NOT NULL THEN
    INSERT INTO got(source, stream, seq) VALUES (of_source, of_stream, of_seq)
      ON CONFLICT DO NOTHING;
  END IF;
  -- The constraint detects a duplicate.  Another worker with the same event
  -- waits until this transaction ends.
  INSERT INTO seen(source, id) VALUES (of_source, of_id)
    ON CONFLICT DO NOTHING;
  IF NOT FOUND THEN
    RETURN 'duplicate ' || of_id;
  END IF;
  PERFORM effect(of_key, payload);
  RETURN note_version(of_source, of_key, new_version);
END;
$$;

-- Returns the asked numbers that are committed, and forgets those up to floor.
-- Here and below, SKIP LOCKED keeps two deleting workers from a deadlock.
CREATE OR REPLACE FUNCTION answer(
  of_source text, of_stream text, floor bigint, asked bigint[])
RETURNS bigint[] LANGUAGE sql AS $$
  WITH forgotten AS (
    DELETE FROM got WHERE ctid = ANY (ARRAY(
      SELECT ctid FROM got
      WHERE source = of_source AND stream = of_stream AND seq <= floor
      FOR UPDATE SKIP LOCKED)))
  SELECT ARRAY(
    SELECT seq FROM got
    WHERE source = of_source AND stream = of_stream AND seq = ANY (asked));
$$;

-- Keep `seen` for longer than a gateway may be offline.  Deleting from `got`
-- can only cause a re-send.
CREATE OR REPLACE FUNCTION prune() RETURNS void LANGUAGE sql AS $$
  DELETE FROM seen WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM seen WHERE at < now() - interval '90 days'
    ORDER BY at LIMIT 5000 FOR UPDATE SKIP LOCKED));
  DELETE FROM got WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM got WHERE at < now() - interval '7 days'
    ORDER BY at LIMIT 5000 FOR UPDATE SKIP LOCKED));
$$;

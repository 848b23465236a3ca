--
-- PostgreSQL database dump
--


-- Dumped from database version 15.18 (Debian 15.18-0+deb12u1)
-- Dumped by pg_dump version 15.18 (Debian 15.18-0+deb12u1)

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

--
-- Name: public; Type: SCHEMA; Schema: -; Owner: -
--

-- *not* creating schema, since initdb creates it


--
-- Name: SCHEMA public; Type: COMMENT; Schema: -; Owner: -
--

COMMENT ON SCHEMA public IS '';


--
-- Name: postbag_setting_note(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.postbag_setting_note() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$ DECLARE
      statement text := 'INSERT INTO ' || quote_ident(TG_TABLE_SCHEMA)
        || '.postbag_setting_event(gateway, command) VALUES ($1, $2)';
    BEGIN
      IF TG_TABLE_NAME = 'postbag_command' THEN
        EXECUTE statement USING NEW.gateway, NEW.id;
        RETURN NULL;
      END IF;
      EXECUTE statement
        USING nullif(coalesce(NEW.gateway, OLD.gateway), '*'), NULL;
      IF OLD.gateway <> NEW.gateway THEN
        EXECUTE statement USING nullif(OLD.gateway, '*'), NULL;
      END IF;
      RETURN NULL;
    END $_$;


SET default_tablespace = '';

SET default_table_access_method = heap;

--
-- Name: postbag_consumer; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_consumer (
    name text NOT NULL,
    started_ms bigint DEFAULT ((date_part('epoch'::text, now()) * (1000)::double precision))::bigint NOT NULL
);


--
-- Name: postbag_first_contact; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_first_contact (
    gateway integer NOT NULL,
    first_ms bigint DEFAULT ((date_part('epoch'::text, now()) * (1000)::double precision))::bigint NOT NULL
);


--
-- Name: postbag_gateway; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_gateway (
    number bigint NOT NULL,
    name text NOT NULL,
    contact_ms bigint,
    message_ms bigint,
    asked_ms bigint,
    unprotected_ms bigint,
    offline_ms bigint,
    day integer DEFAULT 1 NOT NULL,
    pruned_day integer DEFAULT 1 NOT NULL,
    mqtt5 boolean,
    shared boolean,
    health text,
    away_after_ms bigint,
    backlog bigint,
    problems text,
    critical boolean
)
WITH (fillfactor='50');


--
-- Name: postbag_presence; Type: VIEW; Schema: public; Owner: -
--

CREATE VIEW public.postbag_presence AS
 SELECT postbag_gateway.number,
    postbag_gateway.name,
    postbag_gateway.contact_ms,
    postbag_gateway.message_ms,
    postbag_gateway.asked_ms,
    postbag_gateway.unprotected_ms,
    postbag_gateway.offline_ms,
    postbag_gateway.day,
    postbag_gateway.pruned_day,
    postbag_gateway.mqtt5,
    postbag_gateway.shared,
    postbag_gateway.health,
    postbag_gateway.away_after_ms,
    postbag_gateway.backlog,
    postbag_gateway.problems,
    postbag_gateway.critical,
    COALESCE(((postbag_gateway.offline_ms IS NULL) AND (((date_part('epoch'::text, now()) * (1000)::double precision))::bigint < (postbag_gateway.contact_ms + COALESCE(postbag_gateway.away_after_ms, (900000)::bigint)))), false) AS online
   FROM public.postbag_gateway;


--
-- Name: postbag_silence; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_silence (
    consumer text NOT NULL,
    limit_ms bigint NOT NULL
);


--
-- Name: postbag_activity; Type: VIEW; Schema: public; Owner: -
--

CREATE VIEW public.postbag_activity AS
 SELECT postbag_presence.name AS gateway,
    postbag_presence.message_ms,
    COALESCE(((
        CASE
            WHEN postbag_presence.online THEN ((date_part('epoch'::text, now()) * (1000)::double precision))::bigint
            ELSE postbag_presence.contact_ms
        END - COALESCE(postbag_presence.message_ms, ( SELECT postbag_first_contact.first_ms
           FROM public.postbag_first_contact
          WHERE (postbag_first_contact.gateway = postbag_presence.number)), (0)::bigint)) > ( SELECT min(postbag_silence.limit_ms) AS min
           FROM public.postbag_silence
          WHERE (postbag_silence.consumer IN ( SELECT postbag_consumer.name
                   FROM public.postbag_consumer)))), false) AS no_messages
   FROM public.postbag_presence;


--
-- Name: postbag_answering; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_answering (
    consumer text NOT NULL,
    heartbeat_ms bigint NOT NULL
)
WITH (fillfactor='50');


--
-- Name: postbag_attempt; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_attempt (
    consumer text NOT NULL,
    worker text NOT NULL,
    digest text NOT NULL,
    alone boolean NOT NULL,
    began_ms bigint DEFAULT ((date_part('epoch'::text, now()) * (1000)::double precision))::bigint NOT NULL
);


--
-- Name: postbag_behind; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_behind (
    worker text NOT NULL,
    overloaded boolean NOT NULL
);


--
-- Name: postbag_break; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_break (
    heartbeat_ms bigint NOT NULL,
    noted_ms bigint DEFAULT ((date_part('epoch'::text, now()) * (1000)::double precision))::bigint NOT NULL
);


--
-- Name: postbag_command; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_command (
    number bigint NOT NULL,
    id text DEFAULT gen_random_uuid() NOT NULL,
    gateway text NOT NULL,
    name text NOT NULL,
    payload bytea DEFAULT '\x'::bytea NOT NULL,
    content_type text,
    key text,
    expires_ms bigint,
    structured boolean DEFAULT false NOT NULL,
    created_ms bigint DEFAULT ((date_part('epoch'::text, now()) * (1000)::double precision))::bigint NOT NULL,
    state text DEFAULT 'waiting'::text NOT NULL,
    detail text,
    reply bytea,
    settled_ms bigint,
    sends integer DEFAULT 0 NOT NULL,
    first_sent_ms bigint,
    last_sent_ms bigint,
    resend_ms bigint,
    CONSTRAINT postbag_command_content_type_check CHECK (((length(content_type) >= 1) AND (length(content_type) <= 255))),
    CONSTRAINT postbag_command_expires_ms_check CHECK (((expires_ms >= 0) AND (expires_ms <= '253402300799000'::bigint))),
    CONSTRAINT postbag_command_gateway_check CHECK (((length(gateway) >= 1) AND (length(gateway) <= 255))),
    CONSTRAINT postbag_command_id_check CHECK (((length(id) >= 1) AND (length(id) <= 63))),
    CONSTRAINT postbag_command_key_check CHECK (((length(key) >= 1) AND (length(key) <= 255))),
    CONSTRAINT postbag_command_name_check CHECK (((length(name) >= 1) AND (length(name) <= 255))),
    CONSTRAINT postbag_command_state_check CHECK ((state = ANY (ARRAY['waiting'::text, 'answered'::text, 'rejected'::text, 'expired'::text, 'unknown'::text])))
);


--
-- Name: postbag_command_extra; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_command_extra (
    command bigint NOT NULL,
    version bigint,
    headers json,
    CONSTRAINT postbag_command_extra_version_check CHECK ((version >= 0))
);


--
-- Name: postbag_command_number_seq; Type: SEQUENCE; Schema: public; Owner: -
--

ALTER TABLE public.postbag_command ALTER COLUMN number ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.postbag_command_number_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: postbag_consumer_dead; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_consumer_dead (
    number bigint NOT NULL,
    consumer text NOT NULL,
    received_ms bigint DEFAULT ((date_part('epoch'::text, now()) * (1000)::double precision))::bigint NOT NULL,
    gateway text NOT NULL,
    topic text NOT NULL,
    attributes json NOT NULL,
    payload bytea NOT NULL,
    error text NOT NULL,
    malformed boolean NOT NULL,
    retry boolean DEFAULT false NOT NULL
);


--
-- Name: postbag_consumer_dead_number_seq; Type: SEQUENCE; Schema: public; Owner: -
--

ALTER TABLE public.postbag_consumer_dead ALTER COLUMN number ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.postbag_consumer_dead_number_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: postbag_dead; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_dead (
    number bigint NOT NULL,
    received_ms bigint DEFAULT ((date_part('epoch'::text, now()) * (1000)::double precision))::bigint NOT NULL,
    gateway text NOT NULL,
    topic text NOT NULL,
    attributes json NOT NULL,
    payload bytea NOT NULL,
    error text NOT NULL,
    malformed boolean NOT NULL,
    retry boolean DEFAULT false NOT NULL
);


--
-- Name: postbag_dead_number_seq; Type: SEQUENCE; Schema: public; Owner: -
--

ALTER TABLE public.postbag_dead ALTER COLUMN number ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.postbag_dead_number_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: postbag_dismissal; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_dismissal (
    gateway text NOT NULL,
    recovery_ms bigint NOT NULL
);


--
-- Name: postbag_fleet; Type: VIEW; Schema: public; Owner: -
--

CREATE VIEW public.postbag_fleet AS
 WITH counts AS (
         SELECT things.gateway,
            count(*) FILTER (WHERE (things.kind = 'waiting'::text)) AS waiting_commands,
            count(*) FILTER (WHERE (things.kind = 'unknown'::text)) AS unknown_commands,
            count(*) FILTER (WHERE (things.kind = 'dead'::text)) AS dead_letters
           FROM ( SELECT postbag_gateway.name AS gateway,
                    ''::text AS kind
                   FROM public.postbag_gateway
                UNION ALL
                 SELECT postbag_command.gateway,
                    postbag_command.state
                   FROM public.postbag_command
                  WHERE (postbag_command.state = 'waiting'::text)
                UNION ALL
                 SELECT postbag_command.gateway,
                    postbag_command.state
                   FROM public.postbag_command
                  WHERE (postbag_command.state = 'unknown'::text)
                UNION ALL
                 SELECT postbag_dead.gateway,
                    'dead'::text AS text
                   FROM public.postbag_dead) things
          GROUP BY things.gateway
        ), judged AS (
         SELECT counts.gateway,
            counts.waiting_commands,
            counts.unknown_commands,
            counts.dead_letters,
            COALESCE(postbag_presence.online, false) AS online,
            postbag_presence.contact_ms,
            postbag_presence.backlog,
            postbag_presence.health,
            postbag_presence.critical,
            TRIM(BOTH FROM (((((
                CASE
                    WHEN postbag_presence.online THEN ''::text
                    ELSE 'away '::text
                END ||
                CASE
                    WHEN (counts.dead_letters > 0) THEN 'dead_letters '::text
                    ELSE ''::text
                END) ||
                CASE
                    WHEN (counts.unknown_commands > 0) THEN 'unknown_commands '::text
                    ELSE ''::text
                END) ||
                CASE
                    WHEN (postbag_presence.shared AND (postbag_presence.message_ms > (COALESCE(postbag_presence.asked_ms, (0)::bigint) + 86400000))) THEN 'no_receipts '::text
                    ELSE ''::text
                END) ||
                CASE
                    WHEN (postbag_presence.unprotected_ms > (((date_part('epoch'::text, now()) * (1000)::double precision))::bigint - 86400000)) THEN 'unprotected '::text
                    ELSE ''::text
                END) || COALESCE(postbag_presence.problems, ''::text))) AS problems
           FROM (counts
             LEFT JOIN public.postbag_presence ON ((postbag_presence.name = counts.gateway)))
        )
 SELECT judged.gateway,
        CASE
            WHEN judged.critical THEN 2
            WHEN (judged.problems <> ''::text) THEN 1
            ELSE 0
        END AS severity,
    judged.online,
    judged.contact_ms,
    judged.backlog,
    judged.waiting_commands,
    judged.unknown_commands,
    judged.dead_letters,
    judged.problems,
    judged.health
   FROM judged
  ORDER BY
        CASE
            WHEN judged.critical THEN 2
            WHEN (judged.problems <> ''::text) THEN 1
            ELSE 0
        END DESC, judged.online, COALESCE(judged.backlog, (0)::bigint) DESC, judged.waiting_commands DESC, COALESCE(judged.contact_ms, (0)::bigint), judged.gateway;


--
-- Name: postbag_floor; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_floor (
    gateway integer NOT NULL,
    consumer text NOT NULL,
    stream bigint NOT NULL,
    floor bigint NOT NULL
)
WITH (fillfactor='50');


--
-- Name: postbag_forgotten; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_forgotten (
    gateway integer NOT NULL,
    name text NOT NULL,
    forgotten_ms bigint DEFAULT ((date_part('epoch'::text, now()) * (1000)::double precision))::bigint NOT NULL
);


--
-- Name: postbag_gap; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_gap (
    gateway text NOT NULL,
    found_ms bigint DEFAULT ((date_part('epoch'::text, now()) * (1000)::double precision))::bigint NOT NULL,
    first_missing bigint NOT NULL,
    lost boolean NOT NULL
);


--
-- Name: postbag_gateway_number_seq; Type: SEQUENCE; Schema: public; Owner: -
--

ALTER TABLE public.postbag_gateway ALTER COLUMN number ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.postbag_gateway_number_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: postbag_handler; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_handler (
    worker text NOT NULL
);


--
-- Name: postbag_id; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_id (
    digest uuid NOT NULL,
    gateway integer NOT NULL,
    day integer NOT NULL
);


--
-- Name: postbag_postponed; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_postponed (
    number bigint NOT NULL,
    consumer text NOT NULL,
    gateway text NOT NULL,
    topic text NOT NULL,
    attributes json NOT NULL,
    payload bytea NOT NULL,
    error text NOT NULL,
    malformed boolean NOT NULL,
    attempts integer NOT NULL,
    due_ms bigint NOT NULL
);


--
-- Name: postbag_judged; Type: VIEW; Schema: public; Owner: -
--

CREATE VIEW public.postbag_judged AS
 WITH counts AS (
         SELECT things.gateway,
            count(*) FILTER (WHERE (things.kind = 'waiting'::text)) AS waiting,
            count(*) FILTER (WHERE (things.kind = 'unknown'::text)) AS unknown,
            count(*) FILTER (WHERE (things.kind = 'dead'::text)) AS dead,
            count(*) FILTER (WHERE (things.kind = 'postponed'::text)) AS postponed,
            count(*) FILTER (WHERE (things.kind = 'lost'::text)) AS lost
           FROM ( SELECT postbag_command.gateway,
                    postbag_command.state AS kind
                   FROM public.postbag_command
                  WHERE (postbag_command.state = 'waiting'::text)
                UNION ALL
                 SELECT postbag_command.gateway,
                    postbag_command.state
                   FROM public.postbag_command
                  WHERE (postbag_command.state = 'unknown'::text)
                UNION ALL
                 SELECT postbag_dead.gateway,
                    'dead'::text AS text
                   FROM public.postbag_dead
                UNION ALL
                 SELECT postbag_consumer_dead.gateway,
                    'dead'::text AS text
                   FROM public.postbag_consumer_dead
                UNION ALL
                 SELECT postbag_postponed.gateway,
                    'postponed'::text AS text
                   FROM public.postbag_postponed
                UNION ALL
                 SELECT postbag_gap.gateway,
                    'lost'::text AS text
                   FROM public.postbag_gap
                  WHERE postbag_gap.lost) things
          GROUP BY things.gateway
        ), facts AS (
         SELECT postbag_presence.name AS gateway,
            postbag_presence.online,
            postbag_presence.contact_ms,
            postbag_presence.backlog,
            postbag_presence.health,
            postbag_presence.critical,
            postbag_presence.problems,
            (postbag_presence.unprotected_ms > (((date_part('epoch'::text, now()) * (1000)::double precision))::bigint - 86400000)) AS unprotected,
            (postbag_presence.shared AND (postbag_presence.message_ms > (COALESCE(postbag_presence.asked_ms, (0)::bigint) + 86400000))) AS no_receipts,
            counts.waiting,
            counts.unknown,
            counts.dead,
            counts.postponed,
            counts.lost
           FROM (public.postbag_presence
             LEFT JOIN counts ON ((counts.gateway = postbag_presence.name)))
        UNION ALL
         SELECT counts.gateway,
            false,
            NULL::bigint AS int8,
            NULL::bigint AS int8,
            NULL::text AS text,
            NULL::boolean AS bool,
            NULL::text AS text,
            NULL::boolean AS bool,
            NULL::boolean AS bool,
            counts.waiting,
            counts.unknown,
            counts.dead,
            counts.postponed,
            counts.lost
           FROM counts
          WHERE (NOT (EXISTS ( SELECT 1
                   FROM public.postbag_gateway
                  WHERE (postbag_gateway.name = counts.gateway))))
        )
 SELECT facts.gateway,
        CASE
            WHEN facts.critical THEN 2
            WHEN ((NOT facts.online) OR ((((facts.dead + facts.unknown) + facts.postponed) + facts.lost) > 0) OR facts.no_receipts OR facts.unprotected OR (facts.problems <> ''::text)) THEN 1
            ELSE 0
        END AS severity,
    facts.online,
    facts.contact_ms,
    facts.backlog,
    COALESCE(facts.waiting, (0)::bigint) AS waiting_commands,
    COALESCE(facts.unknown, (0)::bigint) AS unknown_commands,
    COALESCE(facts.dead, (0)::bigint) AS dead_letters,
    TRIM(BOTH FROM (((((((
        CASE
            WHEN facts.online THEN ''::text
            ELSE 'away '::text
        END ||
        CASE
            WHEN (facts.dead > 0) THEN 'dead_letters '::text
            ELSE ''::text
        END) ||
        CASE
            WHEN (facts.unknown > 0) THEN 'unknown_commands '::text
            ELSE ''::text
        END) ||
        CASE
            WHEN facts.no_receipts THEN 'no_receipts '::text
            ELSE ''::text
        END) ||
        CASE
            WHEN facts.unprotected THEN 'unprotected '::text
            ELSE ''::text
        END) ||
        CASE
            WHEN (facts.postponed > 0) THEN 'postponed '::text
            ELSE ''::text
        END) ||
        CASE
            WHEN (facts.lost > 0) THEN 'lost_confirmed '::text
            ELSE ''::text
        END) || COALESCE(facts.problems, ''::text))) AS problems,
    facts.health
   FROM facts;


--
-- Name: postbag_key; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_key (
    consumer text NOT NULL,
    gateway text NOT NULL,
    key text NOT NULL,
    version bigint NOT NULL,
    previous bigint
);


--
-- Name: postbag_loss; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_loss (
    gateway text NOT NULL,
    outbox text NOT NULL,
    since_ms bigint NOT NULL,
    until_ms bigint DEFAULT ((date_part('epoch'::text, now()) * (1000)::double precision))::bigint NOT NULL,
    verdict text NOT NULL,
    unsent bigint NOT NULL,
    excused bigint DEFAULT 0 NOT NULL,
    is_final boolean DEFAULT false NOT NULL
);


--
-- Name: postbag_mark; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_mark (
    gateway text NOT NULL,
    outbox text NOT NULL,
    first_ms bigint NOT NULL,
    stream bigint NOT NULL,
    floor bigint NOT NULL,
    asked_ms bigint NOT NULL,
    checked bigint NOT NULL,
    watch bigint NOT NULL,
    usual_gap bigint NOT NULL,
    passed_ms bigint NOT NULL,
    report_ms bigint NOT NULL,
    unsent bigint NOT NULL,
    since_ms bigint NOT NULL
)
WITH (fillfactor='50');


--
-- Name: postbag_message; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_message (
    number bigint NOT NULL,
    received_ms bigint DEFAULT ((date_part('epoch'::text, now()) * (1000)::double precision))::bigint NOT NULL,
    gateway text NOT NULL,
    topic text NOT NULL,
    source text NOT NULL,
    id text,
    unprotected boolean NOT NULL,
    attributes json NOT NULL,
    payload bytea NOT NULL
);


--
-- Name: postbag_message_number_seq; Type: SEQUENCE; Schema: public; Owner: -
--

ALTER TABLE public.postbag_message ALTER COLUMN number ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.postbag_message_number_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: postbag_missing; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_missing (
    number bigint NOT NULL,
    gateway text NOT NULL,
    outbox text NOT NULL,
    low bigint NOT NULL,
    high bigint NOT NULL
);


--
-- Name: postbag_missing_number_seq; Type: SEQUENCE; Schema: public; Owner: -
--

ALTER TABLE public.postbag_missing ALTER COLUMN number ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.postbag_missing_number_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: postbag_name; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_name (
    name text NOT NULL
);


--
-- Name: postbag_pacing; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_pacing (
    consumer text NOT NULL,
    until_ms bigint NOT NULL
);


--
-- Name: postbag_postponed_number_seq; Type: SEQUENCE; Schema: public; Owner: -
--

ALTER TABLE public.postbag_postponed ALTER COLUMN number ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.postbag_postponed_number_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: postbag_push; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_push (
    number bigint NOT NULL,
    received_ms bigint NOT NULL,
    gateway text NOT NULL,
    topic text NOT NULL,
    attributes json NOT NULL,
    payload bytea NOT NULL,
    due_ms bigint,
    failures integer DEFAULT 0 NOT NULL,
    error text
);


--
-- Name: postbag_push_number_seq; Type: SEQUENCE; Schema: public; Owner: -
--

ALTER TABLE public.postbag_push ALTER COLUMN number ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.postbag_push_number_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: postbag_pusher; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_pusher (
    id text,
    host text,
    version text,
    started_ms bigint,
    heartbeat_ms bigint,
    stalled_ms bigint,
    stalled_reason text
)
WITH (fillfactor='50');


--
-- Name: postbag_recovery; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_recovery (
    started_ms bigint DEFAULT ((date_part('epoch'::text, now()) * (1000)::double precision))::bigint NOT NULL,
    backup_ms bigint NOT NULL
);


--
-- Name: postbag_report; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_report (
    gateway integer NOT NULL,
    worker text NOT NULL,
    reported_ms bigint NOT NULL
)
WITH (fillfactor='50');


--
-- Name: postbag_request; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_request (
    number bigint NOT NULL,
    id text NOT NULL,
    gateway text NOT NULL,
    name text NOT NULL,
    payload bytea NOT NULL,
    expires_ms bigint,
    structured boolean DEFAULT false NOT NULL,
    created_ms bigint DEFAULT ((date_part('epoch'::text, now()) * (1000)::double precision))::bigint NOT NULL,
    state text DEFAULT 'waiting'::text NOT NULL,
    detail text,
    reply bytea,
    settled_ms bigint,
    sends integer DEFAULT 0 NOT NULL,
    first_sent_ms bigint,
    last_sent_ms bigint,
    resend_ms bigint,
    purged_before_ms bigint,
    CONSTRAINT postbag_request_gateway_check CHECK (((length(gateway) >= 1) AND (length(gateway) <= 255)))
);


--
-- Name: postbag_request_number_seq; Type: SEQUENCE; Schema: public; Owner: -
--

ALTER TABLE public.postbag_request ALTER COLUMN number ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.postbag_request_number_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: postbag_resend; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_resend (
    gateway text NOT NULL,
    state text DEFAULT 'due'::text NOT NULL,
    since_ms bigint NOT NULL,
    request text,
    began_ms bigint,
    probe_ms bigint,
    outbox text,
    target bigint,
    purged_before_ms bigint
);


--
-- Name: postbag_seal; Type: TABLE; Schema: public; Owner: -
--

CREATE UNLOGGED TABLE public.postbag_seal (
    one integer NOT NULL,
    seal text
);


--
-- Name: postbag_sequence; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_sequence (
    gateway integer NOT NULL,
    day integer NOT NULL,
    stream bigint NOT NULL,
    low bigint NOT NULL,
    high bigint NOT NULL
);


--
-- Name: postbag_setting; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_setting (
    gateway text NOT NULL,
    name text NOT NULL,
    value text NOT NULL,
    is_unset boolean DEFAULT false NOT NULL
);


--
-- Name: postbag_setting_event; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_setting_event (
    number bigint NOT NULL,
    gateway text,
    report bytea,
    command text,
    last_gateway text DEFAULT ''::text NOT NULL
);


--
-- Name: postbag_setting_event_number_seq; Type: SEQUENCE; Schema: public; Owner: -
--

ALTER TABLE public.postbag_setting_event ALTER COLUMN number ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.postbag_setting_event_number_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: postbag_setting_state; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_setting_state (
    gateway text NOT NULL,
    report bytea NOT NULL,
    digest text,
    command text,
    failure text,
    differs_ms bigint,
    cause text,
    reason text
);


--
-- Name: postbag_setup; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_setup (
    consumer text NOT NULL,
    handler text NOT NULL,
    topic_filter text NOT NULL
);


--
-- Name: postbag_status; Type: VIEW; Schema: public; Owner: -
--

CREATE VIEW public.postbag_status AS
 SELECT gateways.gateway,
    gateways.severity,
    gateways.online,
    gateways.contact_ms,
    gateways.backlog,
    gateways.waiting_commands,
    gateways.unknown_commands,
    gateways.dead_letters,
    gateways.problems,
    gateways.health
   FROM ( SELECT j.gateway,
                CASE
                    WHEN (l.severity > j.severity) THEN l.severity
                    ELSE j.severity
                END AS severity,
            j.online,
            j.contact_ms,
            j.backlog,
            j.waiting_commands,
            j.unknown_commands,
            j.dead_letters,
                CASE
                    WHEN (l.severity = 1) THEN TRIM(BOTH FROM (j.problems || ' may_lack'::text))
                    ELSE j.problems
                END AS problems,
            j.health
           FROM (public.postbag_judged j
             LEFT JOIN ( SELECT losses.gateway,
                    max(losses.severity) AS severity
                   FROM ( SELECT postbag_loss.gateway,
                            1 AS severity
                           FROM public.postbag_loss
                          WHERE (postbag_loss.verdict <> 'certain'::text)
                        UNION ALL
                         SELECT postbag_gap.gateway,
                            2
                           FROM public.postbag_gap
                          WHERE postbag_gap.lost) losses
                  GROUP BY losses.gateway) l ON ((l.gateway = j.gateway)))) gateways
  ORDER BY gateways.severity DESC, gateways.online, COALESCE(gateways.backlog, (0)::bigint) DESC, gateways.waiting_commands DESC, COALESCE(gateways.contact_ms, (0)::bigint), gateways.gateway;


--
-- Name: postbag_version; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_version (
    version integer NOT NULL
);


--
-- Name: postbag_worker; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_worker (
    id text NOT NULL,
    consumer text NOT NULL,
    host text NOT NULL,
    version text NOT NULL,
    started_ms bigint NOT NULL,
    heartbeat_ms bigint NOT NULL,
    stalled_ms bigint,
    stalled_reason text,
    foreign_answer_ms bigint,
    commit_token bigint
);


--
-- Name: postbag_worker_state; Type: VIEW; Schema: public; Owner: -
--

CREATE VIEW public.postbag_worker_state AS
 SELECT postbag_worker.id,
    postbag_worker.consumer,
    postbag_worker.host,
    postbag_worker.version,
    postbag_worker.started_ms,
    postbag_worker.heartbeat_ms,
    postbag_worker.stalled_ms,
    postbag_worker.stalled_reason,
    postbag_worker.foreign_answer_ms,
        CASE
            WHEN (postbag_worker.heartbeat_ms < (((date_part('epoch'::text, now()) * (1000)::double precision))::bigint - 20000)) THEN 'dead'::text
            WHEN (postbag_worker.stalled_ms IS NOT NULL) THEN 'stalled'::text
            ELSE 'running'::text
        END AS state
   FROM public.postbag_worker;


--
-- Data for Name: postbag_answering; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_answering (consumer, heartbeat_ms) FROM stdin;
default	1798931693873
\.


--
-- Data for Name: postbag_attempt; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_attempt (consumer, worker, digest, alone, began_ms) FROM stdin;
\.


--
-- Data for Name: postbag_behind; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_behind (worker, overloaded) FROM stdin;
\.


--
-- Data for Name: postbag_break; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_break (heartbeat_ms, noted_ms) FROM stdin;
1798931634454	1798931656735
\.


--
-- Data for Name: postbag_command; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_command (number, id, gateway, name, payload, content_type, key, expires_ms, structured, created_ms, state, detail, reply, settled_ms, sends, first_sent_ms, last_sent_ms, resend_ms) FROM stdin;
\.


--
-- Data for Name: postbag_command_extra; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_command_extra (command, version, headers) FROM stdin;
\.


--
-- Data for Name: postbag_consumer; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_consumer (name, started_ms) FROM stdin;
default	1798931618791
\.


--
-- Data for Name: postbag_consumer_dead; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_consumer_dead (number, consumer, received_ms, gateway, topic, attributes, payload, error, malformed, retry) FROM stdin;
\.


--
-- Data for Name: postbag_dead; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_dead (number, received_ms, gateway, topic, attributes, payload, error, malformed, retry) FROM stdin;
\.


--
-- Data for Name: postbag_dismissal; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_dismissal (gateway, recovery_ms) FROM stdin;
gw2	1798931668686
\.


--
-- Data for Name: postbag_first_contact; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_first_contact (gateway, first_ms) FROM stdin;
1	1798931619649
2	1798931621570
3	1798931623750
\.


--
-- Data for Name: postbag_floor; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_floor (gateway, consumer, stream, floor) FROM stdin;
\.


--
-- Data for Name: postbag_forgotten; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_forgotten (gateway, name, forgotten_ms) FROM stdin;
4	gw4	1798931631549
\.


--
-- Data for Name: postbag_gap; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_gap (gateway, found_ms, first_missing, lost) FROM stdin;
gw1	1798931662731	11	t
gw3	1798931664374	11	t
\.


--
-- Data for Name: postbag_gateway; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_gateway (number, name, contact_ms, message_ms, asked_ms, unprotected_ms, offline_ms, day, pruned_day, mqtt5, shared, health, away_after_ms, backlog, problems, critical) FROM stdin;
2	gw2	1798931626677	1798931621840	1798931622633	\N	1798931657350	1	1	t	t	{"state":"online","dest":"main","time":"2027-01-02T23:13:46.632Z","release":"0.9.0","interval_s":300,"paused":false,"stalled":"","held":0,"dead":0,"pending":0,"pending_bytes":0,"oldest_age_s":0,"delivered":10,"dropped":0,"unconfirmed":0}	900000	0		f
1	gw1	1798931693699	1798931693699	1798931693622	\N	1798931693842	1	1	t	t	{"state":"online","dest":"main","time":"2027-01-02T23:14:48.723Z","release":"0.9.0","interval_s":300,"paused":false,"stalled":"","held":0,"dead":0,"pending":0,"pending_bytes":0,"oldest_age_s":0,"delivered":62,"dropped":0,"unconfirmed":49}	900000	0		f
3	gw3	1798931679210	1798931673224	1798931679210	\N	1798931679670	1	1	t	t	{"state":"online","dest":"main","time":"2027-01-02T23:14:36.041Z","release":"0.9.0","interval_s":300,"paused":false,"stalled":"","held":0,"dead":0,"pending":0,"pending_bytes":0,"oldest_age_s":0,"delivered":282,"dropped":0,"unconfirmed":0}	900000	0		f
\.


--
-- Data for Name: postbag_handler; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_handler (worker) FROM stdin;
\.


--
-- Data for Name: postbag_id; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_id (digest, gateway, day) FROM stdin;
5f62293c-6e7d-3db3-f0f8-b5221ebca5b8	1	1
a292d030-c479-9c69-a0be-c69ee1a1fe73	1	1
886dcf07-e0bf-8ef9-8dcd-39451a2ae725	1	1
d9f6a687-e415-b85b-b8bb-83927a66367d	1	1
1a8e0ccd-1d22-d712-a32a-6b75714b95c8	1	1
7bad0aae-916d-e11c-fcd7-58b38343c09f	1	1
4428ab93-a9cd-fe8b-7c3c-370dbb57cdfc	1	1
df10b0a2-f8a0-71f8-8b08-8ed48d59b1ad	1	1
1ff06d62-c4fb-5c68-4337-0ac166c8d867	1	1
aba6fc33-c254-76ed-7bda-2b4514d5683d	1	1
482a2541-c588-e941-5b90-2a1cf327cdd2	2	1
596bc51e-67cf-fc9b-034a-9dfe8d4f85eb	2	1
d6354273-d918-5c2d-aad8-cf3e15cb737b	2	1
b9b985fc-ea5d-1200-88e6-6940bbba78c5	2	1
121d4332-bc39-bb0e-0678-1e78676b2ba2	2	1
8cf80030-c5f8-bb64-055b-2b2a84b0c8b0	2	1
274db2d1-c7cc-4d85-03cd-f653972cd866	2	1
31a645d3-7cdc-f5d8-2054-d3bc35ac1b92	2	1
4cf7dcb0-e52a-03d6-4c06-fe69ee6a8dfc	2	1
519db1e6-dc65-bdc5-b31b-a94a62992888	2	1
ec39ee8e-8048-fea9-e686-748b1375f4ad	3	1
30cb77d9-29fc-121d-0bb7-41cda64ce8b7	3	1
2285df14-eadf-5d6f-6594-e1bbce7c9a1a	3	1
4344ec19-bceb-3fd6-7044-bc23e2973881	3	1
27cc4f17-ffb5-7b75-e012-109c0f5eccf7	3	1
0ef011fa-f752-f2e9-872b-1fda075d6c43	3	1
3753007e-b415-81a3-d24d-a3682c34308d	3	1
2ee5ea74-ee0f-7688-29ad-a3907926ec89	3	1
2bd17fb9-2c37-051f-5eb6-af71771eaaf7	3	1
f0bf6473-588d-710b-394b-bc00e42767b3	3	1
ccd1e4ec-d611-e9c0-14b7-2711daee6d88	4	1
02e5c98b-168a-1415-5e77-0ed051b7cc07	1	1
426f14a8-0be7-932d-4d43-83b7310d9fc2	3	1
5c6e73c8-7d2b-da0b-397f-aed875e32745	3	1
22877a21-bdb5-bc5d-3d18-d7350179fb7a	3	1
12049e5c-cb17-84f6-3525-6ad56323d557	3	1
710f3b11-7775-5c79-63a1-170da15f55b6	3	1
d5d3bd92-6fd3-d570-c902-af4016efa4d3	3	1
ca60fd14-f0b3-4b25-a9c7-17540ad74881	3	1
a164f556-d40e-a27c-670f-b65104c0d3ad	3	1
3b1042ef-7d1f-13de-e846-68ece3c85304	3	1
a19f0c8f-f6eb-496e-36e4-cb84bb14d6c0	3	1
515a8705-03fc-267a-64ad-512fb0771bb5	3	1
f0485dd4-a0ad-6ab6-ef28-1218db9df9b9	3	1
de5a4eed-4b5f-06e2-689f-cf3776c86ad6	3	1
bbe9653e-552f-2abf-424a-abe702d51e26	3	1
d5834e4e-bbd0-bc11-21a9-4dadc1ba31c7	3	1
4a9f9f53-4c8d-687e-3c7d-c66181d1f6fb	3	1
0e02e2eb-b41b-7315-b68e-e9ca80188933	3	1
6df1fb28-3ca1-81d2-2307-ad2d8e347cbf	3	1
6cc26110-ed83-fe23-6fa9-6e86e6c74c40	3	1
914ad8b1-211a-1fd5-cf17-72ab8c9aa9b1	3	1
582bbc95-72af-0a01-8365-3e09604d6456	3	1
aecac067-2e7f-db37-5342-bc51831c45e1	3	1
be780509-bb61-887a-3c23-cf9c334f4f31	3	1
9baeb203-4fa4-591b-c47c-58be8f68683c	3	1
0427d0a0-e9a4-cdbc-896e-3bccac0b2f3e	3	1
2489128e-63ca-3bf8-c7c6-8da3537c0d76	3	1
4e2c8378-ca08-14aa-f07e-44f4e6942fd9	3	1
68659a8d-56fb-b527-c5d4-3329dde1b4cc	3	1
cae5d40f-3a19-2727-56df-47379fc27936	3	1
3332b5ac-e724-443a-2f0c-4d98033d89dd	1	1
ff8c16c4-d863-fa41-fb36-622ca0b3bc02	1	1
9f72fe24-8785-4e7d-c03d-7ac5101f08c8	1	1
545ca475-a622-a84a-fb07-f89876bce3a9	1	1
32ac723c-583a-e04e-6358-92e4dbed085e	1	1
a56a8c02-02ff-3153-7c2e-d0d20ee81246	1	1
3de9a22c-87cc-d61a-a171-1e9727be52c0	1	1
55f63154-0059-084c-8e39-04c3ce4ffb0b	1	1
487b51c8-6912-339d-f3d1-68f25b194eff	1	1
1b46ce23-8992-dca9-73df-e253a6e97c76	1	1
e4f4fe50-03e3-8a43-8a83-4629a8128c47	1	1
fe5f9c52-5e62-6bfe-ffd8-f3ab8a18e0e6	1	1
19aec215-2faa-a84f-9109-41c2b087f1d7	1	1
14137a53-2da3-2b91-2a0b-29e25b1a8205	1	1
193d6c8d-4b53-77de-61fa-0b65225f2386	1	1
3c7021cf-ddbb-5484-ff5c-cc0edbb01ffa	1	1
\.


--
-- Data for Name: postbag_key; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_key (consumer, gateway, key, version, previous) FROM stdin;
\.


--
-- Data for Name: postbag_loss; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_loss (gateway, outbox, since_ms, until_ms, verdict, unsent, excused, is_final) FROM stdin;
gw1	61b6099dac7f	1798931619631	1798931658557	certain	0	0	f
gw3	c62146711ab8	1798931623693	1798931642773	certain	0	0	t
\.


--
-- Data for Name: postbag_mark; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_mark (gateway, outbox, first_ms, stream, floor, asked_ms, checked, watch, usual_gap, passed_ms, report_ms, unsent, since_ms) FROM stdin;
gw2	315d462e6c0a	1798931622633	8104303981701278704	0	1798931622633	10	0	0	0	1798931621565	0	1798931622633
gw4	9d91dc1a7dc5	1798931626642	3807352766952892278	0	1798931626642	1	0	0	0	1798931625589	0	1798931626642
gw3	c62146711ab8	1798931625034	516263289677986173	282	1798931679210	283	282	0	0	1798931676041	0	1798931623693
gw1	61b6099dac7f	1798931620707	-4321979541439163580	21	1798931693622	62	62	0	0	1798931688723	0	1798931619631
\.


--
-- Data for Name: postbag_message; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_message (number, received_ms, gateway, topic, source, id, unprotected, attributes, payload) FROM stdin;
1	1798931619702	gw1	gw/gw1/t	/gateways/gw1	ac199161-ba74-40db-804b-105daa551fcd	f	{"specversion": "1.0", "id": "ac199161-ba74-40db-804b-105daa551fcd", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:39.271Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000001"}	\\x30
2	1798931619737	gw1	gw/gw1/t	/gateways/gw1	b211fa31-9bfa-4089-8032-0c6d1facbb42	f	{"specversion": "1.0", "id": "b211fa31-9bfa-4089-8032-0c6d1facbb42", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:39.271Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000002"}	\\x31
3	1798931619747	gw1	gw/gw1/t	/gateways/gw1	bd0a11af-4c2d-4053-804a-ce562703bd11	f	{"specversion": "1.0", "id": "bd0a11af-4c2d-4053-804a-ce562703bd11", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:39.271Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000003"}	\\x32
4	1798931619779	gw1	gw/gw1/t	/gateways/gw1	e29e86cd-18d2-402f-80f9-4b46bec4bf67	f	{"specversion": "1.0", "id": "e29e86cd-18d2-402f-80f9-4b46bec4bf67", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:39.271Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000004"}	\\x33
5	1798931619827	gw1	gw/gw1/t	/gateways/gw1	f000b1f0-e38d-4095-80a3-e7e52930b9ea	f	{"specversion": "1.0", "id": "f000b1f0-e38d-4095-80a3-e7e52930b9ea", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:39.271Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000005"}	\\x34
6	1798931619872	gw1	gw/gw1/t	/gateways/gw1	743b3e7b-4edd-4078-802e-0809a197fa57	f	{"specversion": "1.0", "id": "743b3e7b-4edd-4078-802e-0809a197fa57", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:39.271Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000006"}	\\x35
7	1798931619894	gw1	gw/gw1/t	/gateways/gw1	0f5e5a2c-bf8c-4053-80e1-bbf4435c08b4	f	{"specversion": "1.0", "id": "0f5e5a2c-bf8c-4053-80e1-bbf4435c08b4", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:39.271Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000007"}	\\x36
8	1798931619910	gw1	gw/gw1/t	/gateways/gw1	10467c16-ae3b-4097-8095-c15afe190a6c	f	{"specversion": "1.0", "id": "10467c16-ae3b-4097-8095-c15afe190a6c", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:39.271Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000008"}	\\x37
9	1798931619927	gw1	gw/gw1/t	/gateways/gw1	595fd313-1183-4059-8050-49941431905d	f	{"specversion": "1.0", "id": "595fd313-1183-4059-8050-49941431905d", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:39.271Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000009"}	\\x38
10	1798931619941	gw1	gw/gw1/t	/gateways/gw1	dc94138f-cd6e-406c-8038-e0549a318199	f	{"specversion": "1.0", "id": "dc94138f-cd6e-406c-8038-e0549a318199", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:39.271Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000010"}	\\x39
11	1798931621607	gw2	gw/gw2/t	/gateways/gw2	ab5e3f1e-ea0f-4041-807b-fa2a93105522	f	{"specversion": "1.0", "id": "ab5e3f1e-ea0f-4041-807b-fa2a93105522", "source": "/gateways/gw2", "type": "postbag.message", "time": "2027-01-02T23:13:41.232Z", "sequence": "315d462e6c0a338900b3206f728bf0fa-00000000000000000001"}	\\x30
12	1798931621651	gw2	gw/gw2/t	/gateways/gw2	2258e068-18f3-40d5-80d7-9369e93b0f62	f	{"specversion": "1.0", "id": "2258e068-18f3-40d5-80d7-9369e93b0f62", "source": "/gateways/gw2", "type": "postbag.message", "time": "2027-01-02T23:13:41.232Z", "sequence": "315d462e6c0a338900b3206f728bf0fa-00000000000000000002"}	\\x31
13	1798931621701	gw2	gw/gw2/t	/gateways/gw2	496ab0a9-87c2-408a-80d1-c8a30b46fac4	f	{"specversion": "1.0", "id": "496ab0a9-87c2-408a-80d1-c8a30b46fac4", "source": "/gateways/gw2", "type": "postbag.message", "time": "2027-01-02T23:13:41.232Z", "sequence": "315d462e6c0a338900b3206f728bf0fa-00000000000000000003"}	\\x32
14	1798931621737	gw2	gw/gw2/t	/gateways/gw2	a26bd37f-83c2-400c-80b1-ae479ed07fee	f	{"specversion": "1.0", "id": "a26bd37f-83c2-400c-80b1-ae479ed07fee", "source": "/gateways/gw2", "type": "postbag.message", "time": "2027-01-02T23:13:41.232Z", "sequence": "315d462e6c0a338900b3206f728bf0fa-00000000000000000004"}	\\x33
15	1798931621748	gw2	gw/gw2/t	/gateways/gw2	e29477b6-9aef-40b0-8047-7c4eb6fc84ea	f	{"specversion": "1.0", "id": "e29477b6-9aef-40b0-8047-7c4eb6fc84ea", "source": "/gateways/gw2", "type": "postbag.message", "time": "2027-01-02T23:13:41.232Z", "sequence": "315d462e6c0a338900b3206f728bf0fa-00000000000000000005"}	\\x34
16	1798931621765	gw2	gw/gw2/t	/gateways/gw2	54fef2ec-3821-4062-80c9-e8578c69a4ac	f	{"specversion": "1.0", "id": "54fef2ec-3821-4062-80c9-e8578c69a4ac", "source": "/gateways/gw2", "type": "postbag.message", "time": "2027-01-02T23:13:41.232Z", "sequence": "315d462e6c0a338900b3206f728bf0fa-00000000000000000006"}	\\x35
17	1798931621786	gw2	gw/gw2/t	/gateways/gw2	b7ad288a-afc7-4006-80bd-1c18f8c761ac	f	{"specversion": "1.0", "id": "b7ad288a-afc7-4006-80bd-1c18f8c761ac", "source": "/gateways/gw2", "type": "postbag.message", "time": "2027-01-02T23:13:41.232Z", "sequence": "315d462e6c0a338900b3206f728bf0fa-00000000000000000007"}	\\x36
18	1798931621802	gw2	gw/gw2/t	/gateways/gw2	f8e77e55-21ef-40cd-805c-e4e1189b8e99	f	{"specversion": "1.0", "id": "f8e77e55-21ef-40cd-805c-e4e1189b8e99", "source": "/gateways/gw2", "type": "postbag.message", "time": "2027-01-02T23:13:41.232Z", "sequence": "315d462e6c0a338900b3206f728bf0fa-00000000000000000008"}	\\x37
19	1798931621821	gw2	gw/gw2/t	/gateways/gw2	429ea9ce-0385-40de-80b6-3ed2aa7f5bfc	f	{"specversion": "1.0", "id": "429ea9ce-0385-40de-80b6-3ed2aa7f5bfc", "source": "/gateways/gw2", "type": "postbag.message", "time": "2027-01-02T23:13:41.232Z", "sequence": "315d462e6c0a338900b3206f728bf0fa-00000000000000000009"}	\\x38
20	1798931621840	gw2	gw/gw2/t	/gateways/gw2	4f2e4b3a-4348-407d-803d-7bc990d9ca62	f	{"specversion": "1.0", "id": "4f2e4b3a-4348-407d-803d-7bc990d9ca62", "source": "/gateways/gw2", "type": "postbag.message", "time": "2027-01-02T23:13:41.232Z", "sequence": "315d462e6c0a338900b3206f728bf0fa-00000000000000000010"}	\\x39
21	1798931624029	gw3	gw/gw3/t	/gateways/gw3	f1cd8907-5eaf-4047-8060-b01549da9d13	f	{"specversion": "1.0", "id": "f1cd8907-5eaf-4047-8060-b01549da9d13", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:13:42.973Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000001"}	\\x30
22	1798931624056	gw3	gw/gw3/t	/gateways/gw3	aefb19b1-8dc9-4071-80d5-024a79e68622	f	{"specversion": "1.0", "id": "aefb19b1-8dc9-4071-80d5-024a79e68622", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:13:42.973Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000002"}	\\x31
23	1798931624073	gw3	gw/gw3/t	/gateways/gw3	ed88bd54-0037-4087-8013-36ba89274044	f	{"specversion": "1.0", "id": "ed88bd54-0037-4087-8013-36ba89274044", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:13:42.974Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000003"}	\\x32
24	1798931624095	gw3	gw/gw3/t	/gateways/gw3	4c0cdff6-b374-4092-80a3-b8f8ef5b46de	f	{"specversion": "1.0", "id": "4c0cdff6-b374-4092-80a3-b8f8ef5b46de", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:13:42.974Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000004"}	\\x33
25	1798931624110	gw3	gw/gw3/t	/gateways/gw3	2a09f715-cf0a-4025-808a-70499cf52dee	f	{"specversion": "1.0", "id": "2a09f715-cf0a-4025-808a-70499cf52dee", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:13:42.974Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000005"}	\\x34
26	1798931624131	gw3	gw/gw3/t	/gateways/gw3	0cfef061-0850-40d9-8013-2a09baf3f58e	f	{"specversion": "1.0", "id": "0cfef061-0850-40d9-8013-2a09baf3f58e", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:13:42.974Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000006"}	\\x35
27	1798931624143	gw3	gw/gw3/t	/gateways/gw3	e47db5b8-ec2d-4006-80b7-8c8e416eed4f	f	{"specversion": "1.0", "id": "e47db5b8-ec2d-4006-80b7-8c8e416eed4f", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:13:42.974Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000007"}	\\x36
28	1798931624152	gw3	gw/gw3/t	/gateways/gw3	289b633d-b0a0-40e4-80a1-28dc8c1c42a5	f	{"specversion": "1.0", "id": "289b633d-b0a0-40e4-80a1-28dc8c1c42a5", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:13:42.974Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000008"}	\\x37
29	1798931624164	gw3	gw/gw3/t	/gateways/gw3	c00d6d9e-e134-407d-806a-99cd8948efda	f	{"specversion": "1.0", "id": "c00d6d9e-e134-407d-806a-99cd8948efda", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:13:42.974Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000009"}	\\x38
30	1798931624174	gw3	gw/gw3/t	/gateways/gw3	b2e73bfb-d86a-40d3-8089-9cd319c7e888	f	{"specversion": "1.0", "id": "b2e73bfb-d86a-40d3-8089-9cd319c7e888", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:13:42.974Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000010"}	\\x39
31	1798931625643	gw4	gw/gw4/t	/gateways/gw4	6de92a2e-59e1-400f-807e-e20649e5a1b8	f	{"specversion": "1.0", "id": "6de92a2e-59e1-400f-807e-e20649e5a1b8", "source": "/gateways/gw4", "type": "postbag.message", "time": "2027-01-02T23:13:45.380Z", "sequence": "9d91dc1a7dc593e9a69695eedeb4582c-00000000000000000001"}	\\x30
32	1798931627180	gw4	gw/gw4/health		\N	t	{}	\\x
33	1798931657501	gw1	gw/gw1/t	/gateways/gw1	2aff2d0f-6ab3-40c9-802b-5e669e27efcb	f	{"specversion": "1.0", "id": "2aff2d0f-6ab3-40c9-802b-5e669e27efcb", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:14:16.934Z", "sequence": "61b6099dac7ffcd559b278eb9456fba7-00000000000000000061"}	\\x3630
34	1798931659316	gw3	gw/gw3/t	/gateways/gw3	076ae7d0-ca3b-40b2-8002-b69968d125f9	f	{"specversion": "1.0", "id": "076ae7d0-ca3b-40b2-8002-b69968d125f9", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:18.896Z", "sequence": "c62146711ab8bb708d40ea9f83376825-00000000000000000281"}	\\x323830
35	1798931672382	gw3	gw/gw3/t	/gateways/gw3	303dbd48-4143-40c8-80c9-fbb16c31ea7a	f	{"replay": "true", "specversion": "1.0", "id": "303dbd48-4143-40c8-80c9-fbb16c31ea7a", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000257"}	\\x323536
36	1798931672447	gw3	gw/gw3/t	/gateways/gw3	a548d548-d8c6-40c1-80dd-ab80f3207164	f	{"replay": "true", "specversion": "1.0", "id": "a548d548-d8c6-40c1-80dd-ab80f3207164", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000258"}	\\x323537
37	1798931672480	gw3	gw/gw3/t	/gateways/gw3	df76f2ee-25eb-40ba-80f6-2637a397d23a	f	{"replay": "true", "specversion": "1.0", "id": "df76f2ee-25eb-40ba-80f6-2637a397d23a", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000259"}	\\x323538
38	1798931672526	gw3	gw/gw3/t	/gateways/gw3	a29cf4ad-8c41-405d-804e-1811da22bb13	f	{"replay": "true", "specversion": "1.0", "id": "a29cf4ad-8c41-405d-804e-1811da22bb13", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000260"}	\\x323539
39	1798931672567	gw3	gw/gw3/t	/gateways/gw3	cc82ef9c-cc3e-4011-80f3-5ecf6faa73cf	f	{"replay": "true", "specversion": "1.0", "id": "cc82ef9c-cc3e-4011-80f3-5ecf6faa73cf", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000261"}	\\x323630
40	1798931672612	gw3	gw/gw3/t	/gateways/gw3	e848250a-fe4a-4019-8025-3820e718ed6d	f	{"replay": "true", "specversion": "1.0", "id": "e848250a-fe4a-4019-8025-3820e718ed6d", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000262"}	\\x323631
41	1798931672644	gw3	gw/gw3/t	/gateways/gw3	033ae96c-266b-40ac-80f8-5c118458599b	f	{"replay": "true", "specversion": "1.0", "id": "033ae96c-266b-40ac-80f8-5c118458599b", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000263"}	\\x323632
42	1798931672679	gw3	gw/gw3/t	/gateways/gw3	ce3fa35f-ec68-40db-8015-cd672567df00	f	{"replay": "true", "specversion": "1.0", "id": "ce3fa35f-ec68-40db-8015-cd672567df00", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000264"}	\\x323633
43	1798931672705	gw3	gw/gw3/t	/gateways/gw3	ca8f1373-37ad-40f6-80bb-8a0369b6357f	f	{"replay": "true", "specversion": "1.0", "id": "ca8f1373-37ad-40f6-80bb-8a0369b6357f", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000265"}	\\x323634
44	1798931672743	gw3	gw/gw3/t	/gateways/gw3	161cf890-1ffe-4065-8092-d090dfee6b58	f	{"replay": "true", "specversion": "1.0", "id": "161cf890-1ffe-4065-8092-d090dfee6b58", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000266"}	\\x323635
45	1798931672767	gw3	gw/gw3/t	/gateways/gw3	12b47c3c-63a6-4033-8069-305c03a76c09	f	{"replay": "true", "specversion": "1.0", "id": "12b47c3c-63a6-4033-8069-305c03a76c09", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000267"}	\\x323636
46	1798931672803	gw3	gw/gw3/t	/gateways/gw3	f8a35bbf-3d68-40ae-8071-9a241f8ff4e1	f	{"replay": "true", "specversion": "1.0", "id": "f8a35bbf-3d68-40ae-8071-9a241f8ff4e1", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000268"}	\\x323637
47	1798931672827	gw3	gw/gw3/t	/gateways/gw3	027e48a6-c5a6-402a-8088-feff18a64a41	f	{"replay": "true", "specversion": "1.0", "id": "027e48a6-c5a6-402a-8088-feff18a64a41", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000269"}	\\x323638
48	1798931672856	gw3	gw/gw3/t	/gateways/gw3	2036fbbb-bf5f-4054-8082-88f8efc43316	f	{"replay": "true", "specversion": "1.0", "id": "2036fbbb-bf5f-4054-8082-88f8efc43316", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000270"}	\\x323639
49	1798931672972	gw3	gw/gw3/t	/gateways/gw3	0f66736b-db35-40ba-8051-b23fb1549098	f	{"replay": "true", "specversion": "1.0", "id": "0f66736b-db35-40ba-8051-b23fb1549098", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000271"}	\\x323730
50	1798931672995	gw3	gw/gw3/t	/gateways/gw3	68e02004-61d6-40c3-80f3-4aa43d19bab6	f	{"replay": "true", "specversion": "1.0", "id": "68e02004-61d6-40c3-80f3-4aa43d19bab6", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000272"}	\\x323731
51	1798931673032	gw3	gw/gw3/t	/gateways/gw3	0636ecf6-7e24-40d9-8054-5a0816bb535a	f	{"replay": "true", "specversion": "1.0", "id": "0636ecf6-7e24-40d9-8054-5a0816bb535a", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000273"}	\\x323732
52	1798931673059	gw3	gw/gw3/t	/gateways/gw3	069dbdd5-6d24-407f-80f4-f317bddf9fe5	f	{"replay": "true", "specversion": "1.0", "id": "069dbdd5-6d24-407f-80f4-f317bddf9fe5", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000274"}	\\x323733
53	1798931673080	gw3	gw/gw3/t	/gateways/gw3	f0cee3ee-4065-408a-80f2-8dda1d3435de	f	{"replay": "true", "specversion": "1.0", "id": "f0cee3ee-4065-408a-80f2-8dda1d3435de", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000275"}	\\x323734
54	1798931673114	gw3	gw/gw3/t	/gateways/gw3	2d81efc4-abb9-40c3-8073-3868bafc545f	f	{"replay": "true", "specversion": "1.0", "id": "2d81efc4-abb9-40c3-8073-3868bafc545f", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000276"}	\\x323735
55	1798931673144	gw3	gw/gw3/t	/gateways/gw3	5249700f-ed44-40a7-80c0-6f6f91277746	f	{"replay": "true", "specversion": "1.0", "id": "5249700f-ed44-40a7-80c0-6f6f91277746", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000277"}	\\x323736
56	1798931673168	gw3	gw/gw3/t	/gateways/gw3	3e122faf-6c57-407c-808e-9e40823b3b0f	f	{"replay": "true", "specversion": "1.0", "id": "3e122faf-6c57-407c-808e-9e40823b3b0f", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000278"}	\\x323737
57	1798931673196	gw3	gw/gw3/t	/gateways/gw3	c96a6342-facb-40ac-8028-d720eb6bd892	f	{"replay": "true", "specversion": "1.0", "id": "c96a6342-facb-40ac-8028-d720eb6bd892", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000279"}	\\x323738
58	1798931673224	gw3	gw/gw3/t	/gateways/gw3	8a53e50f-1355-400e-80a3-b6084014b566	f	{"replay": "true", "specversion": "1.0", "id": "8a53e50f-1355-400e-80a3-b6084014b566", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T23:14:02.335Z", "sequence": "c62146711ab8bb708c503bef260e7ca6-00000000000000000280"}	\\x323739
59	1798931687175	gw1	gw/gw1/t	/gateways/gw1	846b1fe4-99c0-40b6-80be-fa2a362bcecf	f	{"replay": "true", "specversion": "1.0", "id": "846b1fe4-99c0-40b6-80be-fa2a362bcecf", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:58.746Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000011"}	\\x3130
60	1798931687677	gw1	gw/gw1/t	/gateways/gw1	fcadf5e6-e069-409f-8025-e5b548e739c6	f	{"replay": "true", "specversion": "1.0", "id": "fcadf5e6-e069-409f-8025-e5b548e739c6", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:58.748Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000012"}	\\x3131
61	1798931688296	gw1	gw/gw1/t	/gateways/gw1	0ec8e002-d274-40e7-802d-ac9ef6b6e74b	f	{"replay": "true", "specversion": "1.0", "id": "0ec8e002-d274-40e7-802d-ac9ef6b6e74b", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:58.748Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000013"}	\\x3132
62	1798931688709	gw1	gw/gw1/t	/gateways/gw1	528474cc-2acc-40d3-8089-0ac360df1d30	f	{"replay": "true", "specversion": "1.0", "id": "528474cc-2acc-40d3-8089-0ac360df1d30", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:58.748Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000014"}	\\x3133
63	1798931689178	gw1	gw/gw1/t	/gateways/gw1	078fdf39-f84f-4099-80a0-aa5ff5a31bd4	f	{"replay": "true", "specversion": "1.0", "id": "078fdf39-f84f-4099-80a0-aa5ff5a31bd4", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:58.748Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000015"}	\\x3134
64	1798931689678	gw1	gw/gw1/t	/gateways/gw1	d9ad4c98-188c-4099-801d-29714744aa34	f	{"replay": "true", "specversion": "1.0", "id": "d9ad4c98-188c-4099-801d-29714744aa34", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:58.748Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000016"}	\\x3135
65	1798931690181	gw1	gw/gw1/t	/gateways/gw1	d7dd809e-03bf-40c4-8030-abd845e6e07f	f	{"replay": "true", "specversion": "1.0", "id": "d7dd809e-03bf-40c4-8030-abd845e6e07f", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:58.748Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000017"}	\\x3136
66	1798931690695	gw1	gw/gw1/t	/gateways/gw1	7741cbd6-8208-4064-80d6-c47e398fe8ab	f	{"replay": "true", "specversion": "1.0", "id": "7741cbd6-8208-4064-80d6-c47e398fe8ab", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:58.750Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000018"}	\\x3137
67	1798931691194	gw1	gw/gw1/t	/gateways/gw1	867c0ca1-4b21-4009-8071-6da53c21a224	f	{"replay": "true", "specversion": "1.0", "id": "867c0ca1-4b21-4009-8071-6da53c21a224", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:58.750Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000019"}	\\x3138
68	1798931691695	gw1	gw/gw1/t	/gateways/gw1	bb0a0def-4edf-40bd-806a-376bde95c63d	f	{"replay": "true", "specversion": "1.0", "id": "bb0a0def-4edf-40bd-806a-376bde95c63d", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:58.750Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000020"}	\\x3139
69	1798931692200	gw1	gw/gw1/t	/gateways/gw1	181bfc77-01d8-4034-80b9-4a6cdfd26022	f	{"replay": "true", "specversion": "1.0", "id": "181bfc77-01d8-4034-80b9-4a6cdfd26022", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:58.750Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000021"}	\\x3230
70	1798931692701	gw1	gw/gw1/t	/gateways/gw1	d7bf9287-f8bc-405c-8030-9c0285dcc50d	f	{"replay": "true", "specversion": "1.0", "id": "d7bf9287-f8bc-405c-8030-9c0285dcc50d", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:58.750Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000022"}	\\x3231
71	1798931693198	gw1	gw/gw1/t	/gateways/gw1	141fb091-1dd8-40d5-8085-28b92e09526d	f	{"replay": "true", "specversion": "1.0", "id": "141fb091-1dd8-40d5-8085-28b92e09526d", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:58.750Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000023"}	\\x3232
72	1798931693699	gw1	gw/gw1/t	/gateways/gw1	a25bf9b7-6bba-40b4-802c-8331d0dcb5bf	f	{"replay": "true", "specversion": "1.0", "id": "a25bf9b7-6bba-40b4-802c-8331d0dcb5bf", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T23:13:58.750Z", "sequence": "61b6099dac7ffcd559968023ce055485-00000000000000000024"}	\\x3233
\.


--
-- Data for Name: postbag_missing; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_missing (number, gateway, outbox, low, high) FROM stdin;
3	gw3	c62146711ab8	11	256
9	gw1	61b6099dac7f	24	60
\.


--
-- Data for Name: postbag_name; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_name (name) FROM stdin;
postbag-backend-3f3774
\.


--
-- Data for Name: postbag_pacing; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_pacing (consumer, until_ms) FROM stdin;
default	1798932294942
\.


--
-- Data for Name: postbag_postponed; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_postponed (number, consumer, gateway, topic, attributes, payload, error, malformed, attempts, due_ms) FROM stdin;
\.


--
-- Data for Name: postbag_push; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_push (number, received_ms, gateway, topic, attributes, payload, due_ms, failures, error) FROM stdin;
\.


--
-- Data for Name: postbag_pusher; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_pusher (id, host, version, started_ms, heartbeat_ms, stalled_ms, stalled_reason) FROM stdin;
\.


--
-- Data for Name: postbag_recovery; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_recovery (started_ms, backup_ms) FROM stdin;
1798931668686	1798931634454
\.


--
-- Data for Name: postbag_report; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_report (gateway, worker, reported_ms) FROM stdin;
2	0b9f423f	1798931626677
3	a236a7e5	1798931676044
1	a236a7e5	1798931688762
\.


--
-- Data for Name: postbag_request; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_request (number, id, gateway, name, payload, expires_ms, structured, created_ms, state, detail, reply, settled_ms, sends, first_sent_ms, last_sent_ms, resend_ms, purged_before_ms) FROM stdin;
1	postbag.settings-do-322f9bcb5702c528	gw3	resend	\\x7b2273696e63655f6d73223a20313739383933313632333639337d	\N	f	1798931668979	answered	messages offered again: 25; kept since 2027-01-02T23:14:02Z; older ones are deleted	\\x7b226d65737361676573223a32352c226f6c646573745f6d73223a313739383933313634323737332c22707572676564223a747275657d	1798931671038	1	1798931669602	1798931669602	1798931675491	1798931642773
2	postbag.settings-do-cf7163484bd6874c	gw3	inspect	\\x7b7d	\N	f	1798931677463	answered	\N	\\x7b22636f756e7473223a7b2270656e64696e67223a302c2268656c64223a302c2264656164223a302c2264726f70706564223a302c22756e636f6e6669726d6564223a302c226475655f636f6d6d616e6473223a302c22646561645f636f6d6d616e6473223a307d2c2264656164223a5b5d2c22626c6f636b6564223a5b5d2c22646561645f636f6d6d616e6473223a5b5d2c226475655f636f6d6d616e6473223a5b5d2c226c6f73736573223a5b5d7d	1798931678203	1	1798931678102	1798931678102	1798931684072	\N
3	postbag.settings-do-f124db959d6b3e0d	gw1	resend	\\x7b2273696e63655f6d73223a20313739383933313631393633317d	\N	f	1798931684308	answered	messages offered again: 61; kept since 2027-01-02T23:13:39Z; it never had older ones	\\x7b226d65737361676573223a36312c226f6c646573745f6d73223a313739383933313631393732302c22707572676564223a66616c73657d	1798931686081	1	1798931684894	1798931684894	1798931690336	\N
\.


--
-- Data for Name: postbag_resend; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_resend (gateway, state, since_ms, request, began_ms, probe_ms, outbox, target, purged_before_ms) FROM stdin;
gw2	due	1798931621565	\N	\N	\N	\N	\N	\N
gw3	done	1798931623693	postbag.settings-do-322f9bcb5702c528	1798931671038	1798931686888	c62146711ab8	282	1798931642773
gw1	arriving	1798931619631	postbag.settings-do-f124db959d6b3e0d	1798931686081	1798931686081	61b6099dac7f	62	\N
\.


--
-- Data for Name: postbag_seal; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_seal (one, seal) FROM stdin;
1	1420 16903 5
\.


--
-- Data for Name: postbag_sequence; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_sequence (gateway, day, stream, low, high) FROM stdin;
2	1	8104303981701278704	1	1
2	1	8104303981701278704	2	2
2	1	8104303981701278704	3	3
2	1	8104303981701278704	4	4
2	1	8104303981701278704	5	5
2	1	8104303981701278704	6	6
2	1	8104303981701278704	7	7
2	1	8104303981701278704	8	8
2	1	8104303981701278704	9	9
2	1	8104303981701278704	10	10
1	1	-2378357261284829174	61	61
3	1	6470228509053461944	281	281
3	1	-294826396383498487	257	257
3	1	-294826396383498487	258	258
3	1	-294826396383498487	259	259
3	1	-294826396383498487	260	260
3	1	-294826396383498487	261	261
3	1	-294826396383498487	262	262
3	1	-294826396383498487	263	263
3	1	-294826396383498487	264	264
3	1	-294826396383498487	265	265
3	1	-294826396383498487	266	266
3	1	-294826396383498487	267	267
3	1	-294826396383498487	268	268
3	1	-294826396383498487	269	269
3	1	-294826396383498487	270	270
3	1	-294826396383498487	271	271
3	1	-294826396383498487	272	272
3	1	-294826396383498487	273	273
3	1	-294826396383498487	274	274
3	1	-294826396383498487	275	275
3	1	-294826396383498487	276	276
3	1	-294826396383498487	277	277
3	1	-294826396383498487	278	278
3	1	-294826396383498487	279	279
3	1	-294826396383498487	280	280
3	1	516263289677986173	283	283
1	1	8617468644640151249	62	62
1	1	-4321979541439163580	22	22
1	1	-4321979541439163580	23	23
1	1	-4321979541439163580	24	24
\.


--
-- Data for Name: postbag_setting; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_setting (gateway, name, value, is_unset) FROM stdin;
\.


--
-- Data for Name: postbag_setting_event; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_setting_event (number, gateway, report, command, last_gateway) FROM stdin;
\.


--
-- Data for Name: postbag_setting_state; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_setting_state (gateway, report, digest, command, failure, differs_ms, cause, reason) FROM stdin;
\.


--
-- Data for Name: postbag_setup; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_setup (consumer, handler, topic_filter) FROM stdin;
default		gw/+/#
\.


--
-- Data for Name: postbag_silence; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_silence (consumer, limit_ms) FROM stdin;
\.


--
-- Data for Name: postbag_version; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_version (version) FROM stdin;
1
\.


--
-- Data for Name: postbag_worker; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_worker (id, consumer, host, version, started_ms, heartbeat_ms, stalled_ms, stalled_reason, foreign_answer_ms, commit_token) FROM stdin;
a236a7e5	default	vm	0.9.0	1798931656463	1798931693873	\N	\N	\N	\N
\.


--
-- Name: postbag_command_number_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.postbag_command_number_seq', 1, false);


--
-- Name: postbag_consumer_dead_number_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.postbag_consumer_dead_number_seq', 1, false);


--
-- Name: postbag_dead_number_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.postbag_dead_number_seq', 1, false);


--
-- Name: postbag_gateway_number_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.postbag_gateway_number_seq', 4, true);


--
-- Name: postbag_message_number_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.postbag_message_number_seq', 72, true);


--
-- Name: postbag_missing_number_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.postbag_missing_number_seq', 9, true);


--
-- Name: postbag_postponed_number_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.postbag_postponed_number_seq', 1, false);


--
-- Name: postbag_push_number_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.postbag_push_number_seq', 1, false);


--
-- Name: postbag_request_number_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.postbag_request_number_seq', 3, true);


--
-- Name: postbag_setting_event_number_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.postbag_setting_event_number_seq', 1, false);


--
-- Name: postbag_answering postbag_answering_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_answering
    ADD CONSTRAINT postbag_answering_pkey PRIMARY KEY (consumer);


--
-- Name: postbag_behind postbag_behind_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_behind
    ADD CONSTRAINT postbag_behind_pkey PRIMARY KEY (worker);


--
-- Name: postbag_break postbag_break_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_break
    ADD CONSTRAINT postbag_break_pkey PRIMARY KEY (heartbeat_ms);


--
-- Name: postbag_command_extra postbag_command_extra_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_command_extra
    ADD CONSTRAINT postbag_command_extra_pkey PRIMARY KEY (command);


--
-- Name: postbag_command postbag_command_id_key; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_command
    ADD CONSTRAINT postbag_command_id_key UNIQUE (id);


--
-- Name: postbag_command postbag_command_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_command
    ADD CONSTRAINT postbag_command_pkey PRIMARY KEY (number);


--
-- Name: postbag_consumer_dead postbag_consumer_dead_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_consumer_dead
    ADD CONSTRAINT postbag_consumer_dead_pkey PRIMARY KEY (number);


--
-- Name: postbag_consumer postbag_consumer_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_consumer
    ADD CONSTRAINT postbag_consumer_pkey PRIMARY KEY (name);


--
-- Name: postbag_dead postbag_dead_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_dead
    ADD CONSTRAINT postbag_dead_pkey PRIMARY KEY (number);


--
-- Name: postbag_dismissal postbag_dismissal_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_dismissal
    ADD CONSTRAINT postbag_dismissal_pkey PRIMARY KEY (gateway);


--
-- Name: postbag_first_contact postbag_first_contact_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_first_contact
    ADD CONSTRAINT postbag_first_contact_pkey PRIMARY KEY (gateway);


--
-- Name: postbag_floor postbag_floor_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_floor
    ADD CONSTRAINT postbag_floor_pkey PRIMARY KEY (gateway, consumer);


--
-- Name: postbag_forgotten postbag_forgotten_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_forgotten
    ADD CONSTRAINT postbag_forgotten_pkey PRIMARY KEY (gateway);


--
-- Name: postbag_gap postbag_gap_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_gap
    ADD CONSTRAINT postbag_gap_pkey PRIMARY KEY (gateway);


--
-- Name: postbag_gateway postbag_gateway_name_key; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_gateway
    ADD CONSTRAINT postbag_gateway_name_key UNIQUE (name);


--
-- Name: postbag_gateway postbag_gateway_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_gateway
    ADD CONSTRAINT postbag_gateway_pkey PRIMARY KEY (number);


--
-- Name: postbag_handler postbag_handler_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_handler
    ADD CONSTRAINT postbag_handler_pkey PRIMARY KEY (worker);


--
-- Name: postbag_id postbag_id_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_id
    ADD CONSTRAINT postbag_id_pkey PRIMARY KEY (digest);


--
-- Name: postbag_key postbag_key_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_key
    ADD CONSTRAINT postbag_key_pkey PRIMARY KEY (gateway, consumer, key);


--
-- Name: postbag_loss postbag_loss_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_loss
    ADD CONSTRAINT postbag_loss_pkey PRIMARY KEY (gateway, outbox);


--
-- Name: postbag_mark postbag_mark_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_mark
    ADD CONSTRAINT postbag_mark_pkey PRIMARY KEY (gateway, outbox);


--
-- Name: postbag_message postbag_message_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_message
    ADD CONSTRAINT postbag_message_pkey PRIMARY KEY (number);


--
-- Name: postbag_missing postbag_missing_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_missing
    ADD CONSTRAINT postbag_missing_pkey PRIMARY KEY (number);


--
-- Name: postbag_pacing postbag_pacing_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_pacing
    ADD CONSTRAINT postbag_pacing_pkey PRIMARY KEY (consumer);


--
-- Name: postbag_postponed postbag_postponed_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_postponed
    ADD CONSTRAINT postbag_postponed_pkey PRIMARY KEY (number);


--
-- Name: postbag_push postbag_push_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_push
    ADD CONSTRAINT postbag_push_pkey PRIMARY KEY (number);


--
-- Name: postbag_recovery postbag_recovery_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_recovery
    ADD CONSTRAINT postbag_recovery_pkey PRIMARY KEY (started_ms);


--
-- Name: postbag_report postbag_report_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_report
    ADD CONSTRAINT postbag_report_pkey PRIMARY KEY (gateway);


--
-- Name: postbag_request postbag_request_id_key; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_request
    ADD CONSTRAINT postbag_request_id_key UNIQUE (id);


--
-- Name: postbag_request postbag_request_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_request
    ADD CONSTRAINT postbag_request_pkey PRIMARY KEY (number);


--
-- Name: postbag_resend postbag_resend_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_resend
    ADD CONSTRAINT postbag_resend_pkey PRIMARY KEY (gateway);


--
-- Name: postbag_seal postbag_seal_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_seal
    ADD CONSTRAINT postbag_seal_pkey PRIMARY KEY (one);


--
-- Name: postbag_setting_event postbag_setting_event_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_setting_event
    ADD CONSTRAINT postbag_setting_event_pkey PRIMARY KEY (number);


--
-- Name: postbag_setting postbag_setting_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_setting
    ADD CONSTRAINT postbag_setting_pkey PRIMARY KEY (gateway, name);


--
-- Name: postbag_setting_state postbag_setting_state_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_setting_state
    ADD CONSTRAINT postbag_setting_state_pkey PRIMARY KEY (gateway);


--
-- Name: postbag_setup postbag_setup_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_setup
    ADD CONSTRAINT postbag_setup_pkey PRIMARY KEY (consumer);


--
-- Name: postbag_silence postbag_silence_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_silence
    ADD CONSTRAINT postbag_silence_pkey PRIMARY KEY (consumer);


--
-- Name: postbag_worker postbag_worker_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_worker
    ADD CONSTRAINT postbag_worker_pkey PRIMARY KEY (id);


--
-- Name: postbag_attempt_worker; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_attempt_worker ON public.postbag_attempt USING btree (worker);


--
-- Name: postbag_command_unknown; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_command_unknown ON public.postbag_command USING btree (gateway) WHERE (state = 'unknown'::text);


--
-- Name: postbag_command_waiting; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_command_waiting ON public.postbag_command USING btree (gateway) WHERE (state = 'waiting'::text);


--
-- Name: postbag_consumer_dead_retry; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_consumer_dead_retry ON public.postbag_consumer_dead USING btree (number) WHERE retry;


--
-- Name: postbag_dead_retry; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_dead_retry ON public.postbag_dead USING btree (number) WHERE retry;


--
-- Name: postbag_gateway_prune; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_gateway_prune ON public.postbag_gateway USING btree (number) WHERE (pruned_day < day);


--
-- Name: postbag_id_age; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_id_age ON public.postbag_id USING btree (gateway, day);


--
-- Name: postbag_message_by_gateway; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_message_by_gateway ON public.postbag_message USING btree (gateway, number);


--
-- Name: postbag_missing_outbox; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_missing_outbox ON public.postbag_missing USING btree (gateway, outbox);


--
-- Name: postbag_postponed_due; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_postponed_due ON public.postbag_postponed USING btree (consumer, due_ms);


--
-- Name: postbag_push_due; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_push_due ON public.postbag_push USING btree (due_ms) WHERE (due_ms IS NOT NULL);


--
-- Name: postbag_request_gateway; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_request_gateway ON public.postbag_request USING btree (gateway);


--
-- Name: postbag_request_waiting; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_request_waiting ON public.postbag_request USING btree (gateway) WHERE (state = 'waiting'::text);


--
-- Name: postbag_resend_open; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_resend_open ON public.postbag_resend USING btree (state) WHERE (state = ANY (ARRAY['checking'::text, 'due'::text, 'asked'::text, 'arriving'::text]));


--
-- Name: postbag_sequence_stream; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_sequence_stream ON public.postbag_sequence USING btree (gateway, stream);


--
-- Name: postbag_setting_event_fleet; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_setting_event_fleet ON public.postbag_setting_event USING btree (last_gateway) WHERE (gateway IS NULL);


--
-- Name: postbag_setting postbag_setting_change; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER postbag_setting_change AFTER INSERT OR DELETE OR UPDATE ON public.postbag_setting FOR EACH ROW EXECUTE FUNCTION public.postbag_setting_note();


--
-- Name: postbag_command postbag_setting_settled; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER postbag_setting_settled AFTER UPDATE OF state ON public.postbag_command FOR EACH ROW WHEN (((new.key = 'postbag.settings'::text) AND (new.state <> 'waiting'::text))) EXECUTE FUNCTION public.postbag_setting_note();


--
-- Name: postbag_setting postbag_setting_truncate; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER postbag_setting_truncate AFTER TRUNCATE ON public.postbag_setting FOR EACH STATEMENT EXECUTE FUNCTION public.postbag_setting_note();


--
-- PostgreSQL database dump complete
--



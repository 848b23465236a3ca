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
-- Name: effect; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.effect (
    id text
);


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
-- Data for Name: effect; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.effect (id) FROM stdin;
\.


--
-- Data for Name: postbag_answering; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_answering (consumer, heartbeat_ms) FROM stdin;
default	1798880265382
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
efef346f	f
\.


--
-- Data for Name: postbag_break; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_break (heartbeat_ms, noted_ms) FROM stdin;
1798880122402	1798880210086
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
default	1798880095157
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
-- Data for Name: postbag_first_contact; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_first_contact (gateway, first_ms) FROM stdin;
1	1798880099511
2	1798880101071
3	1798880102610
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
4	gw4	1798880122459
\.


--
-- Data for Name: postbag_gap; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_gap (gateway, found_ms, first_missing, lost) FROM stdin;
gw1	1798880219896	11	t
gw3	1798880220082	11	t
\.


--
-- Data for Name: postbag_gateway; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_gateway (number, name, contact_ms, message_ms, asked_ms, unprotected_ms, offline_ms, day, pruned_day, mqtt5, shared, health, away_after_ms, backlog, problems, critical) FROM stdin;
1	gw1	1798880265682	1798880265682	1798880264747	\N	\N	1	1	t	f	{"state":"online","dest":"main","time":"2027-01-02T08:57:40.026Z","release":"0.8.0","interval_s":5,"paused":false,"stalled":"","held":0,"dead":0,"pending":1,"pending_bytes":74,"oldest_age_s":1,"delivered":61,"dropped":0,"unconfirmed":61}	15000	1		f
2	gw2	1798880210481	1798880107683	1798880109206	\N	1798880210971	1	1	t	f	{"state":"online","dest":"main","time":"2027-01-02T08:56:38.162Z","release":"0.8.0","interval_s":5,"paused":false,"stalled":"","held":0,"dead":0,"pending":0,"pending_bytes":0,"oldest_age_s":0,"delivered":30,"dropped":0,"unconfirmed":0}	15000	0		f
3	gw3	1798880248762	1798880243050	1798880248762	\N	1798880265761	1	1	t	f	{"state":"online","dest":"main","time":"2027-01-02T08:57:28.244Z","release":"0.8.0","interval_s":5,"paused":false,"stalled":"","held":0,"dead":0,"pending":0,"pending_bytes":0,"oldest_age_s":0,"delivered":283,"dropped":0,"unconfirmed":1}	15000	0		f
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
c85ca20b-a7bf-f39c-4a7d-187393fdecee	1	1
c0d850ee-b7d0-89ee-c979-44e3439c853c	1	1
039334ee-3412-3aeb-1371-697ca3e1fc77	1	1
d6e931f2-734f-3bd7-e0bb-e5ff1d4f03ad	1	1
e7734ccf-5d2f-cae1-2008-ef17925d4dfc	1	1
c202beb9-449a-943f-813b-0f75e71e5348	1	1
4484e6b6-7bdf-637c-792f-c7fd7d244514	1	1
4281988a-7b73-9d42-eaaf-c02a3490cac6	1	1
94c013ed-a844-756a-4f5b-e1557cb2d1d8	1	1
019d415c-f32f-a833-0aeb-94e1be9f253a	1	1
66e9cb7f-4ba7-045e-203a-930ecbc32819	2	1
073ad1cb-6dd1-b1b6-e7f5-832ad1f0813b	2	1
8c7cd68c-36d0-0ed5-adb8-a1f02122bd73	2	1
a2b2dea5-4ef8-26be-7565-3f075a27120b	2	1
3ad1dd94-7d4c-265d-a736-31ae4bfd1ec6	2	1
e02a75b2-1b87-7706-a0ef-cd03e3daa809	2	1
01712d31-f004-910b-568b-cc36f6fbb937	2	1
c2964801-f897-246b-f446-d8f7a57c5754	2	1
f7f3807d-dec0-4839-94c6-31f6764cded8	2	1
db54f3fc-b2af-0425-62ee-e16c718c9bb7	2	1
f563e5c3-f2a1-9380-f4c1-44258a6bef79	3	1
88e09973-6799-57e0-015c-2116cb993909	3	1
ec568eb2-a8db-ce02-c4bc-bfe7ce9c17e1	3	1
200b90b4-6c45-d0ee-5dfa-293c9e223e28	3	1
26438c63-a233-9324-7f3f-7b5ac8435d48	3	1
2df0054b-7b88-8b36-4c9d-347616248e93	3	1
fa762e57-22d8-83af-99fb-c07a5e5a8793	3	1
49518339-7eac-7fc4-f7d2-2d4ece431c2d	3	1
5615662c-54bc-6e8d-d2fb-98ab5e7ed056	3	1
0eed043f-ebf3-1afa-bef3-bfb87287bfaf	3	1
62754448-5729-6c2c-068d-cf4dc1eb929a	4	1
4e053729-a9c2-4716-35ac-c8af3495a71b	1	1
e5ec9f9c-f252-7f7c-d750-07fc244bf003	3	1
27caf707-974f-233b-f53f-fc554c72d0fd	3	1
1ca32f1c-9a86-4834-681e-fe5f0a50cc40	3	1
0057d0fa-7cb7-5e12-5f83-eb3a5d04c916	3	1
ebb8256e-3a71-9e62-5a40-2f4a5cf872fc	3	1
be15a86f-05d8-633c-9a1d-f10ee066d774	3	1
1104b4e1-2bd9-4360-0e0d-d2b9951c61b6	3	1
42bc892e-0137-4f36-9729-3742ba00cb09	3	1
c9ec2f3a-3f11-9ffa-cd05-2cfcc2a0d373	3	1
be934cb7-b4e1-0075-bd6f-cfc03e58be4f	3	1
788ca8dd-4a30-8310-d139-173f458e7cf8	3	1
12c34d18-320a-016f-3e3c-8c3e579a9a2a	3	1
94f925d2-c891-924d-e9f4-f969446553dc	3	1
bbbd828b-e7d9-4cf7-3890-9cef5ba8f273	3	1
480284be-8138-711e-27a4-ba271df3e072	3	1
6c5333d4-5896-91cf-d291-00face4b247a	3	1
fd35b128-5785-6d48-8c73-07add23bc4aa	3	1
215d4c9c-8180-bedd-565b-7a30b6ef1242	3	1
fa144619-42d0-9537-8b55-039b6f63354c	3	1
ae9222da-94d3-ca5e-e2bb-305d0f47ce27	3	1
75598a1d-9bb8-e67d-1f58-caaab63bc6e6	3	1
8590c0ca-b3fe-314c-4923-a98ce2e9cc6d	3	1
49ed1494-941d-af87-2169-e83b9433b805	3	1
69a1877f-2402-3e8b-cc7c-1421398e5765	3	1
710975ce-d524-c0c4-212d-6945d8664e4e	3	1
a582a2a5-2f89-6b4e-b76d-9fec91ce5edb	3	1
96df79e9-25a1-647c-9c54-945f75579e3d	3	1
66cb4da9-ac46-c986-9bc1-ee535d0a01b8	3	1
63fa398a-c37b-8469-edc9-0c68b4909665	3	1
68a65a9c-a7c3-ac4e-32a5-64ae58409ebe	1	1
c159eab5-fb8a-5e69-2dcb-abe6e9b1b4c3	1	1
582ff99d-c276-ebcd-bd36-07272bce5d25	1	1
749eaf5a-b1c0-996e-d523-32bcbd9f41c2	1	1
cf530659-981d-4889-78c1-afcaf40f88ef	1	1
0e84d387-362c-59d0-bb89-8e891ec19893	1	1
c4621bd0-bf5e-8d7e-667d-a01f3f66b90a	1	1
7fbf2cb1-f276-319d-7d30-fcaeb8ee49d3	1	1
a0280ebf-edc5-b7fd-822c-96699e2d2576	1	1
e5190111-25f6-b4ad-49b3-bfb5ef4feefd	1	1
16423b59-6f92-c2bd-c86d-bc3392e6997a	1	1
0aefe6b7-cf56-7021-5d3a-1d5d1fc16a61	1	1
567ec29b-8302-f09a-71c5-e5ee394b81e6	1	1
14c868ea-1a1a-cb47-edfa-de9b08dcba5a	1	1
1aebbf2a-5cf4-9270-69ff-4d914af1abb5	1	1
7dac48a1-664e-7222-8fc8-ab1f441ae396	1	1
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
gw1	f6fa535a2456	1798880104683	1798880215658	certain	0	0	f
gw3	d44f1881c601	1798880107649	1798880186969	certain	0	0	t
\.


--
-- Data for Name: postbag_mark; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_mark (gateway, outbox, first_ms, stream, floor, asked_ms, checked, watch, usual_gap, passed_ms, report_ms, unsent, since_ms) FROM stdin;
gw2	a8a1bd64d87a	1798880107531	-6703996902115768995	0	1798880109206	10	0	0	0	1798880106406	0	1798880107531
gw4	f68cc05d66b2	1798880111472	-7009775653566484557	0	1798880111472	1	0	0	0	1798880109934	0	1798880111472
gw3	d44f1881c601	1798880108848	-7069888464222898208	282	1798880248762	283	282	0	0	1798880248244	0	1798880107649
gw1	f6fa535a2456	1798880106425	8935615956949558796	15	1798880264747	62	62	0	0	1798880260026	0	1798880104683
\.


--
-- Data for Name: postbag_message; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_message (number, received_ms, gateway, topic, source, id, unprotected, attributes, payload) FROM stdin;
1	1798880105276	gw1	gw/gw1/t	/gateways/gw1	778a7a18-876f-405c-80c1-dd3bd7f0d687	f	{"specversion": "1.0", "id": "778a7a18-876f-405c-80c1-dd3bd7f0d687", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:05.004Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000001"}	\\x30
2	1798880105331	gw1	gw/gw1/t	/gateways/gw1	855f5423-07af-40a7-80ed-0c08522737a8	f	{"specversion": "1.0", "id": "855f5423-07af-40a7-80ed-0c08522737a8", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:05.060Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000002"}	\\x31
3	1798880105465	gw1	gw/gw1/t	/gateways/gw1	360a2e90-766d-4070-80d2-46cdcfdd321d	f	{"specversion": "1.0", "id": "360a2e90-766d-4070-80d2-46cdcfdd321d", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:05.110Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000003"}	\\x32
4	1798880105550	gw1	gw/gw1/t	/gateways/gw1	2bfd37c6-3c35-4084-808d-40d9b9a1b47d	f	{"specversion": "1.0", "id": "2bfd37c6-3c35-4084-808d-40d9b9a1b47d", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:05.147Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000004"}	\\x33
5	1798880105648	gw1	gw/gw1/t	/gateways/gw1	427979c1-42ea-4014-80ee-31c06c83ae9f	f	{"specversion": "1.0", "id": "427979c1-42ea-4014-80ee-31c06c83ae9f", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:05.205Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000005"}	\\x34
6	1798880105736	gw1	gw/gw1/t	/gateways/gw1	ce53c4a3-3aaa-40e8-80fe-b1d997850b34	f	{"specversion": "1.0", "id": "ce53c4a3-3aaa-40e8-80fe-b1d997850b34", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:05.251Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000006"}	\\x35
7	1798880105832	gw1	gw/gw1/t	/gateways/gw1	b009f904-a2d6-40ac-80fc-86fa905e099c	f	{"specversion": "1.0", "id": "b009f904-a2d6-40ac-80fc-86fa905e099c", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:05.323Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000007"}	\\x36
8	1798880105955	gw1	gw/gw1/t	/gateways/gw1	8f796e33-4d23-406a-80b7-c0ac86e5e0c9	f	{"specversion": "1.0", "id": "8f796e33-4d23-406a-80b7-c0ac86e5e0c9", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:05.403Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000008"}	\\x37
9	1798880106111	gw1	gw/gw1/t	/gateways/gw1	b04f0779-6c38-40e1-80b9-1b821657caf7	f	{"specversion": "1.0", "id": "b04f0779-6c38-40e1-80b9-1b821657caf7", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:05.474Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000009"}	\\x38
10	1798880106560	gw1	gw/gw1/t	/gateways/gw1	4dda1b13-1fde-4035-80b0-cb16f83bd40d	f	{"specversion": "1.0", "id": "4dda1b13-1fde-4035-80b0-cb16f83bd40d", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:05.529Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000010"}	\\x39
11	1798880106706	gw2	gw/gw2/t	/gateways/gw2	9b6d819b-8753-40ba-8087-10e82d2cb78f	f	{"specversion": "1.0", "id": "9b6d819b-8753-40ba-8087-10e82d2cb78f", "source": "/gateways/gw2", "type": "postbag.message", "time": "2027-01-02T08:55:05.550Z", "sequence": "a8a1bd64d87ac4390d85307b5df8765e-00000000000000000001"}	\\x30
12	1798880106822	gw2	gw/gw2/t	/gateways/gw2	9c55ff56-7d2c-401f-80c2-ca4b048829d1	f	{"specversion": "1.0", "id": "9c55ff56-7d2c-401f-80c2-ca4b048829d1", "source": "/gateways/gw2", "type": "postbag.message", "time": "2027-01-02T08:55:05.626Z", "sequence": "a8a1bd64d87ac4390d85307b5df8765e-00000000000000000002"}	\\x31
13	1798880106869	gw2	gw/gw2/t	/gateways/gw2	86c49be7-d68f-408d-809a-6512b21fc331	f	{"specversion": "1.0", "id": "86c49be7-d68f-408d-809a-6512b21fc331", "source": "/gateways/gw2", "type": "postbag.message", "time": "2027-01-02T08:55:05.716Z", "sequence": "a8a1bd64d87ac4390d85307b5df8765e-00000000000000000003"}	\\x32
14	1798880106954	gw2	gw/gw2/t	/gateways/gw2	5b8d8d70-7052-408d-80cf-3b86d1e5b034	f	{"specversion": "1.0", "id": "5b8d8d70-7052-408d-80cf-3b86d1e5b034", "source": "/gateways/gw2", "type": "postbag.message", "time": "2027-01-02T08:55:05.789Z", "sequence": "a8a1bd64d87ac4390d85307b5df8765e-00000000000000000004"}	\\x33
15	1798880107251	gw2	gw/gw2/t	/gateways/gw2	2ed94eb5-215d-403c-80de-67d4b9e61527	f	{"specversion": "1.0", "id": "2ed94eb5-215d-403c-80de-67d4b9e61527", "source": "/gateways/gw2", "type": "postbag.message", "time": "2027-01-02T08:55:05.851Z", "sequence": "a8a1bd64d87ac4390d85307b5df8765e-00000000000000000005"}	\\x34
16	1798880107312	gw2	gw/gw2/t	/gateways/gw2	5285ca6c-3fd5-40d2-8065-d30fc12a7164	f	{"specversion": "1.0", "id": "5285ca6c-3fd5-40d2-8065-d30fc12a7164", "source": "/gateways/gw2", "type": "postbag.message", "time": "2027-01-02T08:55:05.914Z", "sequence": "a8a1bd64d87ac4390d85307b5df8765e-00000000000000000006"}	\\x35
17	1798880107372	gw2	gw/gw2/t	/gateways/gw2	eae6a77e-3c33-4085-80f9-0aaf9221b56a	f	{"specversion": "1.0", "id": "eae6a77e-3c33-4085-80f9-0aaf9221b56a", "source": "/gateways/gw2", "type": "postbag.message", "time": "2027-01-02T08:55:05.924Z", "sequence": "a8a1bd64d87ac4390d85307b5df8765e-00000000000000000007"}	\\x36
18	1798880107420	gw2	gw/gw2/t	/gateways/gw2	5e31c4b8-d320-4063-8008-7cea6fb9752b	f	{"specversion": "1.0", "id": "5e31c4b8-d320-4063-8008-7cea6fb9752b", "source": "/gateways/gw2", "type": "postbag.message", "time": "2027-01-02T08:55:05.983Z", "sequence": "a8a1bd64d87ac4390d85307b5df8765e-00000000000000000008"}	\\x37
19	1798880107474	gw2	gw/gw2/t	/gateways/gw2	a949a09d-c78a-4065-808a-5fa49b92de89	f	{"specversion": "1.0", "id": "a949a09d-c78a-4065-808a-5fa49b92de89", "source": "/gateways/gw2", "type": "postbag.message", "time": "2027-01-02T08:55:06.013Z", "sequence": "a8a1bd64d87ac4390d85307b5df8765e-00000000000000000009"}	\\x38
20	1798880107683	gw2	gw/gw2/t	/gateways/gw2	fa3d6cb9-6414-401a-8051-24027e846911	f	{"specversion": "1.0", "id": "fa3d6cb9-6414-401a-8051-24027e846911", "source": "/gateways/gw2", "type": "postbag.message", "time": "2027-01-02T08:55:06.111Z", "sequence": "a8a1bd64d87ac4390d85307b5df8765e-00000000000000000010"}	\\x39
21	1798880107776	gw3	gw/gw3/t	/gateways/gw3	d9ca509e-9868-40c2-8053-1ff3fe61b158	f	{"specversion": "1.0", "id": "d9ca509e-9868-40c2-8053-1ff3fe61b158", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:55:06.245Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000001"}	\\x30
22	1798880107870	gw3	gw/gw3/t	/gateways/gw3	55c58632-c3c0-402d-8013-339971a28589	f	{"specversion": "1.0", "id": "55c58632-c3c0-402d-8013-339971a28589", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:55:06.337Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000002"}	\\x31
23	1798880108243	gw3	gw/gw3/t	/gateways/gw3	aa6bf934-e4f6-4079-8024-53f520525491	f	{"specversion": "1.0", "id": "aa6bf934-e4f6-4079-8024-53f520525491", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:55:06.357Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000003"}	\\x32
24	1798880108319	gw3	gw/gw3/t	/gateways/gw3	7865d279-57b5-4080-8007-bbe9f308a4bb	f	{"specversion": "1.0", "id": "7865d279-57b5-4080-8007-bbe9f308a4bb", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:55:06.475Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000004"}	\\x33
25	1798880108372	gw3	gw/gw3/t	/gateways/gw3	b904fc5a-3583-40f5-803b-074a0b710041	f	{"specversion": "1.0", "id": "b904fc5a-3583-40f5-803b-074a0b710041", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:55:06.549Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000005"}	\\x34
26	1798880108526	gw3	gw/gw3/t	/gateways/gw3	d4fa3969-0c41-40c1-80b1-4e1deafbb35f	f	{"specversion": "1.0", "id": "d4fa3969-0c41-40c1-80b1-4e1deafbb35f", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:55:06.622Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000006"}	\\x35
27	1798880108664	gw3	gw/gw3/t	/gateways/gw3	3fa356f3-8dc4-4069-8046-9dfac66b3db4	f	{"specversion": "1.0", "id": "3fa356f3-8dc4-4069-8046-9dfac66b3db4", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:55:06.759Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000007"}	\\x36
28	1798880108771	gw3	gw/gw3/t	/gateways/gw3	5dc60d77-5bc4-403f-80f0-747e8b22a8de	f	{"specversion": "1.0", "id": "5dc60d77-5bc4-403f-80f0-747e8b22a8de", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:55:06.857Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000008"}	\\x37
29	1798880109013	gw3	gw/gw3/t	/gateways/gw3	e2a6f700-4db8-40a9-8046-7a340a1b9b0c	f	{"specversion": "1.0", "id": "e2a6f700-4db8-40a9-8046-7a340a1b9b0c", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:55:06.883Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000009"}	\\x38
30	1798880109096	gw3	gw/gw3/t	/gateways/gw3	68c3156f-f765-405c-8019-5eb2897e1df8	f	{"specversion": "1.0", "id": "68c3156f-f765-405c-8019-5eb2897e1df8", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:55:06.912Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000010"}	\\x39
31	1798880110390	gw4	gw/gw4/t	/gateways/gw4	41dd5178-f632-40e2-8032-138aa6be630c	f	{"specversion": "1.0", "id": "41dd5178-f632-40e2-8032-138aa6be630c", "source": "/gateways/gw4", "type": "postbag.message", "time": "2027-01-02T08:55:09.979Z", "sequence": "f68cc05d66b2a65075cdc87f203b2d30-00000000000000000001"}	\\x30
32	1798880214567	gw1	gw/gw1/t	/gateways/gw1	d569bde2-a4a5-4006-8013-9e0d73cf953e	f	{"specversion": "1.0", "id": "d569bde2-a4a5-4006-8013-9e0d73cf953e", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:56:52.928Z", "sequence": "f6fa535a24564b3094e56a0f7f175879-00000000000000000061"}	\\x3630
33	1798880214879	gw3	gw/gw3/t	/gateways/gw3	e3b8302d-d402-40db-80c7-088ff6934340	f	{"specversion": "1.0", "id": "e3b8302d-d402-40db-80c7-088ff6934340", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:52.990Z", "sequence": "d44f1881c60192865b01533955b2bb7c-00000000000000000281"}	\\x323830
34	1798880239566	gw3	gw/gw3/t	/gateways/gw3	d7dd0ea4-d2fa-40aa-8085-e8631db814e0	f	{"replay": "true", "specversion": "1.0", "id": "d7dd0ea4-d2fa-40aa-8085-e8631db814e0", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:03.298Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000257"}	\\x323536
35	1798880239630	gw3	gw/gw3/t	/gateways/gw3	ed25d723-1a37-40ff-80dc-84b5ee1cf1be	f	{"replay": "true", "specversion": "1.0", "id": "ed25d723-1a37-40ff-80dc-84b5ee1cf1be", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:03.369Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000258"}	\\x323537
36	1798880239749	gw3	gw/gw3/t	/gateways/gw3	495d7126-a183-40cd-804f-d898272c645e	f	{"replay": "true", "specversion": "1.0", "id": "495d7126-a183-40cd-804f-d898272c645e", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:03.434Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000259"}	\\x323538
37	1798880239878	gw3	gw/gw3/t	/gateways/gw3	ae817b5d-4d76-4046-8067-525b0a0c7629	f	{"replay": "true", "specversion": "1.0", "id": "ae817b5d-4d76-4046-8067-525b0a0c7629", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:03.525Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000260"}	\\x323539
38	1798880239978	gw3	gw/gw3/t	/gateways/gw3	6e926556-2e5d-4076-80f4-69d81d2e2d9e	f	{"replay": "true", "specversion": "1.0", "id": "6e926556-2e5d-4076-80f4-69d81d2e2d9e", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:03.618Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000261"}	\\x323630
39	1798880240150	gw3	gw/gw3/t	/gateways/gw3	bf4e8ab0-2d80-4061-80c5-750e47bba09e	f	{"replay": "true", "specversion": "1.0", "id": "bf4e8ab0-2d80-4061-80c5-750e47bba09e", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:03.729Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000262"}	\\x323631
40	1798880240288	gw3	gw/gw3/t	/gateways/gw3	49d0fcaa-1e90-40a8-80ce-1595c3ef9540	f	{"replay": "true", "specversion": "1.0", "id": "49d0fcaa-1e90-40a8-80ce-1595c3ef9540", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:03.743Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000263"}	\\x323632
41	1798880240442	gw3	gw/gw3/t	/gateways/gw3	f2d7375b-1e20-40ec-802a-50090990dbf0	f	{"replay": "true", "specversion": "1.0", "id": "f2d7375b-1e20-40ec-802a-50090990dbf0", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:03.839Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000264"}	\\x323633
42	1798880240537	gw3	gw/gw3/t	/gateways/gw3	1ef0a868-1698-407a-805b-e997bf45c107	f	{"replay": "true", "specversion": "1.0", "id": "1ef0a868-1698-407a-805b-e997bf45c107", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:03.877Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000265"}	\\x323634
43	1798880240621	gw3	gw/gw3/t	/gateways/gw3	854a71c8-3b1d-4094-80d0-0c5e85aae2c4	f	{"replay": "true", "specversion": "1.0", "id": "854a71c8-3b1d-4094-80d0-0c5e85aae2c4", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:03.976Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000266"}	\\x323635
44	1798880240680	gw3	gw/gw3/t	/gateways/gw3	65124e48-4879-407d-80a9-5d50bb751524	f	{"replay": "true", "specversion": "1.0", "id": "65124e48-4879-407d-80a9-5d50bb751524", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:04.011Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000267"}	\\x323636
45	1798880241174	gw3	gw/gw3/t	/gateways/gw3	8e6a9e4c-0b56-4081-807f-3ce373ea30b4	f	{"replay": "true", "specversion": "1.0", "id": "8e6a9e4c-0b56-4081-807f-3ce373ea30b4", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:04.032Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000268"}	\\x323637
46	1798880241278	gw3	gw/gw3/t	/gateways/gw3	bf30f8f3-47d2-405f-8031-aeaa79a9668b	f	{"replay": "true", "specversion": "1.0", "id": "bf30f8f3-47d2-405f-8031-aeaa79a9668b", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:04.086Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000269"}	\\x323638
47	1798880241353	gw3	gw/gw3/t	/gateways/gw3	054b5c26-6672-4021-80b5-825cdf81b4c5	f	{"replay": "true", "specversion": "1.0", "id": "054b5c26-6672-4021-80b5-825cdf81b4c5", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:04.234Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000270"}	\\x323639
48	1798880241386	gw3	gw/gw3/t	/gateways/gw3	2773c735-38b8-4018-80a9-b17c8592f3a6	f	{"replay": "true", "specversion": "1.0", "id": "2773c735-38b8-4018-80a9-b17c8592f3a6", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:04.321Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000271"}	\\x323730
49	1798880241546	gw3	gw/gw3/t	/gateways/gw3	f46512ee-982c-402b-8022-f72d5fe8e4c4	f	{"replay": "true", "specversion": "1.0", "id": "f46512ee-982c-402b-8022-f72d5fe8e4c4", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:04.474Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000272"}	\\x323731
50	1798880242056	gw3	gw/gw3/t	/gateways/gw3	3c9fbd54-cd25-4012-8065-9e4b89afef1f	f	{"replay": "true", "specversion": "1.0", "id": "3c9fbd54-cd25-4012-8065-9e4b89afef1f", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:04.533Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000273"}	\\x323732
51	1798880242226	gw3	gw/gw3/t	/gateways/gw3	4e8808fa-50b6-409f-80c0-18fec181c6a7	f	{"replay": "true", "specversion": "1.0", "id": "4e8808fa-50b6-409f-80c0-18fec181c6a7", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:04.687Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000274"}	\\x323733
52	1798880242351	gw3	gw/gw3/t	/gateways/gw3	0e23c5a7-9c8a-4008-8087-9e9990aaf6d9	f	{"replay": "true", "specversion": "1.0", "id": "0e23c5a7-9c8a-4008-8087-9e9990aaf6d9", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:04.733Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000275"}	\\x323734
53	1798880242400	gw3	gw/gw3/t	/gateways/gw3	200504a4-169c-4081-8006-b1f3f2f737a8	f	{"replay": "true", "specversion": "1.0", "id": "200504a4-169c-4081-8006-b1f3f2f737a8", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:04.814Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000276"}	\\x323735
54	1798880242764	gw3	gw/gw3/t	/gateways/gw3	cf5f5eda-bd21-4054-8047-e2f987765ba4	f	{"replay": "true", "specversion": "1.0", "id": "cf5f5eda-bd21-4054-8047-e2f987765ba4", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:04.907Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000277"}	\\x323736
55	1798880242919	gw3	gw/gw3/t	/gateways/gw3	a20ca4b6-85f2-40ce-80f5-aff3f42a67df	f	{"replay": "true", "specversion": "1.0", "id": "a20ca4b6-85f2-40ce-80f5-aff3f42a67df", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:05.049Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000278"}	\\x323737
56	1798880242971	gw3	gw/gw3/t	/gateways/gw3	4705308b-af82-40e1-80af-bdb6733eabf9	f	{"replay": "true", "specversion": "1.0", "id": "4705308b-af82-40e1-80af-bdb6733eabf9", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:05.075Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000279"}	\\x323738
57	1798880243050	gw3	gw/gw3/t	/gateways/gw3	ee7bc994-05c8-40ca-808a-12c31283e76e	f	{"replay": "true", "specversion": "1.0", "id": "ee7bc994-05c8-40ca-808a-12c31283e76e", "source": "/gateways/gw3", "type": "postbag.message", "time": "2027-01-02T08:56:05.196Z", "sequence": "d44f1881c60192865afd3008f2806796-00000000000000000280"}	\\x323739
58	1798880262284	gw1	gw/gw1/t	/gateways/gw1	962ea9b8-cfa8-4038-800e-d750e8e9e84d	f	{"replay": "true", "specversion": "1.0", "id": "962ea9b8-cfa8-4038-800e-d750e8e9e84d", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:27.088Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000011"}	\\x3130
59	1798880262462	gw1	gw/gw1/t	/gateways/gw1	121e7228-5121-40a9-80b7-93ce05b2fd13	f	{"replay": "true", "specversion": "1.0", "id": "121e7228-5121-40a9-80b7-93ce05b2fd13", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:27.239Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000012"}	\\x3131
60	1798880262762	gw1	gw/gw1/t	/gateways/gw1	cc29dc6e-cdaa-4031-80cd-b436143351cd	f	{"replay": "true", "specversion": "1.0", "id": "cc29dc6e-cdaa-4031-80cd-b436143351cd", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:27.323Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000013"}	\\x3132
61	1798880262956	gw1	gw/gw1/t	/gateways/gw1	db2fb713-8f96-402b-8021-4b145f5dced7	f	{"replay": "true", "specversion": "1.0", "id": "db2fb713-8f96-402b-8021-4b145f5dced7", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:27.340Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000014"}	\\x3133
62	1798880263226	gw1	gw/gw1/t	/gateways/gw1	df747691-05bd-40fb-8093-b432e28c2f14	f	{"replay": "true", "specversion": "1.0", "id": "df747691-05bd-40fb-8093-b432e28c2f14", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:27.437Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000015"}	\\x3134
63	1798880263859	gw1	gw/gw1/t	/gateways/gw1	d3cad278-ca56-4076-80fa-37fd17825250	f	{"replay": "true", "specversion": "1.0", "id": "d3cad278-ca56-4076-80fa-37fd17825250", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:27.537Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000016"}	\\x3135
64	1798880264274	gw1	gw/gw1/t	/gateways/gw1	2ae7cd0f-d330-40c5-8002-1a5a2f729d8b	f	{"replay": "true", "specversion": "1.0", "id": "2ae7cd0f-d330-40c5-8002-1a5a2f729d8b", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:27.561Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000017"}	\\x3136
65	1798880264413	gw1	gw/gw1/t	/gateways/gw1	16027175-4f47-4000-8012-d471bbcdd35f	f	{"replay": "true", "specversion": "1.0", "id": "16027175-4f47-4000-8012-d471bbcdd35f", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:27.672Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000018"}	\\x3137
66	1798880264499	gw1	gw/gw1/t	/gateways/gw1	2573f6e6-f2fe-40e7-8080-7c72d910e0f5	f	{"replay": "true", "specversion": "1.0", "id": "2573f6e6-f2fe-40e7-8080-7c72d910e0f5", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:27.720Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000019"}	\\x3138
67	1798880264664	gw1	gw/gw1/t	/gateways/gw1	f1463f82-998c-409e-800a-6f30b39cea56	f	{"replay": "true", "specversion": "1.0", "id": "f1463f82-998c-409e-800a-6f30b39cea56", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:27.805Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000020"}	\\x3139
68	1798880265007	gw1	gw/gw1/t	/gateways/gw1	b1339ac8-eaeb-40d6-80eb-8c8951140a46	f	{"replay": "true", "specversion": "1.0", "id": "b1339ac8-eaeb-40d6-80eb-8c8951140a46", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:27.817Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000021"}	\\x3230
69	1798880265126	gw1	gw/gw1/t	/gateways/gw1	5b864c8d-ec2b-40b1-8028-cf34cca42b52	f	{"replay": "true", "specversion": "1.0", "id": "5b864c8d-ec2b-40b1-8028-cf34cca42b52", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:27.855Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000022"}	\\x3231
70	1798880265260	gw1	gw/gw1/t	/gateways/gw1	cd4ce081-9ea0-407d-80e9-abec72f5df7d	f	{"replay": "true", "specversion": "1.0", "id": "cd4ce081-9ea0-407d-80e9-abec72f5df7d", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:28.021Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000023"}	\\x3232
71	1798880265682	gw1	gw/gw1/t	/gateways/gw1	da63c346-f88f-4098-802a-aef6a875266f	f	{"replay": "true", "specversion": "1.0", "id": "da63c346-f88f-4098-802a-aef6a875266f", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-02T08:55:28.053Z", "sequence": "f6fa535a24564b309445a92aa8e61d6d-00000000000000000024"}	\\x3233
\.


--
-- Data for Name: postbag_missing; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_missing (number, gateway, outbox, low, high) FROM stdin;
7	gw3	d44f1881c601	11	256
9	gw1	f6fa535a2456	21	60
\.


--
-- Data for Name: postbag_name; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_name (name) FROM stdin;
postbag-backend-951693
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
1798880233970	1798880122402
\.


--
-- Data for Name: postbag_report; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_report (gateway, worker, reported_ms) FROM stdin;
2	efef346f	1798880210481
3	efef346f	1798880248271
1	efef346f	1798880260314
\.


--
-- Data for Name: postbag_request; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_request (number, id, gateway, name, payload, expires_ms, structured, created_ms, state, detail, reply, settled_ms, sends, first_sent_ms, last_sent_ms, resend_ms, purged_before_ms) FROM stdin;
1	postbag.settings-do-87efef42c5bf7e3e	gw3	resend	\\x7b2273696e63655f6d73223a20313739383838303130373634397d	\N	f	1798880234307	answered	messages offered again: 25; kept since 2027-01-02T08:56:26Z; older ones are deleted	\\x7b226d65737361676573223a32352c226f6c646573745f6d73223a313739383838303138363936392c22707572676564223a747275657d	1798880237826	1	1798880235006	1798880235006	1798880240321	1798880186969
2	postbag.settings-do-8d94cf1b475d7055	gw3	inspect	\\x7b7d	\N	f	1798880246518	answered	\N	\\x7b22636f756e7473223a7b2270656e64696e67223a302c2268656c64223a302c2264656164223a302c2264726f70706564223a302c22756e636f6e6669726d6564223a302c226475655f636f6d6d616e6473223a302c22646561645f636f6d6d616e6473223a307d2c2264656164223a5b5d2c22626c6f636b6564223a5b5d2c22646561645f636f6d6d616e6473223a5b5d2c226475655f636f6d6d616e6473223a5b5d2c226c6f73736573223a5b5d7d	1798880247661	1	1798880247128	1798880247128	1798880252833	\N
3	postbag.settings-do-026a5ce3984248a2	gw1	resend	\\x7b2273696e63655f6d73223a20313739383838303130343638337d	\N	f	1798880257042	answered	messages offered again: 61; kept since 2027-01-02T08:55:05Z; it never had older ones	\\x7b226d65737361676573223a36312c226f6c646573745f6d73223a313739383838303130353634372c22707572676564223a66616c73657d	1798880260606	1	1798880257717	1798880257717	1798880263564	\N
\.


--
-- Data for Name: postbag_resend; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_resend (gateway, state, since_ms, request, began_ms, probe_ms, outbox, target, purged_before_ms) FROM stdin;
gw2	due	1798880106406	\N	\N	\N	\N	\N	\N
gw3	done	1798880107649	postbag.settings-do-87efef42c5bf7e3e	1798880237826	1798880258210	d44f1881c601	282	1798880186969
gw1	arriving	1798880104683	postbag.settings-do-026a5ce3984248a2	1798880260606	1798880260606	f6fa535a2456	62	\N
\.


--
-- Data for Name: postbag_sequence; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.postbag_sequence (gateway, day, stream, low, high) FROM stdin;
2	1	-6703996902115768995	1	1
2	1	-6703996902115768995	2	2
2	1	-6703996902115768995	3	3
2	1	-6703996902115768995	4	4
2	1	-6703996902115768995	5	5
2	1	-6703996902115768995	6	6
2	1	-6703996902115768995	7	7
2	1	-6703996902115768995	8	8
2	1	-6703996902115768995	9	9
2	1	-6703996902115768995	10	10
1	1	5112508791880395764	61	61
3	1	-8219430059902385084	281	281
3	1	-5522394629384558336	277	277
3	1	-5522394629384558336	278	278
3	1	-5522394629384558336	279	279
3	1	-5522394629384558336	280	280
3	1	-7069888464222898208	283	283
1	1	-8413830908294814613	62	62
1	1	8935615956949558796	16	16
1	1	8935615956949558796	17	17
1	1	8935615956949558796	18	18
1	1	8935615956949558796	19	19
1	1	8935615956949558796	20	20
1	1	8935615956949558796	21	21
1	1	8935615956949558796	22	22
1	1	8935615956949558796	23	23
1	1	8935615956949558796	24	24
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
default	3600000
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
efef346f	default	vm	0.8.0	1798880209319	1798880265382	\N	\N	\N	\N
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

SELECT pg_catalog.setval('public.postbag_message_number_seq', 71, true);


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



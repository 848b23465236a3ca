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
-- Name: postbag_deadline_note(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.postbag_deadline_note() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$ BEGIN
      EXECUTE 'INSERT INTO ' || quote_ident(TG_TABLE_SCHEMA) || '.postbag_deadline VALUES ($1, $2) ON CONFLICT DO NOTHING'
        USING OLD.id, coalesce(OLD.expires_ms, 4611686018427387904);
      RETURN NULL;
    END $_$;


--
-- Name: postbag_kept_reply_note(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.postbag_kept_reply_note() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$ BEGIN
      EXECUTE 'INSERT INTO ' || quote_ident(TG_TABLE_SCHEMA) || '.postbag_kept_reply(gateway, id, since_ms) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING'
        USING OLD.gateway, OLD.id, OLD.created_ms;
      RETURN NULL;
    END $_$;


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
-- Name: postbag_alarm; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_alarm (
    one integer NOT NULL,
    noted_ms bigint NOT NULL,
    last_gateway bigint NOT NULL
);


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
-- Name: postbag_connection; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_connection (
    worker text NOT NULL,
    connected_ms bigint NOT NULL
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
-- Name: postbag_deadline; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_deadline (
    id text NOT NULL,
    expires_ms bigint NOT NULL
);


--
-- Name: TABLE postbag_deadline; Type: COMMENT; Schema: public; Owner: -
--

COMMENT ON TABLE public.postbag_deadline IS 'Postbag has checked the write rights.';


--
-- Name: postbag_dismissal; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_dismissal (
    gateway text NOT NULL,
    recovery_ms bigint NOT NULL
);


--
-- Name: postbag_doubt; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_doubt (
    gateway text NOT NULL,
    since_ms bigint DEFAULT 0 NOT NULL,
    mark text,
    cleared_ms bigint DEFAULT 0 NOT NULL,
    lost_ms bigint DEFAULT 0 NOT NULL,
    replaced_ms bigint DEFAULT 0 NOT NULL
)
WITH (fillfactor='50');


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
                    'dead'::text
                   FROM public.postbag_dead
                UNION ALL
                 SELECT postbag_consumer_dead.gateway,
                    'dead'::text
                   FROM public.postbag_consumer_dead
                UNION ALL
                 SELECT postbag_postponed.gateway,
                    'postponed'::text
                   FROM public.postbag_postponed
                UNION ALL
                 SELECT postbag_gap.gateway,
                    'lost'::text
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
            NULL::bigint,
            NULL::bigint,
            NULL::text,
            NULL::boolean,
            NULL::text,
            NULL::boolean,
            NULL::boolean,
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
-- Name: postbag_running; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_running (
    id text NOT NULL,
    settled_ms bigint NOT NULL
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
-- Name: postbag_fleet; Type: VIEW; Schema: public; Owner: -
--

CREATE VIEW public.postbag_fleet AS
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
                    WHEN ((s.differs_ms IS NULL) AND (more.loss IS NULL)) THEN j.severity
                    WHEN ((more.loss = 2) OR (j.severity = 2)) THEN 2
                    WHEN ((more.running > 0) AND (ltrim((((((
                    CASE
                        WHEN ((more.running = j.unknown_commands) AND (more.running > 0)) THEN TRIM(BOTH FROM replace((j.problems || ' '::text), 'unknown_commands '::text, ''::text))
                        ELSE j.problems
                    END ||
                    CASE
                        WHEN (more.loss = 1) THEN ' may_lack'::text
                        ELSE ''::text
                    END) ||
                    CASE
                        WHEN (s.differs_ms IS NULL) THEN ''::text
                        ELSE ' settings_differ'::text
                    END) ||
                    CASE
                        WHEN (more.silent = 1) THEN ' no_messages'::text
                        ELSE ''::text
                    END) ||
                    CASE
                        WHEN (more.replaced = 1) THEN ' replaced'::text
                        ELSE ''::text
                    END) ||
                    CASE
                        WHEN (more.blocked = 1) THEN ' no_reply'::text
                        ELSE ''::text
                    END)) = ''::text)) THEN 0
                    ELSE 1
                END AS severity,
            j.online,
            j.contact_ms,
            j.backlog,
            j.waiting_commands,
            (j.unknown_commands - COALESCE(more.running, (0)::bigint)) AS unknown_commands,
            j.dead_letters,
                CASE
                    WHEN ((s.differs_ms IS NULL) AND (more.loss IS NULL)) THEN j.problems
                    ELSE ltrim((((((
                    CASE
                        WHEN ((more.running = j.unknown_commands) AND (more.running > 0)) THEN TRIM(BOTH FROM replace((j.problems || ' '::text), 'unknown_commands '::text, ''::text))
                        ELSE j.problems
                    END ||
                    CASE
                        WHEN (more.loss = 1) THEN ' may_lack'::text
                        ELSE ''::text
                    END) ||
                    CASE
                        WHEN (s.differs_ms IS NULL) THEN ''::text
                        ELSE ' settings_differ'::text
                    END) ||
                    CASE
                        WHEN (more.silent = 1) THEN ' no_messages'::text
                        ELSE ''::text
                    END) ||
                    CASE
                        WHEN (more.replaced = 1) THEN ' replaced'::text
                        ELSE ''::text
                    END) ||
                    CASE
                        WHEN (more.blocked = 1) THEN ' no_reply'::text
                        ELSE ''::text
                    END))
                END AS problems,
            j.health,
            s.differs_ms AS settings_differ_ms
           FROM ((public.postbag_judged j
             LEFT JOIN public.postbag_setting_state s ON (((s.gateway = j.gateway) AND (s.differs_ms IS NOT NULL))))
             LEFT JOIN ( SELECT found.gateway,
                    max(found.severity) AS loss,
                    max(found.silent) AS silent,
                    max(found.replaced) AS replaced,
                    max(found.blocked) AS blocked,
                    sum(found.running) AS running
                   FROM ( SELECT losses.gateway,
                            losses.severity,
                            0 AS silent,
                            0 AS replaced,
                            0 AS blocked,
                            0 AS running
                           FROM ( SELECT postbag_loss.gateway,
                                    1 AS severity
                                   FROM public.postbag_loss
                                  WHERE (postbag_loss.verdict <> 'certain'::text)
                                UNION ALL
                                 SELECT postbag_gap.gateway,
                                    2
                                   FROM public.postbag_gap
                                  WHERE postbag_gap.lost) losses
                        UNION ALL
                         SELECT postbag_activity.gateway,
                            0,
                            1,
                            0,
                            0,
                            0
                           FROM (( SELECT 1 AS "?column?"
                                   FROM public.postbag_silence
                                 LIMIT 1) is_on
                             CROSS JOIN public.postbag_activity)
                          WHERE postbag_activity.no_messages
                        UNION ALL
                         SELECT boards.gateway,
                            0,
                            0,
                            1,
                            0,
                            0
                           FROM ( SELECT postbag_command.gateway
                                   FROM (( SELECT postbag_doubt.gateway AS name,
    postbag_doubt.replaced_ms
   FROM public.postbag_doubt
  WHERE (postbag_doubt.replaced_ms > 0)) d
                                     CROSS JOIN public.postbag_command)
                                  WHERE ((postbag_command.gateway = d.name) AND (postbag_command.state = 'waiting'::text) AND (postbag_command.created_ms <= d.replaced_ms) AND (COALESCE(postbag_command.key, ''::text) <> 'postbag.settings'::text) AND (NOT (EXISTS ( SELECT 1
   FROM (public.postbag_gateway g
     JOIN public.postbag_first_contact f ON ((f.gateway = g.number)))
  WHERE ((g.name = d.name) AND (f.first_ms > postbag_command.created_ms))))))) boards
                        UNION ALL
                         SELECT heads.gateway,
                            0,
                            0,
                            0,
                            1,
                            0
                           FROM ( SELECT c.gateway
                                   FROM public.postbag_command c
                                  WHERE ((c.state = 'waiting'::text) AND (c.first_sent_ms < ( SELECT (((date_part('epoch'::text, now()) * (1000)::double precision))::bigint - 60000))) AND ( SELECT g.online
   FROM public.postbag_presence g
  WHERE (g.name = c.gateway)) AND
CASE
 WHEN ((c.key IS NULL) AND (c.expires_ms IS NULL)) THEN true
 WHEN ((c.key IS NULL) OR (c.expires_ms IS NULL)) THEN (EXISTS ( SELECT 1
    FROM public.postbag_command n
   WHERE ((n.gateway = c.gateway) AND (n.state = 'waiting'::text) AND (n.sends = 0) AND (COALESCE(n.key, ''::text) = COALESCE(c.key, ''::text)))))
 ELSE false
END)) heads
                        UNION ALL
                         SELECT actions.gateway,
                            0,
                            0,
                            0,
                            0,
                            1
                           FROM ( SELECT c.gateway
                                   FROM (public.postbag_running r
                                     CROSS JOIN public.postbag_command c)
                                  WHERE ((c.id = r.id) AND (c.settled_ms = r.settled_ms) AND (c.state = 'unknown'::text) AND (c.reply IS NULL) AND (r.settled_ms > (((date_part('epoch'::text, now()) * (1000)::double precision))::bigint - 86400000)))) actions) found
                  GROUP BY found.gateway) more ON ((more.gateway = j.gateway)))) gateways
  ORDER BY gateways.severity DESC, gateways.online, COALESCE(gateways.backlog, (0)::bigint) DESC, gateways.waiting_commands DESC, COALESCE(gateways.contact_ms, (0)::bigint), gateways.gateway;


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
-- Name: postbag_inbox_mark; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_inbox_mark (
    gateway text NOT NULL,
    mark text NOT NULL
);


--
-- Name: TABLE postbag_inbox_mark; Type: COMMENT; Schema: public; Owner: -
--

COMMENT ON TABLE public.postbag_inbox_mark IS 'Postbag has checked the write rights.';


--
-- Name: postbag_kept_reply; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_kept_reply (
    number bigint NOT NULL,
    gateway text NOT NULL,
    id text NOT NULL,
    state text,
    detail text,
    reply bytea,
    since_ms bigint DEFAULT ((date_part('epoch'::text, now()) * (1000)::double precision))::bigint NOT NULL,
    kept_ms bigint DEFAULT ((date_part('epoch'::text, now()) * (1000)::double precision))::bigint NOT NULL
);


--
-- Name: postbag_kept_reply_number_seq; Type: SEQUENCE; Schema: public; Owner: -
--

ALTER TABLE public.postbag_kept_reply ALTER COLUMN number ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.postbag_kept_reply_number_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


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
-- Name: postbag_return; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_return (
    gateway integer NOT NULL,
    returned_ms bigint NOT NULL
)
WITH (fillfactor='50');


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
                    WHEN ((s.differs_ms IS NULL) AND (more.loss IS NULL)) THEN j.severity
                    WHEN ((more.loss = 2) OR (j.severity = 2)) THEN 2
                    WHEN ((more.running > 0) AND (ltrim((((((
                    CASE
                        WHEN ((more.running = j.unknown_commands) AND (more.running > 0)) THEN TRIM(BOTH FROM replace((j.problems || ' '::text), 'unknown_commands '::text, ''::text))
                        ELSE j.problems
                    END ||
                    CASE
                        WHEN (more.loss = 1) THEN ' may_lack'::text
                        ELSE ''::text
                    END) ||
                    CASE
                        WHEN (s.differs_ms IS NULL) THEN ''::text
                        ELSE ' settings_differ'::text
                    END) ||
                    CASE
                        WHEN (more.silent = 1) THEN ' no_messages'::text
                        ELSE ''::text
                    END) ||
                    CASE
                        WHEN (more.replaced = 1) THEN ' replaced'::text
                        ELSE ''::text
                    END) ||
                    CASE
                        WHEN (more.blocked = 1) THEN ' no_reply'::text
                        ELSE ''::text
                    END)) = ''::text)) THEN 0
                    ELSE 1
                END AS severity,
            j.online,
            j.contact_ms,
            j.backlog,
            j.waiting_commands,
            (j.unknown_commands - COALESCE(more.running, (0)::bigint)) AS unknown_commands,
            j.dead_letters,
                CASE
                    WHEN ((s.differs_ms IS NULL) AND (more.loss IS NULL)) THEN j.problems
                    ELSE ltrim((((((
                    CASE
                        WHEN ((more.running = j.unknown_commands) AND (more.running > 0)) THEN TRIM(BOTH FROM replace((j.problems || ' '::text), 'unknown_commands '::text, ''::text))
                        ELSE j.problems
                    END ||
                    CASE
                        WHEN (more.loss = 1) THEN ' may_lack'::text
                        ELSE ''::text
                    END) ||
                    CASE
                        WHEN (s.differs_ms IS NULL) THEN ''::text
                        ELSE ' settings_differ'::text
                    END) ||
                    CASE
                        WHEN (more.silent = 1) THEN ' no_messages'::text
                        ELSE ''::text
                    END) ||
                    CASE
                        WHEN (more.replaced = 1) THEN ' replaced'::text
                        ELSE ''::text
                    END) ||
                    CASE
                        WHEN (more.blocked = 1) THEN ' no_reply'::text
                        ELSE ''::text
                    END))
                END AS problems,
            j.health,
            s.differs_ms AS settings_differ_ms
           FROM ((public.postbag_judged j
             LEFT JOIN public.postbag_setting_state s ON (((s.gateway = j.gateway) AND (s.differs_ms IS NOT NULL))))
             LEFT JOIN ( SELECT found.gateway,
                    max(found.severity) AS loss,
                    max(found.silent) AS silent,
                    max(found.replaced) AS replaced,
                    max(found.blocked) AS blocked,
                    sum(found.running) AS running
                   FROM ( SELECT losses.gateway,
                            losses.severity,
                            0 AS silent,
                            0 AS replaced,
                            0 AS blocked,
                            0 AS running
                           FROM ( SELECT postbag_loss.gateway,
                                    1 AS severity
                                   FROM public.postbag_loss
                                  WHERE (postbag_loss.verdict <> 'certain'::text)
                                UNION ALL
                                 SELECT postbag_gap.gateway,
                                    2
                                   FROM public.postbag_gap
                                  WHERE postbag_gap.lost) losses
                        UNION ALL
                         SELECT postbag_activity.gateway,
                            0,
                            1,
                            0,
                            0,
                            0
                           FROM (( SELECT 1 AS "?column?"
                                   FROM public.postbag_silence
                                 LIMIT 1) is_on
                             CROSS JOIN public.postbag_activity)
                          WHERE postbag_activity.no_messages
                        UNION ALL
                         SELECT boards.gateway,
                            0,
                            0,
                            1,
                            0,
                            0
                           FROM ( SELECT postbag_command.gateway
                                   FROM (( SELECT postbag_doubt.gateway AS name,
    postbag_doubt.replaced_ms
   FROM public.postbag_doubt
  WHERE (postbag_doubt.replaced_ms > 0)) d
                                     CROSS JOIN public.postbag_command)
                                  WHERE ((postbag_command.gateway = d.name) AND (postbag_command.state = 'waiting'::text) AND (postbag_command.created_ms <= d.replaced_ms) AND (COALESCE(postbag_command.key, ''::text) <> 'postbag.settings'::text) AND (NOT (EXISTS ( SELECT 1
   FROM (public.postbag_gateway g
     JOIN public.postbag_first_contact f ON ((f.gateway = g.number)))
  WHERE ((g.name = d.name) AND (f.first_ms > postbag_command.created_ms))))))) boards
                        UNION ALL
                         SELECT heads.gateway,
                            0,
                            0,
                            0,
                            1,
                            0
                           FROM ( SELECT c.gateway
                                   FROM public.postbag_command c
                                  WHERE ((c.state = 'waiting'::text) AND (c.first_sent_ms < ( SELECT (((date_part('epoch'::text, now()) * (1000)::double precision))::bigint - 60000))) AND ( SELECT g.online
   FROM public.postbag_presence g
  WHERE (g.name = c.gateway)) AND
CASE
 WHEN ((c.key IS NULL) AND (c.expires_ms IS NULL)) THEN true
 WHEN ((c.key IS NULL) OR (c.expires_ms IS NULL)) THEN (EXISTS ( SELECT 1
    FROM public.postbag_command n
   WHERE ((n.gateway = c.gateway) AND (n.state = 'waiting'::text) AND (n.sends = 0) AND (COALESCE(n.key, ''::text) = COALESCE(c.key, ''::text)))))
 ELSE false
END)) heads
                        UNION ALL
                         SELECT actions.gateway,
                            0,
                            0,
                            0,
                            0,
                            1
                           FROM ( SELECT c.gateway
                                   FROM (public.postbag_running r
                                     CROSS JOIN public.postbag_command c)
                                  WHERE ((c.id = r.id) AND (c.settled_ms = r.settled_ms) AND (c.state = 'unknown'::text) AND (c.reply IS NULL) AND (r.settled_ms > (((date_part('epoch'::text, now()) * (1000)::double precision))::bigint - 86400000)))) actions) found
                  GROUP BY found.gateway) more ON ((more.gateway = j.gateway)))) gateways
  ORDER BY gateways.severity DESC, gateways.online, COALESCE(gateways.backlog, (0)::bigint) DESC, gateways.waiting_commands DESC, COALESCE(gateways.contact_ms, (0)::bigint), gateways.gateway;


--
-- Name: postbag_unsent; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_unsent (
    id text NOT NULL,
    gateway text NOT NULL,
    settled_ms bigint NOT NULL,
    deadline_ms bigint,
    alarm_ms bigint,
    cleared_ms bigint,
    request text
);


--
-- Name: postbag_version; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_version (
    version integer NOT NULL
);


--
-- Name: postbag_withdrawal; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.postbag_withdrawal (
    gateway text NOT NULL,
    id text NOT NULL,
    name text NOT NULL,
    mark text,
    is_kept boolean NOT NULL
);


--
-- Name: TABLE postbag_withdrawal; Type: COMMENT; Schema: public; Owner: -
--

COMMENT ON TABLE public.postbag_withdrawal IS 'Postbag has checked the write rights.';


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



--
-- Data for Name: postbag_alarm; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_answering; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.postbag_answering VALUES ('default', 1799526177659);


--
-- Data for Name: postbag_attempt; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_behind; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_break; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_command; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.postbag_command VALUES (1, '0.ok.done', 'gw1', 'dose', '\x', NULL, 'dose', 1799526235976, false, 1799526175976, 'answered', 'the gateway reports: done', '\x', 1799526176363, 1, 1799526176065, 1799526176065, 1799526181745);
INSERT INTO public.postbag_command VALUES (2, '0.hold.running', 'gw1', 'fill', '\x', NULL, 'fill', 1799526179405, false, 1799526176405, 'unknown', 'no reply in time; its action is running on the gateway', NULL, 1799526179869, 3, 1799526176680, 1799526178595, 0);
INSERT INTO public.postbag_command VALUES (3, 'cancelled', 'gw2', 'open', '\x', NULL, 'open', 1799526779989, false, 1799526179989, 'unknown', 'cancelled before it was sent, which a restore would forget', NULL, 1799526180666, 0, NULL, NULL, NULL);


--
-- Data for Name: postbag_command_extra; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_connection; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.postbag_connection VALUES ('484ab397', 1799526172129);


--
-- Data for Name: postbag_consumer; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.postbag_consumer VALUES ('default', 1799526171979);


--
-- Data for Name: postbag_consumer_dead; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_dead; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_deadline; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_dismissal; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_doubt; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_first_contact; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.postbag_first_contact VALUES (1, 1799526173002);
INSERT INTO public.postbag_first_contact VALUES (2, 1799526174056);


--
-- Data for Name: postbag_floor; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_forgotten; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_gap; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_gateway; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.postbag_gateway VALUES (1, 'gw1', 1799526180873, 1799526176363, 1799526180873, NULL, NULL, 1, 1, true, false, '{"state":"online","dest":"main","time":"2027-01-09T20:22:58.009Z","release":"0.13.0","interval_s":900,"paused":false,"stalled":"","held":0,"dead":0,"pending":0,"pending_bytes":0,"oldest_age_s":0,"delivered":2,"dropped":0,"unconfirmed":0,"inbox":"c63b4e-d68e26672a-2"}', 2700000, 0, '', false);
INSERT INTO public.postbag_gateway VALUES (2, 'gw2', 1799526175206, 1799526174195, 1799526175206, NULL, 1799526175768, 1, 1, true, false, '{"state":"online","dest":"main","time":"2027-01-09T20:22:54.027Z","release":"0.13.0","interval_s":900,"paused":false,"stalled":"","held":0,"dead":0,"pending":0,"pending_bytes":0,"oldest_age_s":0,"delivered":0,"dropped":0,"unconfirmed":0,"inbox":"a1d718-7bfd322dbb-0"}', 2700000, 0, '', false);


--
-- Data for Name: postbag_handler; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_id; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.postbag_id VALUES ('cc19e82f-933e-e366-bd12-8a958c08f179', 1, 1);
INSERT INTO public.postbag_id VALUES ('a0a1524a-5817-2fed-a115-b7069ec3897a', 2, 1);
INSERT INTO public.postbag_id VALUES ('e90f06e9-355e-c0d2-b84c-72e6c9229d9b', 1, 1);
INSERT INTO public.postbag_id VALUES ('64e9138a-e44a-d447-92f3-deef3526c41d', 1, 1);


--
-- Data for Name: postbag_inbox_mark; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.postbag_inbox_mark VALUES ('gw2', 'a1d718-7bfd322dbb-0');
INSERT INTO public.postbag_inbox_mark VALUES ('gw1', 'c63b4e-d68e26672a-2');


--
-- Data for Name: postbag_kept_reply; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_key; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_loss; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_mark; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.postbag_mark VALUES ('gw2', 'a1d71837c907', 1799526175206, -5524355272747268341, 0, 1799526175206, 1, 0, 0, 0, 1799526174027, 0, 1799526175206);
INSERT INTO public.postbag_mark VALUES ('gw1', 'c63b4e74ca58', 1799526174441, 3331925208220942764, 2, 1799526180873, 3, 0, 0, 0, 1799526178009, 0, 1799526174441);


--
-- Data for Name: postbag_message; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.postbag_message VALUES (1, 1799526173437, 'gw1', 'gw/gw1/data', '/gateways/gw1', '157e0509-f795-4da6-9b7c-1c314f03f820', false, '{"specversion": "1.0", "id": "157e0509-f795-4da6-9b7c-1c314f03f820", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-09T20:22:53.413Z", "sequence": "c63b4e74ca582e5968c5ce677be02de4-00000000000000000001"}', '\x68656c6c6f');
INSERT INTO public.postbag_message VALUES (2, 1799526174195, 'gw2', 'gw/gw2/data', '/gateways/gw2', 'a7d00022-ad09-479e-b802-62311485669d', false, '{"specversion": "1.0", "id": "a7d00022-ad09-479e-b802-62311485669d", "source": "/gateways/gw2", "type": "postbag.message", "time": "2027-01-09T20:22:54.121Z", "sequence": "a1d71837c907ff8515cf4abf9dda4331-00000000000000000001"}', '\x68656c6c6f');
INSERT INTO public.postbag_message VALUES (3, 1799526176363, 'gw1', 'gw/gw1/res/backend', '/gateways/gw1', 'ebf70bc5-2d40-4977-8e77-5acde3166328', false, '{"causationid": "0.ok.done", "status": "done", "specversion": "1.0", "id": "ebf70bc5-2d40-4977-8e77-5acde3166328", "source": "/gateways/gw1", "type": "postbag.message", "time": "2027-01-09T20:22:56.339Z", "sequence": "c63b4e74ca582e5968c5ce677be02de4-00000000000000000002"}', '\x');


--
-- Data for Name: postbag_missing; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_name; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.postbag_name VALUES ('postbag-backend-4cfb1e');


--
-- Data for Name: postbag_pacing; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_postponed; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_push; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_pusher; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_recovery; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_report; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.postbag_report VALUES (2, '484ab397', 1799526174056);
INSERT INTO public.postbag_report VALUES (1, '484ab397', 1799526178029);


--
-- Data for Name: postbag_request; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.postbag_request VALUES (1, 'postbag.settings-do-f17b94c66ba13d53', 'gw1', 'withdraw', '\x7b226964223a22302e686f6c642e72756e6e696e67222c226d61726b223a226336336234652d646666316433373166622d30222c22746f706963223a2267772f6777312f636d642f66696c6c227d', NULL, false, 1799526179502, 'answered', 'its action is running on the gateway', '\x7b22636f6d6d616e64223a2273746f726564222c2272756e6e696e67223a747275657d', 1799526179869, 1, 1799526179780, 1799526179780, 1799526184990, NULL);
INSERT INTO public.postbag_request VALUES (2, 'postbag.settings-do-d1350fe40ad7c75f', 'gw2', 'withdraw', '\x7b226964223a2263616e63656c6c6564222c226d61726b223a226131643731382d376266643332326462622d30222c22746f706963223a2267772f6777322f636d642f6f70656e227d', NULL, false, 1799526180755, 'waiting', NULL, NULL, NULL, 0, NULL, NULL, NULL, NULL);


--
-- Data for Name: postbag_resend; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_return; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_running; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.postbag_running VALUES ('0.hold.running', 1799526179869);


--
-- Data for Name: postbag_seal; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.postbag_seal VALUES (1, '770 16723 5');


--
-- Data for Name: postbag_sequence; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.postbag_sequence VALUES (2, 1, -5524355272747268341, 1, 1);
INSERT INTO public.postbag_sequence VALUES (1, 1, 3331925208220942764, 3, 3);


--
-- Data for Name: postbag_setting; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_setting_event; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_setting_state; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_setup; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.postbag_setup VALUES ('default', '', 'gw/+/#');


--
-- Data for Name: postbag_silence; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_unsent; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.postbag_unsent VALUES ('cancelled', 'gw2', 1799526180666, 1799526779989, 0, 0, 'postbag.settings-do-d1350fe40ad7c75f');


--
-- Data for Name: postbag_version; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.postbag_version VALUES (1);


--
-- Data for Name: postbag_withdrawal; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: postbag_worker; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.postbag_worker VALUES ('484ab397', 'default', 'vm', '0.13.0', 1799526171875, 1799526177659, NULL, NULL, NULL, NULL);


--
-- Name: postbag_command_number_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.postbag_command_number_seq', 3, true);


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

SELECT pg_catalog.setval('public.postbag_gateway_number_seq', 2, true);


--
-- Name: postbag_kept_reply_number_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.postbag_kept_reply_number_seq', 1, false);


--
-- Name: postbag_message_number_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.postbag_message_number_seq', 3, true);


--
-- Name: postbag_missing_number_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.postbag_missing_number_seq', 1, false);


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

SELECT pg_catalog.setval('public.postbag_request_number_seq', 2, true);


--
-- Name: postbag_setting_event_number_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.postbag_setting_event_number_seq', 1, false);


--
-- Name: postbag_alarm postbag_alarm_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_alarm
    ADD CONSTRAINT postbag_alarm_pkey PRIMARY KEY (one);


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
-- Name: postbag_connection postbag_connection_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_connection
    ADD CONSTRAINT postbag_connection_pkey PRIMARY KEY (worker);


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
-- Name: postbag_deadline postbag_deadline_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_deadline
    ADD CONSTRAINT postbag_deadline_pkey PRIMARY KEY (id, expires_ms);


--
-- Name: postbag_dismissal postbag_dismissal_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_dismissal
    ADD CONSTRAINT postbag_dismissal_pkey PRIMARY KEY (gateway);


--
-- Name: postbag_doubt postbag_doubt_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_doubt
    ADD CONSTRAINT postbag_doubt_pkey PRIMARY KEY (gateway);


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
-- Name: postbag_inbox_mark postbag_inbox_mark_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_inbox_mark
    ADD CONSTRAINT postbag_inbox_mark_pkey PRIMARY KEY (gateway);


--
-- Name: postbag_kept_reply postbag_kept_reply_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_kept_reply
    ADD CONSTRAINT postbag_kept_reply_pkey PRIMARY KEY (number);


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
-- Name: postbag_return postbag_return_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_return
    ADD CONSTRAINT postbag_return_pkey PRIMARY KEY (gateway);


--
-- Name: postbag_running postbag_running_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_running
    ADD CONSTRAINT postbag_running_pkey PRIMARY KEY (id);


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
-- Name: postbag_unsent postbag_unsent_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_unsent
    ADD CONSTRAINT postbag_unsent_pkey PRIMARY KEY (id);


--
-- Name: postbag_withdrawal postbag_withdrawal_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.postbag_withdrawal
    ADD CONSTRAINT postbag_withdrawal_pkey PRIMARY KEY (gateway, id);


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
-- Name: postbag_doubt_replaced; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_doubt_replaced ON public.postbag_doubt USING btree (replaced_ms) WHERE (replaced_ms > 0);


--
-- Name: postbag_gateway_prune; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_gateway_prune ON public.postbag_gateway USING btree (number) WHERE (pruned_day < day);


--
-- Name: postbag_id_age; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_id_age ON public.postbag_id USING btree (gateway, day);


--
-- Name: postbag_kept_reply_id; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_kept_reply_id ON public.postbag_kept_reply USING btree (id, gateway);


--
-- Name: postbag_kept_reply_state; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_kept_reply_state ON public.postbag_kept_reply USING btree (number) WHERE (state IS NOT NULL);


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
-- Name: postbag_unsent_deadline; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX postbag_unsent_deadline ON public.postbag_unsent USING btree (deadline_ms);


--
-- Name: postbag_command postbag_command_deleted; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER postbag_command_deleted AFTER DELETE ON public.postbag_command FOR EACH ROW WHEN ((((old.state = ANY (ARRAY['answered'::text, 'unknown'::text])) OR ((old.state = 'waiting'::text) AND (old.sends > 0))) AND (COALESCE(old.key, ''::text) <> 'postbag.settings'::text))) EXECUTE FUNCTION public.postbag_kept_reply_note();


--
-- Name: postbag_command postbag_deadline_lowered; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER postbag_deadline_lowered AFTER UPDATE OF expires_ms ON public.postbag_command FOR EACH ROW WHEN ((new.expires_ms < COALESCE(old.expires_ms, '4611686018427387904'::bigint))) EXECUTE FUNCTION public.postbag_deadline_note();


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



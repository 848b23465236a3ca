# SPDX-License-Identifier: MIT
"""The relay options that the checker chooses at random for each seed.  To test
another option, add a row to OPTIONS."""
from collections import namedtuple

# `chance` is the probability that a seed sets the option.  `reloads` is the
# option's weight in the random choice of what a reload changes.  `needs` names
# another option, without which this one is left out.
Option = namedtuple("Option", "name chance values reloads needs",
                    defaults=(1, None))
OPTIONS = (
    Option("mqtt.mqtt_version", .25, (4,)),
    Option("receipt_topic", .85, ("gw/receipts",), reloads=12),
    Option("receipt_topics", .4, ("gw/event", "gw/event,gw/alarm", "gw/#"),
           needs="receipt_topic"),
    Option("receipt_window", .5, (16, 64, 200), needs="receipt_topic"),
    Option("receipt_inherit", .15, (1,)),
    Option("raw_topics", .4, ("gw/act/#",)),
    Option("batch_max", .35, (2, 10, 100)),
    Option("compress", .4, ("deflate",), needs="batch_max"),
    Option("batch_wait_ms", .5, (30, 300), needs="batch_max"),
    Option("key_order", .3, ("pipelined",)),
    Option("window", .3, (16, 200)),
    Option("window_bytes", .1, (4096, 1000000)),
    Option("lane_share", .1, (2, 100)),
    Option("ack_batch", .2, (1, 8, 1000)),
    Option("ack_delay_ms", .7, (20, 200)),
    Option("max_rows", .4, (40, 80, 300, 1000)),
    Option("max_bytes", .15, (20000, 200000)),
    Option("overflow", .5, ("drop_oldest",)),
    Option("max_attempts", .6, (1, 2, 3, 5)),
    Option("keep_s", .1, (1, 3600)),
    Option("keep_rows", .15, (10, 500)),
    Option("held_max_rows", .15, (8, 100)),
    Option("held_max_per_key", .15, (1, 10)),
    Option("dead_max_rows", .2, (3, 30), reloads=0),
    Option("bulk_hours", .08, ("never",)),
    Option("bulk_rate", .1, (400, 2000)),
    Option("checkpoint_frames", .1, (16, 1000)),
    Option("outage_retry_ms", .2, (20, 100)),
)
# Only postbag-backend reads bundles, so plan.py chooses this option.
BUNDLES = Option("bundle_topic", .6, ("gw/bundle",), needs="batch_max")
# Short timers, so that the run for one seed takes only seconds.
TIMERS = {"retry_base_ms": 50, "retry_cap_ms": 400, "reconnect_base_ms": 50,
          "reconnect_cap_ms": 200, "stable_ms": 100, "poll_ms": 1000,
          "niceness": 1}
# The database stores these options.  A standby, or a relay with
# receipt_inherit, takes their values from the previous relay.
STORED = ("receipt_topic", "receipt_window", "receipt_s", "raw_topics")
# If one of these options is set, a message that the broker refuses as "not
# authorized" can become dead instead of waiting.
LIMITS_OF_WAITING = ("max_attempts", "held_max_rows")
RECEIPT_S = 1
RECEIPT_WINDOW = 500  # Postbag's default for receipt_window


def draw(rng, excluded):
    return {option.name: rng.choice(option.values) for option in OPTIONS
            if rng.random() < option.chance and option.name not in excluded}


def draw_changes(rng, excluded):
    """Chooses one to three random option values for a reload.  The function
    `changed` applies them."""
    rows = [option for option in OPTIONS if option.name not in excluded]
    chosen = rng.choices(rows, [option.reloads for option in rows],
                         k=rng.choice((1, 1, 2, 3)))
    return {option.name: rng.choice(option.values) for option in chosen}


def changed(options, changes):
    """Returns `options` with `changes` applied.  If a change would set an
    option to its current value, the option is removed instead.  That way,
    every change has an effect."""
    result = {**options, **changes}
    return {name: value for name, value in result.items()
            if name not in changes or options.get(name) != value}


def effective(options):
    needs = {option.name: option.needs for option in (*OPTIONS, BUNDLES)
             if option.needs}
    return {name: value for name, value in options.items()
            if name not in needs or needs[name] in options}


def inherited(options, before):
    """Returns the options that are in effect.  With receipt_inherit and no
    receipt_topic of its own, a relay takes the STORED options from `before`,
    the options of the previous relay."""
    if ("receipt_inherit" not in options or "receipt_topic" in options
            or "receipt_topic" not in before):
        return options
    return {**without_stored(options), **{
        name: value for name, value in before.items()
        if name.startswith(STORED)}}


def without_stored(options):
    return {name: value for name, value in options.items()
            if not name.startswith(STORED)}


def ini(options):
    """Returns the text of a configuration file.  The name "a.b" sets the key b
    in the section [a].  A list of values gives one line for each value."""
    sections = {}
    for name, value in options.items():
        section, _, key = name.rpartition(".")
        sections.setdefault(section or "postbag", []).extend(
            f"{key} = {one}\n"
            for one in (value if isinstance(value, list) else [value]))
    return "".join(f"[{name}]\n" + "".join(lines)
                   for name, lines in sections.items())


def matches(filters, topic):
    """Whether one of the comma-separated MQTT filters matches the topic.  The
    wildcard + is not supported, because no filter in OPTIONS uses it."""
    return any(topic == one or one.endswith("#") and topic.startswith(one[:-1])
               for one in filters.split(","))


def needs_receipt(options, topic):
    is_bare = topic.startswith("gw/local/") and "mqtt.mqtt_version" in options
    return ("receipt_topic" in options and not is_bare
            and matches(options.get("receipt_topics", "#"), topic)
            and not matches(options.get("raw_topics", ""), topic))

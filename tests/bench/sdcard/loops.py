# SPDX-License-Identifier: MIT
"""Runs each of Postbag's loops of commits beside a plain SQLite writer.

A scenario is a generator.  It prepares the gateway, and yields a function that
counts the items done.  Then the card becomes slow, the writer starts, and the
rest of the scenario runs the loop.
"""
import functools
import re
import subprocess
import sys
import time

import card
import paho.mqtt.client as mqtt
import rig
from cards import Arrivals
from gateway import Mosquitto, paced, wait_at_most
from lab import Row
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties
from programs import HERE
from targets import run

RATE = 50
SECONDS = 30
SERIES = ("WITH RECURSIVE n(i) AS"
          " (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?)")
PULLERS = {
    "command": """
        while :; do
            n=$("$0" inbox next "$1" commands --wait 1s) &&
                "$0" inbox done "$1" "$n" -m done --reply-topics 'gw/gw1/res/#'
        done""",
    "python": """import sys, postbag
postbag.Inbox(postbag.connect(sys.argv[1])).on("commands", repr).run()""",
    "node": """const postbag = require(process.argv[1]);
new postbag.Inbox(postbag.connect(process.argv[2]))
  .on("commands", () => "done").run();""",
}


def beside_plain_writer(scenario, gateway):
    steps = scenario(gateway)
    done = next(steps)
    first = done()
    gateway.card.use(card.STEADY)
    writer = gateway.start("plain", sys.executable, HERE / "plain_writer.py",
                           gateway.db)
    writer.wait_out("ok")
    begun, busy_us = time.monotonic(), gateway.card.state.busy_us
    next(steps, None)
    seconds = time.monotonic() - begun
    load = (gateway.card.state.busy_us - busy_us) / seconds / 1e6
    items = done() - first
    if items <= 0:
        raise AssertionError("the loop did nothing")
    writer.wait_out("\n", 2 * writer.out().count("try"))
    tries = re.findall(r"(?m)^(\d\S*) (.*)\n", writer.out())[1:]
    yield Row("locked out", sum(result != "ok" for _, result in tries),
              f"of {len(tries)} tries; {items} items in {seconds:.1f} s; the"
              f" card was {load:.0%} busy", most=0)
    yield Row("worst wait, s",
              max((float(wait) for wait, _ in tries), default=0))


# ---- messages and commands that arrive ----

def publisher(gateway, broker):
    """Returns a function that publishes, and does not wait for answers."""
    client = mqtt.Client(*[mqtt.CallbackAPIVersion.VERSION2] if hasattr(
        mqtt, "CallbackAPIVersion") else [], protocol=mqtt.MQTTv5)
    client.connect("127.0.0.1", broker.port)
    client.loop_start()
    gateway.callback(client.loop_stop)
    gateway.callback(client.disconnect)

    def publish(topic, number):
        properties = Properties(PacketTypes.PUBLISH)
        if "/cmd/" in topic:
            properties.UserProperty = ("id", str(number))
            properties.ResponseTopic = "gw/gw1/res/work"
        return client.publish(topic, f"{number:060}", 1, properties=properties)
    return publish


def offer(gateway, broker, topic):
    publish = publisher(gateway, broker)
    for number in paced(RATE, gateway.seconds):
        publish(topic, number)


def start_forwarding(gateway, rule):
    local = gateway.own(Mosquitto(gateway.folder, "local"))
    gateway.append("[forward site]", f"uri = {local.uri()}",
                   f'topic = {rule} 1 "" gw/gw1/')
    gateway.relay().wait_err("subscribed to")
    return local


def forward_out(gateway):
    local = start_forwarding(gateway, "up/# out")
    yield lambda: len(gateway.stored())
    offer(gateway, local, "up/value")


def forward_in(gateway):
    local = start_forwarding(gateway, "down/# in")
    arrivals = gateway.own(Arrivals(gateway.folder, local, "down/#"))
    yield lambda: len(arrivals.times())
    offer(gateway, gateway.broker, "gw/gw1/down/value")


def receive(gateway):
    gateway.relay()
    yield lambda: gateway.count("inbox")
    offer(gateway, gateway.broker, "gw/gw1/cmd/work")


def put_lines(gateway):
    gateway.relay()
    yield lambda: len(gateway.stored())
    put = gateway.start("put", gateway.programs.postbag, "put", gateway.db,
                        "gw/gw1/data/line", "--lines", "-",
                        stdin=subprocess.PIPE, bufsize=0)
    for number in paced(RATE, gateway.seconds):
        put.popen.stdin.write(b"%d\n" % number)


# ---- consumers ----

def start_consumer(gateway, kind):
    if kind == "handler":
        gateway.firmware()
        return
    if kind == "exec":
        gateway.append("exec = /bin/echo done")
    gateway.relay()
    ports = f"{gateway.programs.source}/port"
    command = {
        "command": ("sh", "-c", PULLERS["command"], gateway.programs.postbag),
        "python": (sys.executable, "-B", "-c", PULLERS["python"]),
        "node": ("node", "-e", PULLERS["node"], f"{ports}/node/postbag.js")}
    if kind in command:
        gateway.start(kind, *command[kind], gateway.db, cwd=gateway.folder,
                      env={"PYTHONPATH": f"{ports}/python"})


def handled(gateway):
    return lambda: gateway.count("inbox WHERE state = 'done'")


def consume_sent(kind, gateway):
    """The back end sends the commands, and limits those in flight."""
    start_consumer(gateway, kind)
    yield handled(gateway)
    for _ in paced(RATE, gateway.seconds):
        gateway.send_command()


def consume_foreign(kind, gateway):
    """Another sender publishes the commands, without any limit."""
    start_consumer(gateway, kind)
    yield lambda: gateway.count("inbox")
    offer(gateway, gateway.broker, "gw/gw1/cmd/work")


def consume_waiting(kind, gateway):
    """The commands are in the inbox already, so only the consumer commits."""
    relay = gateway.relay()
    publish = publisher(gateway, gateway.broker)
    count = round(RATE * gateway.seconds)
    for number in range(count):
        publish("gw/gw1/cmd/work", number).wait_for_publish()
        if number % 500 == 499 or number == count - 1:
            rig.wait_for(lambda: gateway.count("inbox") > number,
                         "the commands are stored")
    relay.end()
    gateway.configure(start_jitter_ms="1ms")
    yield handled(gateway)
    start_consumer(gateway, kind)
    wait_at_most(gateway.seconds, lambda: handled(gateway)() == count)


# ---- the relay's own work ----

def fill(gateway, per_second, topic="gw/gw1/data/old", ttl_ms=None):
    """Queues enough messages for a loop that does so many a second."""
    rows = round(per_second * gateway.seconds)
    gateway.sql(f"{SERIES} INSERT INTO outbox(topic, payload, ttl_ms)"
                " SELECT ?, printf('%0256d', i), ? FROM n",
                rows, topic, ttl_ms)
    return rows


def settle(gateway, per_second, *broker_lines):
    """Sends messages to a broker without a back end, and keeps their rows."""
    rows = fill(gateway, per_second, "elsewhere/old")
    broker = gateway.own(Mosquitto(gateway.folder, "other", broker_lines))
    ini = f"{gateway.folder}/other.ini"
    with open(ini, "w", encoding="utf-8") as file:
        file.write(f"[postbag]\ndb = {gateway.db}\nrun_dir = none\n"
                   f"keep_rows = {rows}\ndead_max_rows = {rows}\n"
                   f"[mqtt]\nuri = {broker.uri()}\n")
    relay = gateway.start("other-relay", gateway.programs.postbag, "relay",
                          "--config", ini)
    rig.wait_long(lambda: settled(gateway) >= rows
                  and not gateway.count("outbox_held WHERE state <> 'dead'"),
                  "the messages are settled", lambda: settled(gateway),
                  interval=0.2)
    relay.end()
    return rows


def settled(gateway):
    return gateway.sql("SELECT sum(settled_rows) FROM outbox_cursor")[0][0]


def run_relay(gateway, done, items):
    """Runs the relay until it has done so many items, or the time is over."""
    gateway.configure(start_jitter_ms="1ms")
    first = done()
    yield done
    gateway.relay()
    wait_at_most(gateway.seconds, lambda: done() - first >= items)


def log_shrinks(gateway):
    return lambda: gateway.sql("SELECT min(seq) FROM outbox")[0][0]


def drain(gateway, bulk_rate=100):
    gateway.configure(bulk_rate=bulk_rate)
    rows = fill(gateway, bulk_rate or 1000)
    yield from run_relay(gateway, lambda: gateway.backend(
        "SELECT count(*) FROM postbag_message")[0][0], rows)


def purge(gateway):
    rows = settle(gateway, 2000)
    yield from run_relay(gateway, log_shrinks(gateway), rows - 1000)


def reclaim(gateway):
    """The file shrinks after a purge."""
    run("sqlite3", gateway.db, "PRAGMA auto_vacuum = INCREMENTAL; VACUUM")
    settle(gateway, 1000)
    gateway.postbag("purge", gateway.db, "--yes")
    free = gateway.sql("PRAGMA freelist_count")[0][0]
    yield from run_relay(
        gateway, lambda: -gateway.sql("PRAGMA freelist_count")[0][0],
        0.7 * free)


def expire(gateway):
    rows = fill(gateway, 2000, ttl_ms=1)
    yield from run_relay(gateway, lambda: settled(gateway), rows)


def evict(gateway):
    """Near its limit, a paused relay drops expired rows behind a live one."""
    gateway.postbag("pause", gateway.db)
    gateway.sql("INSERT INTO outbox(topic, payload) VALUES ('gw/gw1/a', '')")
    rows = fill(gateway, 1000, ttl_ms=1)
    gateway.configure(max_rows=rows)
    yield from run_relay(gateway, lambda: -gateway.count("outbox"), rows / 2)


def detach(gateway):
    """The relay drops the backlog of a destination that nobody serves."""
    gateway.postbag("dest", "add", gateway.db, "second")
    rows = settle(gateway, 1000)
    gateway.configure(detach_after_s="1s")
    yield from run_relay(gateway, lambda: settled(gateway), rows - 10)


def fill_inbox(gateway, per_second, state):
    rows = round(per_second * gateway.seconds)
    gateway.sql(f"{SERIES} INSERT INTO inbox(consumer, id, state, topic,"
                " payload, received_ms) SELECT 'commands',"
                " hex(randomblob(16)), ?, 'gw/gw1/cmd/work', '',"
                " unixepoch() * 1000 FROM n", rows, state)
    return rows


def retention(gateway):
    rows = fill_inbox(gateway, 1000, "done")
    gateway.configure(inbox_done_max_rows=1000)
    yield from run_relay(gateway, lambda: -gateway.count("inbox"), rows - 1200)


# ---- commands of an operator ----

def operate(gateway, done, *words):
    """Runs `postbag WORDS` until it ends, or the time is over."""
    yield done
    command = gateway.start("operator", gateway.programs.postbag, *words,
                            "--config", gateway.ini)
    wait_at_most(gateway.seconds, lambda: not command.is_running())
    if command.popen.returncode:
        raise AssertionError(command.err())


def on_dead_letters(*words):
    def scenario(gateway):
        settle(gateway, 333, "max_packet_size 200")
        yield from operate(gateway, lambda: -gateway.count(
            "outbox_held WHERE state = 'dead'"), "dead", *words)
    return scenario


def on_dead_commands(*words):
    def scenario(gateway):
        fill_inbox(gateway, 333, "dead")  # near inbox_dead_max_rows in 30 s
        yield from operate(gateway, lambda: -gateway.count(
            "inbox WHERE state = 'dead'"), "inbox", *words)
    return scenario


def purge_by_hand(gateway):
    settle(gateway, 2000)
    yield from operate(gateway, log_shrinks(gateway), "purge", "--yes")


def replay(gateway):
    rows = settle(gateway, 10000 / gateway.seconds)  # the most for one replay
    yield from operate(gateway, lambda: gateway.count("outbox_held") +
                       gateway.count("outbox"), "replay", "--from", "1",
                       "--limit", str(rows))


def archive(gateway):
    settle(gateway, 1000)
    yield from operate(
        gateway, lambda: gateway.sql("SELECT archived FROM outbox_dest")[0][0],
        "archive", "--to", f"{gateway.folder}/archive")


def remove_destination(gateway):
    gateway.postbag("dest", "add", gateway.db, "second")
    fill(gateway, 2000)
    yield from operate(gateway, lambda: -gateway.count("outbox_dest"),
                       "dest", "remove", "second", "--yes")


LOOPS = {
    "forward-out": forward_out,
    "forward-in": forward_in,
    "receive": receive,
    "put-lines": put_lines,
    **{f"{kind}-{name}": functools.partial(scenario, kind)
       for kind in ("handler", "exec", *PULLERS)
       for name, scenario in (("sent", consume_sent),
                              ("foreign", consume_foreign),
                              ("waiting", consume_waiting))},
    "drain": drain,
    "drain-unlimited": functools.partial(drain, bulk_rate=None),
    "purge": purge,
    "reclaim": reclaim,
    "expire": expire,
    "evict": evict,
    "detach": detach,
    "retention": retention,
    "admin-requeue": on_dead_letters("requeue", "--all"),
    "admin-discard": on_dead_letters("discard", "--all", "--yes"),
    "admin-discard-topic": on_dead_letters("discard", "--topic", "elsewhere",
                                           "--yes"),
    "admin-inbox-requeue": on_dead_commands("requeue", "--all"),
    "admin-inbox-discard": on_dead_commands("discard", "--all", "--yes"),
    "admin-purge": purge_by_hand,
    "admin-replay": replay,
    "admin-archive": archive,
    "admin-dest-remove": remove_destination,
}
SCENARIOS = {
    f"loop-{name}": (functools.partial(beside_plain_writer, loop), SECONDS)
    for name, loop in LOOPS.items()}

# SPDX-License-Identifier: MIT
"""The scenarios of the cellular benchmark.  Each one runs on an emulated link
and returns a dict of measurements."""
import math
import random
import statistics
import time

from ends import payload, wait_for

now = time.monotonic


def delays(server, sent):
    """The delays of the messages that have arrived.  `sent` maps each name to
    the time at which it was sent."""
    return [
        server.arrivals[name][0] - at
        for name, at in sent.items()
        if name in server.arrivals
    ]


def median(values):
    return round(statistics.median(values), 1) if values else None


def percentile_95(values):
    """The smallest value that 95 % of the values do not exceed."""
    rank = math.ceil(len(values) * 95 / 100)
    return round(sorted(values)[rank - 1], 2) if values else None


def settle(link, quiet_s):
    """Wait until the link has been idle for quiet_s seconds."""
    before = None
    while before != link.billed():
        before = link.billed()
        time.sleep(quiet_s)


def start_online(link, server, device):
    device.start()
    device.put([payload("hello", 65)], priority=1)
    if not wait_for(lambda: "hello" in server.arrivals, 300):
        raise TimeoutError("no connection")
    settle(link, 3 + 2 * link.shape.rtt_s)


def drain(link, server, device, size=2000, seconds=120, alarms_per_command=1):
    """Send a backlog that takes about `seconds` to drain.  Alarms and commands
    are sent meanwhile.  With one alarm per command, they use up to a tenth of
    the link."""
    rate = link.shape.up_kbit * 125
    count = max(2, int(seconds * rate / (size + 350)))
    # Cap the count to keep the run short. A mosquitto bridge drains slowly,
    # because it has only 20 messages in flight.
    count = min(count, 2500)
    limit_s = 300 + 2 * count * (size + 350) / rate
    gap_s = max(7, 10000 / rate) / alarms_per_command
    begin = now()
    bulk = {f"b{i}": begin for i in range(count)}
    alarms, commands = {}, {}
    device.start()
    device.put([payload(name, size) for name in bulk])
    if not wait_for(lambda: " as gw-7 " in server.log.read_text(), 300):
        return {"count": count, "delivered": 0}
    connected, billed = now(), link.billed()
    while (
        not wait_for(
            lambda: all(name in server.arrivals for name in bulk), gap_s
        )
        and now() < connected + limit_s
    ):
        name = str(len(alarms))
        alarms["a" + name] = now()
        device.put([payload("a" + name, 65)], priority=1)
        if len(alarms) > len(commands) * alarms_per_command:
            commands["c" + name] = now()
            server.command("c" + name)
    times, billed = delays(server, bulk), link.billed() - billed
    meanwhile = len(delays(server, commands))
    wait_for(lambda: all(name in server.arrivals for name in alarms), 60)
    return {
        "count": count,
        "delivered": len(times),
        "dead": device.dead(),
        "repeats": sum(len(server.arrivals.get(n, [0])) - 1 for n in bulk),
        "connect_s": round(connected - begin, 1),
        "goodput": round(
            len(times) * size / (max(times, default=0) + begin - connected)
        ),
        "cost": round(billed / max(1, len(times)) / size, 2),
        "alarm_s": median(delays(server, alarms)),
        "alarm_p95_s": percentile_95(delays(server, alarms)),
        "commands": len(commands),
        "answered": meanwhile,
        "reply_s": median(delays(server, commands)),
    }


def windows(
    link,
    server,
    device,
    outage="route",
    count=4,
    up_s=20,
    down_s=160,
    first_s=600,
    size=0,
):
    """Alternates long outages with short windows of radio coverage, and counts
    the windows that the device manages to use.

    An alarm is put during each outage.  The next window counts as used if that
    alarm arrives in it.

    If `outage` is "route", the device loses its route during an outage.
    Otherwise the link silently drops all packets.  If `size` is not 0, one
    bulk message of that size is put during the first outage.
    """

    def cover(is_up):
        link.is_silent = not is_up
        if outage == "route":
            (link.attach if is_up else link.detach)()

    start_online(link, server, device)
    waits = []
    for i in range(count):
        cover(False)
        if size and i == 0:
            device.put([payload("large", size)])
        down = (down_s if i else first_s) * link.random.uniform(0.9, 1.1)
        # Put the alarm in the outage's first minute, as on a device that
        # raises an alarm every minute.
        before = link.random.uniform(0, min(down, 60))
        time.sleep(before)
        device.put([payload(f"a{i}", 65)], priority=1)
        time.sleep(down - before)
        begin = now()
        cover(True)
        time.sleep(up_s)
        waits += delays(server, {f"a{i}": begin})
    if size:
        wait_for(lambda: "large" in server.arrivals, 400)
    return {
        "windows": count,
        "used": len(waits),
        "wait_s": median(waits),
        "dead": device.dead(),
        "large": "large" in server.arrivals,
    }


def bill(link, server, device, every_s=60, minutes=60, speed=1):
    """Measures the data use in MB, scaled up to 30 days.  The device sends a
    65-byte reading every `every_s` seconds, or none if `every_s` is 0.  The
    link loses no packets and is never cut.

    At the end, the server sends a command, to check that the NAT has kept the
    connection open.
    """
    link.shape = link.shape._replace(loss=0)
    link.nat_s /= speed
    start_online(link, server, device)
    # The relay may open a second connection, for commands, after a random
    # delay.  Wait, so that its handshake is not measured.
    time.sleep(35)
    begin, billed, readings = now(), link.billed(), {}
    for i in range(minutes * 60 // every_s if every_s else 0):
        time.sleep(max(0, begin + i * every_s / speed - now()))
        readings[f"r{i:04}"] = now()
        device.put(
            [
                f'{{"n":"r{i:04}","celsius":{random.uniform(10, 30):.2f},'
                f'"volts":{random.uniform(220, 240):.2f},'
                f'"watt_hours":{random.randrange(10**7, 10**8)}}}'
            ]
        )
    time.sleep(begin + minutes * 60 / speed + 2 - now())
    billed = link.billed() - billed
    wait_for(lambda: all(n in server.arrivals for n in readings), 900 / speed)
    times = delays(server, readings)
    server.command("c")
    return {
        "mb": round(billed * 30 * 24 * 60 / minutes / 1e6, 2),
        "count": len(readings),
        "delivered": len(times),
        "late_s": round(max(times, default=0) * speed),
        "answered": wait_for(lambda: "c" in server.arrivals, 10),
    }


def reconnect(link, server, device):
    """Measure the bytes of the first connect, and of a reconnect from a new
    address."""
    link.shape = link.shape._replace(loss=0)
    start_online(link, server, device)
    first = link.billed()
    device.put([payload("b", 65)], priority=1)
    settle(link, 3 + 2 * link.shape.rtt_s)
    alarm = link.billed() - first
    link.detach()
    link.attach()
    begin = now()
    device.put([payload("a", 65)], priority=1)
    wait_for(lambda: "a" in server.arrivals, 200)
    settle(link, 5 + 2 * link.shape.rtt_s)
    return {
        "first": first - alarm,
        "again": link.billed() - first - 2 * alarm,
        "alarm_s": median(delays(server, {"a": begin})),
    }

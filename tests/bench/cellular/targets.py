# SPDX-License-Identifier: MIT
"""Defines the standard cases of the cellular benchmark and the targets that
they must meet.  Also draws the chart of the results."""
import statistics

from emulator import PROFILES

SIZES = (200, 2000, 16000, 60000)
# Targets for monthly data use.  Each has a configuration, the seconds between
# readings, and the factor by which Postbag should use less data than a
# mosquitto bridge.
BILLS = (("cellular", 60, 3), ("production", 0, 1))
# Links for a drain of three minutes with frequent alarms.  Each has a profile,
# the size of a bulk message, and the broker's Receive Maximum.  A Receive
# Maximum also limits the bulk in flight, so it can hide too high a limit.
LONG_DRAINS = {
    "10 kB/s, 1 % loss": ("80/80/0.1/0.01/128000", 2000, 0),
    "the same, Receive Maximum 20": ("80/80/0.1/0.01/128000", 2000, 20),
    "10 kB/s, 1 % loss, 0.6 s": ("80/80/0.6/0.01/128000", 2000, 0),
    "10 kB/s, no loss": ("80/80/0.1/0/128000", 2000, 0),
    "10 kB/s, shaper": ("80/80/0.1/0/128000/1600", 2000, 0),
    "2 kB/s, shaper": ("16/16/0.1/0/128000/1600", 200, 0),
}
ROW = 22  # the height of a row in the chart, in pixels


def drain(who, profile, size):
    seconds = {"broadband": 40, "edge": 400}.get(profile, 180)
    return f"drain,{who},{profile},size={size},seconds={seconds}"


def long_drains(name, old=0):
    profile, size, receive_max = LONG_DRAINS[name]
    return [
        f"drain,default,{profile},size={size},seconds=180,seed={seed},"
        f"alarms_per_command=3,receive_max={receive_max},old={old}"
        for seed in range(1, 6)
    ]


def long_cases(has_old):
    """Yields the long drains, each followed by that of the old command."""
    for name in LONG_DRAINS:
        for case, old in zip(long_drains(name), long_drains(name, 1)):
            yield from (case, old) if has_old else (case,)


def long_figures(results, name, old=0):
    """Each figure is the median of the link's runs."""
    return {
        key: statistics.median(
            results[case][key] for case in long_drains(name, old)
        )
        for key in ("alarm_s", "alarm_p95_s", "goodput")
    }


def long_report(results, has_old):
    """Yields a line for each link of the long drains, and for each target that
    they miss beside release 0.9.1."""
    for name, (profile, _, receive_max) in LONG_DRAINS.items():
        new = long_figures(results, name)
        yield f"{name}: {new}"
        if not has_old:
            continue
        old = long_figures(results, name, 1)
        yield f"{name}, old command: {old}"
        targets = [(f"{name}: goodput", 0.95 * old["goodput"], new["goodput"])]
        if "/0.01/" in profile and not receive_max:
            targets.append(
                (f"{name}: p95", new["alarm_p95_s"], 0.6 * old["alarm_p95_s"])
            )
        yield from misses(targets)


def windows(who, outage):
    return [f"windows,{who},lte-m,outage={outage},seed={n}" for n in range(12)]


def bill(who, every_s):
    return f"bill,{who},lte-m,every_s={every_s},speed=3"


def remote_bill(who, every_s=60):
    return f"{bill(who, every_s)},remote=1"


def reconnect(who):
    return f"reconnect,{who},lte-m"


def cases():
    """Yields the standard cases, the longest first."""
    for who in ("bridge", "default", "production", "cellular"):
        yield from (bill(who, 0), bill(who, 60))
    for who in ("production", "cellular"):
        yield from (remote_bill(who, 0), remote_bill(who))
    for interval in ("10m", "30m"):
        yield f"{remote_bill('production')},receipt_s={interval}"
    for who, outage in (("default", "route"), ("cellular", "silent")):
        yield from windows(who, outage) + windows("bridge", outage)
    for profile in reversed(PROFILES):
        for who in ("default", "bridge"):
            yield from (drain(who, profile, size) for size in SIZES)
    yield from map(reconnect, ("bridge", "default", "cellular"))


def used_percent(results, who, outage):
    runs = [results[case] for case in windows(who, outage)]
    return round(
        100 * sum(r["used"] for r in runs) / sum(r["windows"] for r in runs), 1
    )


def bounds(results):
    """Yields (name, a, b) for each target.  The target is met if a <= b."""
    for profile in PROFILES:
        for size in SIZES:
            case = drain("default", profile, size)
            r = results[case]
            if not r["delivered"]:
                continue
            yield f"{case}: commands answered", 1, r["answered"]
            if size >= 16000:
                yield f"{case}: cost", r["cost"], 1.5
            if profile == "gprs" and size <= 2000:
                yield f"{case}: alarm", r["alarm_s"], 3
    yield "windows, route", 95, used_percent(results, "default", "route")
    yield (
        "windows, silent",
        used_percent(results, "bridge", "silent"),
        used_percent(results, "cellular", "silent"),
    )
    for who, every_s, share in BILLS:
        r, bridge = (results[bill(one, every_s)] for one in (who, "bridge"))
        yield f"{who}: MB", r["mb"], bridge["mb"] / share
        yield f"{who}: delay", r["late_s"], 900
        yield f"{who}: command", 1, r["answered"]
    yield (
        "reconnect",
        results[reconnect("default")]["again"],
        results[reconnect("bridge")]["again"],
    )


def misses(targets):
    return [
        f"MISSED {what}: {low:g} > {high:g}"
        for what, low, high in targets
        if low > high
    ]


def losses(results):
    """A line for each case in which Postbag has not delivered everything."""
    checked = [drain("default", p, size) for p in PROFILES for size in SIZES]
    checked += [bill(who, every_s) for who, every_s, _ in BILLS]
    checked += long_cases(has_old=False)
    lines = []
    for case in filter(results.__contains__, checked):
        r = results[case]
        missing, dead = r["count"] - r["delivered"], r.get("dead", 0)
        if missing or dead:
            lines.append(f"LOST {case}: {missing} missing, {dead} dead")
    return lines


def panels(results):
    pair = ("default", "bridge")
    yield "MB a month, for a reading each minute", {
        "metered": results[remote_bill("cellular")]["mb"],
        "remote": results[remote_bill("production")]["mb"],
        "bridge": results[bill("bridge", 60)]["mb"],
    }
    yield "kB for a reconnect", {
        who: results[reconnect(who)]["again"] / 1000
        for who in ("cellular", *pair)
    }
    yield "Seconds for an alarm behind a backlog, on GPRS", {
        who: results[drain(who, "gprs", 2000)]["alarm_s"] for who in pair
    }
    yield "% of 20 s coverage windows missed", {
        who: 100 - used_percent(results, who, "route") for who in pair
    }


def chart(results):
    """Returns the chart as SVG text."""
    names = {
        "bridge": "mosquitto bridge",
        "default": "Postbag's defaults",
        "metered": "--remote --metered",
        "remote": "--remote",
    }
    parts = []
    for n, (title, bars) in enumerate(panels(results)):
        x, y = 16 + n % 2 * 370, 26 + n // 2 * 5 * ROW
        parts.append(
            f'<text x="{x}" y="{y}" font-weight="bold">{title}</text>'
        )
        for who, value in bars.items():
            y += ROW
            width = 1 + round(170 * value / (max(bars.values()) or 1))
            colour = "#9aa4af" if who == "bridge" else "#0969da"
            name = names.get(who, f"{who}.ini")
            parts.append(
                f'<text x="{x}" y="{y}">{name}</text>'
                f'<rect x="{x + 120}" y="{y - 12}" width="{width}" '
                f'height="15" fill="{colour}"/>'
                f'<text x="{x + 126 + width}" y="{y}">{value:.1f}</text>'
            )
    return "\n".join(
        [
            "<!-- SPDX-License-Identifier: MIT -->",
            '<svg xmlns="http://www.w3.org/2000/svg" width="750" height="200" '
            'font-family="sans-serif" font-size="12" fill="#1f2328">',
            '<rect width="750" height="200" fill="#fff"/>',
            *parts,
            "</svg>\n",
        ]
    )

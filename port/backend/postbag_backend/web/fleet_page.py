# SPDX-License-Identifier: MIT
"""The first page: totals, the gateways with the worst first, and workers."""
from ..db.database import Database
from ..push import state
from ..report import plural, span
from ..store.overview import Record
from . import frame, gateway_list, search_page
from .layout import badge, error_text, foreign, name, section, titled
from .markup import Html, join, number, prose, relative_time, shell, tag, url
from .queries import ROWS
from .server import Query, Response

ALL = "gateways"
# For each total: its label, its colour unless it is 0, and the list's title.
TILES = {
    ALL: ("Gateways", "", "Gateways"),
    "critical": ("Critical", "critical", "Critical gateways"),
    "warning": ("Warning", "warning", "Gateways with a warning"),
    "losing": ("Losing messages", "warning",
               "Gateways with lost, dead or refused messages"),
    "away": ("Away", "warning", "Gateways that are away"),
    "unheard": ("Not known", "warning",
                "Gateways that may have failed unnoticed"),
    "backlog": ("Reported backlog", "",
                "Gateways whose last report has a backlog"),
    "waiting_commands": ("Commands waiting", "",
                         "Gateways with waiting commands"),
    "dead_letters": ("Dead letters", "warning",
                     "Gateways with dead letters on the server"),
    "settings_differ": ("Settings differ", "warning",
                        "Gateways whose settings differ"),
    "certificates_expiring": ("Certificates expiring", "warning",
                              "Gateways whose certificate expires")}
HIDDEN_IF_ZERO = ("losing", "unheard", "settings_differ",
                  "certificates_expiring")
WORKERS = ("Host", "State:state", "Consumer", "Version", "Started",
           "Heartbeat", "Reason:wide")
PUSH = ("Host", "State:state", "Waiting", "Oldest", "Heartbeat", "Reason:wide")
FIRST_STEPS = (
    "postbag setup mqtts://BROKER --name gw1 --config gateway.ini"
    " --db gateway.db", "postbag relay --config gateway.ini")


def render(db: Database, query: Query) -> Response:
    """The page for the query's `show`, `q` and `page`."""
    show, page = query.get("show", ALL), gateway_list.page_number(query)
    if show not in TILES:
        raise frame.BadAddress("There is no such list of gateways.")
    if query.get("q", "").strip():
        return search_page.render(db, query, show)
    now = frame.read(db)
    totals, found = gateway_list.read(db, page, show, now, totals=TILES)
    return frame.document(
        now, "Fleet", tag("h1", "Fleet"),
        join(_tiles(totals, show, now), _unheard(totals["unheard"])
             if show == "away" else None, gateway_list.render(
                 TILES[show][2], found, page, now, show=show))
        if totals[ALL] else _first_steps(),
        _back_end(db, now) if (show, page) == (ALL, 1) else None,
        reloads=page == 1, shows_remedies=True)


def _unheard(count: int) -> Html | None:
    return tag("p", tag("a", plural(count, "more gateway"),
                        href=url("", show="unheard")),
               " may have failed unnoticed.",
               class_="card warning lead") if count else None


def _first_steps() -> Html:
    return titled("No gateway has sent anything yet", None, tag(
        "div", tag("p", "To connect the first, run these commands on it. Put"
                   " in the address of this server's broker."),
        *(tag("pre", shell(command)) for command in FIRST_STEPS),
        tag("p", prose(
            "The first tests the connection and writes the configuration. For"
            " a broker without TLS, write `mqtt://`. `postbag setup --help`"
            " has the flags for a certificate or a password. The second starts"
            " the relay, and the gateway then appears here.")), class_="card"))


def _back_end(db: Database, now: frame.Situation) -> Html:
    push = state.read(db)
    return join(
        section("Workers", None, WORKERS,
                [_worker(each, now.now_ms) for each in now.workers[:ROWS]],
                "No worker has registered."), push and _push(push, now.now_ms))


def _push(row: Record, now_ms: int) -> Html:
    host, health, *_, heartbeat, reason = _worker(row, now_ms)
    return section("Push", None, PUSH, [(
        host, health, number(row["waiting"]),
        span(row["oldest_age_s"]) if row["waiting"] else None, heartbeat,
        reason)], "")


def _worker(row: Record, now_ms: int) -> tuple[object, ...]:
    return (name(row["host"] or "none"),
            badge(row["state"],
                  "ok" if row["state"] == "running" else "critical"),
            foreign(row["consumer"]), foreign(row["version"]),
            relative_time(row["started_ms"], now_ms),
            relative_time(row["heartbeat_ms"], now_ms),
            row["reason"] and error_text(row["reason"]))


def _tiles(totals: dict[str, int], show: str, now: frame.Situation) -> Html:
    """While no worker listens, any number of gateways may be away."""
    return tag("nav", *(
        tag("a", tag("b", "?" if key == "away" and not now.is_listening
                     else number(totals[key])), tag("span", label),
            href=url("", show=key != ALL and key), title=title,
            class_=f"tile {tone}" if totals[key] else "tile",
            aria_current="page" if key == show else None)
        for key, (label, tone, title) in TILES.items()
        if totals[key] or key not in HIDDEN_IF_ZERO),
        class_="tiles", aria_label="Totals")

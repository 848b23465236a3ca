# SPDX-License-Identifier: MIT
"""Decides what a PUBLISH contains, following docs/wire-format.md."""
from dataclasses import replace
from typing import Any

from ..model import (NO_MEMORY, UNREADABLE, Arrival, Health, Message, Publish,
                     note_time_quality)
from . import (batches, bundles, control, limits, remote, sequence,
               settings_document, structured)
from .topics import Topics

EVENT_TYPE = "application/cloudevents+json"


def decode(topics: Topics, publish: Publish) -> list[Arrival]:
    """Never fails: bad input yields an arrival with an error."""
    gateway, subtopic = topics.split(publish.topic)
    whole = Message(gateway, publish.topic, publish.properties,
                    publish.payload)
    try:
        if not gateway:
            raise ValueError("the topic names no gateway")
        if UNREADABLE in publish.properties:
            raise ValueError(publish.properties[UNREADABLE])
        if bundles.is_bundle(subtopic, publish):
            return _unbundle(topics, publish, whole)
        arrivals = _unpack(whole, subtopic == topics.health)
    except ValueError as error:
        arrivals = [_malformed(whole, error)]
    except MemoryError:
        arrivals = [Arrival(whole, error=NO_MEMORY, malformed=True)]
    if subtopic.startswith((topics.commands, remote.SUBTOPIC)):
        # The subscription also returns the commands to the gateways.
        arrivals = [arrival for arrival in arrivals
                    if "sequence" in arrival.message.attributes]
    for arrival in arrivals:
        note_time_quality(arrival.message)
        arrival.place = sequence.place(arrival.message)
        _mark(arrival, topics, subtopic, publish)
    return arrivals


def decode_again(topics: Topics, message: Message) -> list[Arrival]:
    """Decodes the message of a malformed arrival."""
    attributes = message.attributes
    if (attributes.get("datacontenttype") == EVENT_TYPE
            and UNREADABLE not in attributes):
        attributes = {"datacontenttype": EVENT_TYPE}
    return decode(topics, Publish(message.topic, message.payload, attributes,
                                  retained=True))


def answer(publish: Publish) -> dict[str, Any]:
    """The members of an answer that was just published, or none."""
    if publish.retained or not publish.topic.endswith("/answer"):
        return {}
    given = control.members(publish.payload)
    return given if {"nonce", "have"} <= given.keys() else {}


def is_answer_by(worker: str, publish: Publish) -> bool:
    """Recognises a worker's own answer without the cost of parsing it."""
    return (not publish.properties and publish.topic.endswith("/answer")
            and publish.payload.endswith(f',"by":"{worker}"}}'.encode()))


def _unbundle(topics: Topics, publish: Publish,
              whole: Message) -> list[Arrival]:
    """Each message has an id, so none is a question, a report or a batch."""
    arrivals = bundles.arrivals(topics, whole)
    start = len(topics.join(whole.gateway, ""))
    for arrival in arrivals:
        _mark(arrival, topics, arrival.message.topic[start:], publish)
    return arrivals


def _mark(arrival: Arrival, topics: Topics, subtopic: str,
          publish: Publish) -> None:
    """Adds what follows from the message's subtopic and from its PUBLISH."""
    if subtopic == topics.replies and remote.is_reply(arrival.message):
        arrival.answers_request = True
    elif subtopic in (settings_document.REPORT_SUBTOPIC, topics.replies):
        _mark_settings(arrival, subtopic == settings_document.REPORT_SUBTOPIC)
    if arrival.control is None:
        arrival.live = not publish.retained
    elif publish.retained and isinstance(arrival.control, Health):
        arrival.live, arrival.control.is_retained = False, True
    if arrival.live and "sequence" in arrival.message.attributes:
        arrival.mqtt5 = bool(publish.properties)


def _mark_settings(arrival: Arrival, is_report: bool) -> None:
    message = arrival.message
    if not is_report:
        arrival.is_settings = settings_document.is_reply(message)
    elif arrival.needs_handler:
        try:
            settings_document.parse_report(message.payload)
            arrival.is_settings = True
        except ValueError as error:
            arrival.error, arrival.malformed = f"malformed: {error}", True


def _unpack(whole: Message, on_health_topic: bool) -> list[Arrival]:
    attributes, payload = whole.attributes, whole.payload
    if "id" in attributes or "specversion" in attributes:
        limits.check_payload(len(payload))
        return [Arrival(whole)]
    content_type = attributes.get("datacontenttype")
    if content_type == EVENT_TYPE:
        return _event(whole, payload)
    if payload.startswith(batches.RAW_MAGIC):
        shared = {name: value for name, value in attributes.items()
                  if value != "application/vnd.postbag.batch"}
        limits.check(sum(map(len, (*shared, *shared.values()))),
                     limits.MAX_BATCH_PROPERTIES,
                     "the properties of a raw batch have", "characters")
        return [Arrival(replace(whole, attributes=shared, payload=part))
                for part in batches.raw_payloads(payload)]
    if batches.has_events(content_type, payload):
        return [arrival for part in batches.events(payload)
                for arrival in _event(whole, part)]
    if b'"specversion"' in payload:
        if event := _event(whole, payload, may_be_raw=True):
            return event
    limits.check_payload(len(payload))
    return _bare(whole, on_health_topic)


def _bare(whole: Message, on_health_topic: bool) -> list[Arrival]:
    level = whole.topic.rpartition("/")[2]
    if on_health_topic or level in ("ask", "answer"):
        given = control.members(whole.payload)
        if level == "answer" and {"nonce", "have"} <= given.keys():
            return []
        if level == "ask" and {"nonce", "ask"} <= given.keys():
            return [Arrival(whole, control.question(given))]
        if on_health_topic and given.get("state") in ("online", "offline"):
            health = control.health(given)
            return [Arrival(whole, health, live=health.online)]
    return [Arrival(whole)]


def _event(whole: Message, event: bytes,
           may_be_raw: bool = False) -> list[Arrival]:
    """The event's arrival, or none if it may be raw and is not an event."""
    message = Message(whole.gateway, whole.topic, {}, event)
    try:
        data = structured.decode(event, message.attributes)
        limits.check_payload(len(data))
    except ValueError as error:
        # A limit may have ended the decoding before `specversion`.
        if may_be_raw and not ("specversion" in message.attributes
                               or isinstance(error, limits.TooLarge)):
            return []
        message.attributes["datacontenttype"] = EVENT_TYPE
        return [_malformed(message, error)]
    message.payload = data
    return [Arrival(message)]


def _malformed(message: Message, error: ValueError) -> Arrival:
    return Arrival(message, error=f"malformed: {error}", malformed=True)

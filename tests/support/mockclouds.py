# SPDX-License-Identifier: MIT
"""Mocks of Azure IoT Hub, ThingsBoard and AWS IoT Core for the device gw1,
written from their published behaviour.  They speak MQTT over TLS on loopback,
with the files of certificates.sh.

If the device breaks a service's rule, the mock closes the connection and
records that in `violations`.  Tests call the methods marked @api, from any
thread, to play the part of the back end.
"""
import asyncio
import base64
import functools
import hmac
import itertools
import json
import re
import ssl
import struct
import threading
import urllib.parse

from mqttwire import (
    CONNACK, CONNECT, DISCONNECT, PINGREQ, PINGRESP, PUBACK, PUBLISH, SUBACK,
    SUBSCRIBE, Reader, packet, packets, text, varint)

DEVICE = "gw1"
TAKEN_OVER = 0x8e


class Violation(Exception):
    pass


def require(condition, what):
    if not condition:
        raise Violation(what)


def parse(payload):
    try:
        return json.loads(payload)
    except ValueError:
        raise Violation(f"not JSON: {payload!r}") from None


def api(method):
    @functools.wraps(method)
    def call(self, *args, **more):
        async def run():
            return method(self, *args, **more)
        if threading.current_thread() is self.thread:
            return method(self, *args, **more)
        return asyncio.run_coroutine_threadsafe(run(), self.loop).result(20)
    return call


class Connection(asyncio.Protocol):
    def __init__(self, cloud):
        self.cloud, self.data = cloud, bytearray()
        self.filters, self.unacked = set(), {}
        self.packet_ids = itertools.count(1)

    def connection_made(self, transport):
        self.transport = transport

    def connection_lost(self, _):
        if self.cloud.device is self:
            self.cloud.device = None

    def data_received(self, data):
        handlers = {
            CONNECT: self.on_connect, PUBLISH: self.on_publish,
            PUBACK: self.on_puback, SUBSCRIBE: self.on_subscribe,
            PINGREQ: lambda *_: self.send(PINGRESP, b""),
            DISCONNECT: lambda *_: self.close()}
        self.data += data
        try:
            for first, body, _ in list(packets(self.data)):
                require(first >> 4 in handlers, f"packet {first >> 4}")
                if not self.transport.is_closing():
                    handlers[first >> 4](first & 15, Reader(body))
        except Violation as violation:
            self.cloud.violations.append(str(violation))
            self.close()

    def send(self, kind, body, flags=0):
        self.transport.write(packet(kind, flags, body))

    def properties(self, encoded=b""):
        return varint(len(encoded)) + encoded if self.version == 5 else b""

    def close(self, reason=None):
        if reason and self.version == 5:
            self.send(DISCONNECT, bytes([reason, 0]))
        self.transport.close()
        self.connection_lost(None)

    def on_connect(self, _, r):
        cloud = self.cloud
        r.text()
        self.version, flags = r.number(1), r.number(1)
        self.is_clean, self.keepalive = bool(flags & 2), r.number(2)
        if self.version == 5:
            r.properties()
        self.client = r.text()
        require(not flags & 4, "the mock takes no will")
        self.user = r.text() if flags & 0x80 else ""
        self.password = r.text() if flags & 0x40 else ""
        if not cloud.admits(self):
            cloud.refusals += 1
            self.send(CONNACK, bytes([0, 0x87 if self.version == 5 else 5])
                      + self.properties())
            self.close()
            return
        if cloud.device:
            cloud.violations.append("a second connection")
            cloud.device.close(TAKEN_OVER)
        self.send(CONNACK, bytes([cloud.resumes(self), 0])
                  + self.properties(cloud.CONNACK))
        cloud.device = self
        cloud.connections.append(self)
        cloud.flush()

    def on_subscribe(self, _, r):
        mid, granted = r.take(2), []
        if self.version == 5:
            r.properties()
        while r.at < len(r.body):
            wanted, qos = r.text(), r.number(1) & 3
            granted.append(min(qos, self.cloud.grant(wanted)))
            self.filters.add(wanted)
        self.send(SUBACK, mid + self.properties() + bytes(granted))
        self.cloud.flush()

    def on_publish(self, flags, r):
        topic, mid, properties, payload = r.publish(flags, self.version)
        require(len(r.body) <= self.cloud.MAX_PACKET, "packet too large")
        require(not flags & 1, f"RETAIN on {topic}")
        self.cloud.take(
            topic, payload, dict(v for code, v in properties if code == 0x26))
        self.send(PUBACK, struct.pack(">H", mid))

    def on_puback(self, _, r):
        message = self.unacked.pop(r.number(2))
        self.cloud.pubacks += 1
        if self.cloud.loses_pubacks:
            return
        if message in self.cloud.queue:
            self.cloud.queue.remove(message)

    def publish(self, topic, body, message=None):
        """Publishes to the device.  If `message` (a Queued object) is given,
        uses QoS 1 and remembers the message until its PUBACK."""
        mid = b""
        if message:
            number = next(self.packet_ids)
            self.unacked[number] = message
            mid = struct.pack(">H", number)
        self.send(PUBLISH, text(topic) + mid + self.properties()
                  + json.dumps(body).encode(), 2 if message else 0)


class Queued:
    """A message for the device. It is sent again on each new connection that
    subscribes to its filter, until the device acknowledges it."""

    def __init__(self, wanted, topic, body):
        self.filter, self.topic, self.body = wanted, topic, body
        self.sent_on = None


class Cloud:
    CONNACK = b""  # the properties of the CONNACK
    NEEDS_CERTIFICATE = False

    def __init__(self, folder):
        self.device, self.connections, self.refusals = None, [], 0
        self.queue, self.pubacks, self.loses_pubacks = [], 0, False
        self.telemetry, self.replies, self.violations = [], [], []
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(f"{folder}/server-address.pem",
                            f"{folder}/server.key")
        if self.NEEDS_CERTIFICATE:
            tls.load_verify_locations(f"{folder}/ca.pem")
            tls.verify_mode = ssl.CERT_REQUIRED
        self.loop = asyncio.new_event_loop()
        self.server = self.loop.run_until_complete(self.loop.create_server(
            lambda: Connection(self), "127.0.0.1", 0, ssl=tls))
        self.port = self.server.sockets[0].getsockname()[1]
        self.thread = threading.Thread(target=self.loop.run_forever)
        self.thread.start()

    def close(self):
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join()
        self.server.close()
        for connection in self.connections:
            connection.transport.abort()
        self.loop.run_until_complete(asyncio.sleep(0))
        self.loop.close()

    def resumes(self, connection):
        """Returns whether the connection resumes a persistent session.  If so,
        it inherits the previous connection's subscriptions."""
        if connection.is_clean or not self.connections:
            return False
        connection.filters = set(self.connections[-1].filters)
        return True

    @api
    def has(self, wanted):
        return self.device is not None and wanted in self.device.filters

    def enqueue(self, *message):
        self.queue.append(Queued(*message))
        self.flush()

    def flush(self):
        for m in self.queue:
            if self.has(m.filter) and m.sent_on is not self.device:
                m.sent_on = self.device
                self.device.publish(m.topic, m.body, m)

    @api
    def hang_up(self):
        self.loses_pubacks = False
        self.device.close()


class IotHub(Cloud):
    MAX_PACKET = 256 * 1024
    HOST, KEY = "hub.invalid", b"the device's key"
    MESSAGES = f"devices/{DEVICE}/messages/devicebound/#"
    METHODS = "$iothub/methods/POST/#"
    now = 1000  # the simulated time for the expiry of tokens, in seconds

    @classmethod
    def token(cls, expiry):
        resource = urllib.parse.quote(f"{cls.HOST}/devices/{DEVICE}", safe="")
        mac = hmac.digest(cls.KEY, f"{resource}\n{expiry}".encode(), "sha256")
        signature = urllib.parse.quote(base64.b64encode(mac), safe="")
        return (f"SharedAccessSignature sr={resource}&sig={signature}"
                f"&se={expiry}")

    def admits(self, c):
        require(c.version == 4, "MQTT 5")
        require(c.keepalive <= 1177, "keep alive")
        c.expiry = int(c.password.rpartition("&se=")[2] or 0)
        c.rids = itertools.count(1)
        return (c.client == DEVICE and c.password == self.token(c.expiry)
                and c.user.startswith(f"{self.HOST}/{DEVICE}/?api-version=")
                and c.expiry > self.now)

    def grant(self, wanted):
        require(wanted in (self.MESSAGES, self.METHODS), f"filter {wanted}")
        return 1 if wanted == self.MESSAGES else 0

    def take(self, topic, payload, _):
        event = re.fullmatch(f"devices/{DEVICE}/messages/events/(.*)", topic)
        reply = re.fullmatch(r"\$iothub/methods/res/(\d+)/\?\$rid=(\w+)",
                             topic)
        require(event or reply, f"topic {topic}")
        if event:
            self.telemetry.append(
                (dict(urllib.parse.parse_qsl(event[1])), payload))
        else:
            self.replies.append(
                (reply[2], int(reply[1]), parse(payload or "null")))

    @api
    def set_clock(self, now):
        self.now = now
        if self.device and self.device.expiry <= now:
            self.device.close()

    @api
    def send_message(self, message_id, body, **properties):
        query = urllib.parse.urlencode({
            **properties, "$.mid": message_id,
            "$.to": f"/devices/{DEVICE}/messages/deviceBound"},
            quote_via=urllib.parse.quote)
        self.enqueue(self.MESSAGES, self.MESSAGES[:-1] + query, body)

    @api
    def invoke(self, name, body, rid=None):
        """Calls a direct method on the device, which must be online.  Returns
        the request id."""
        assert self.has(self.METHODS)
        rid = rid or f"{next(self.device.rids):x}"
        self.device.publish(f"{self.METHODS[:-1]}{name}/?$rid={rid}", body)
        return rid


class ThingsBoard(Cloud):
    MAX_PACKET = 64 * 1024
    TOKEN = "A1B2C3"
    RPC = "v1/devices/me/rpc/request/+"

    def __init__(self, folder):
        self.numbers = itertools.count()
        super().__init__(folder)

    def admits(self, c):
        return c.user == self.TOKEN

    def resumes(self, connection):
        # ThingsBoard reports a resumed session, but forgets its subscriptions.
        return not connection.is_clean

    def grant(self, wanted):
        require(wanted == self.RPC, f"filter {wanted}")
        return 1

    def take(self, topic, payload, _):
        reply = re.fullmatch(r"v1/devices/me/rpc/response/(\d+)", topic)
        body = parse(payload)
        if reply:
            self.replies.append((int(reply[1]), body))
            return
        require(topic == "v1/devices/me/telemetry", f"topic {topic}")
        require(set(body) == {"ts", "values"}, f"telemetry {body}")
        self.telemetry.append(body)

    @api
    def call(self, method, params):
        """Queues a persistent RPC for the device.  Returns its request
        number."""
        number = next(self.numbers)
        self.enqueue(self.RPC, f"{self.RPC[:-1]}{number}",
                     {"method": method, "params": params})
        return number

    @api
    def restart(self):
        """Simulates a server restart.  Request numbers start again from 0, and
        the queued RPCs are renumbered."""
        self.hang_up()
        self.numbers = itertools.count()
        for m in self.queue:
            m.topic = f"{self.RPC[:-1]}{next(self.numbers)}"


class Aws(Cloud):
    MAX_PACKET = 128 * 1024
    CONNACK = struct.pack(">BIBH", 0x11, 3600, 0x21, 100)
    NEEDS_CERTIFICATE = True
    EXECUTIONS = f"$aws/commands/things/{DEVICE}/executions/"
    COMMANDS = EXECUTIONS + "+/request/json"
    JOBS = f"$aws/things/{DEVICE}/jobs/"
    NEXT = JOBS + "notify-next"
    FINAL = ("SUCCEEDED", "FAILED", "REJECTED")

    def __init__(self, folder):
        self.jobs, self.clock = [], itertools.count(1796083200)
        self.executions, self.polls = set(), 0
        self.updates = []  # the payloads of the device's job updates
        super().__init__(folder)

    def admits(self, c):
        """Accepts a connection only if its client id is the device's name, as
        an AWS IoT policy would."""
        require(30 <= c.keepalive <= 1200, "keep alive")
        return c.client == DEVICE

    def grant(self, wanted):
        require(wanted in (self.COMMANDS, self.NEXT), f"filter {wanted}")
        return 1

    def take(self, topic, payload, properties):
        command = re.fullmatch(
            re.escape(self.EXECUTIONS) + "([^/]+)/response/json", topic)
        job = re.fullmatch(re.escape(self.JOBS) + "([^/]+)/update", topic)
        if command:
            self.end_command(command[1], parse(payload))
        elif job:
            self.end_job(job[1], parse(payload))
        elif topic == self.JOBS + "start-next":
            parse(payload)
            self.polls += 1
            if self.jobs:
                self.jobs[0]["status"] = "IN_PROGRESS"
                self.jobs[0]["versionNumber"] += 1
            self.device.publish(topic + "/accepted", self.next_job())
        else:
            require(topic.startswith("$aws/rules/") or topic[0] != "$",
                    f"topic {topic}")
            self.telemetry.append((topic, properties, payload))

    def judge(self, name, body, is_open):
        """Returns AWS's response when the device reports the final status of a
        command or job. The response is "accepted" if the command or job is
        still open, and otherwise "rejected". The device gets the response even
        without a subscription."""
        require(body.get("status") in self.FINAL, f"status in {body}")
        self.replies.append((name, body["status"]))
        if is_open:
            return "accepted", {"timestamp": next(self.clock)}
        return "rejected", {"code": "TerminalStateReached"}

    def end_command(self, name, body):
        verdict, answer = self.judge(name, body, name in self.executions)
        self.executions.discard(name)
        self.device.publish(
            f"{self.EXECUTIONS}{name}/response/{verdict}/json", answer)

    def end_job(self, name, body):
        """Handles the device's final update of a job.  An update without an
        executionNumber refers to the job's latest execution."""
        self.updates.append(body)
        job = self.jobs[0] if self.jobs else {}
        is_next = job.get("jobId") == name and body.get(
            "executionNumber") in (None, job["executionNumber"])
        verdict, answer = self.judge(name, body, is_next)
        self.device.publish(f"{self.JOBS}{name}/update/{verdict}", answer)
        if is_next:
            self.jobs.pop(0)
            self.notify()

    def next_job(self):
        """Describes the next job.  Its times and presigned URL differ on each
        call."""
        now = next(self.clock)
        if not self.jobs:
            return {"timestamp": now}
        job = self.jobs[0]
        return {"timestamp": now, "execution": {
            **job, "lastUpdatedAt": now, "jobDocument": {
                **job["jobDocument"], "url": f"https://s3.invalid/?t={now}"}}}

    @api
    def notify(self):
        """Announces the next job, but only if the device's session subscribes
        to these notifications."""
        if self.connections and self.NEXT in self.connections[-1].filters:
            self.enqueue(self.NEXT, self.NEXT, self.next_job())

    @api
    def add_job(self, name, document, execution=1):
        self.jobs.append({
            "jobId": name, "status": "QUEUED", "queuedAt": next(self.clock),
            "versionNumber": 1, "executionNumber": execution,
            "jobDocument": document})
        if len(self.jobs) == 1:
            self.notify()

    @api
    def cancel(self, force=False):
        """Cancels the next job.  Returns whether the service allows that."""
        if self.jobs[0]["status"] != "QUEUED" and not force:
            return False
        self.jobs.pop(0)
        self.notify()
        return True

    @api
    def execute(self, name, body):
        self.executions.add(name)
        self.enqueue(self.COMMANDS, self.COMMANDS.replace("+", name), body)

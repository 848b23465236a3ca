# SPDX-License-Identifier: MIT
"""Debian's NATS, nginx and HAProxy on loopback, with their default limits."""
import os

import rig

HAPROXY_CONF = "/etc/haproxy/haproxy.cfg"


class Server(rig.Process):
    """A server process.  The text `conf` is written to a file, whose path is
    appended to the command."""

    def __init__(self, folder, command, conf):
        self.folder = folder
        self.command = [*command, os.path.join(folder, command[0] + ".conf")]
        with open(self.command[-1], "w", encoding="utf-8") as file:
            file.write(conf)
        self.start()

    def start(self):
        super().__init__(self.folder, self.command[0], self.command)
        rig.wait_for(lambda: not self.is_running() or rig.listens(self.port),
                     f"{self.name} listens")
        assert self.is_running(), self.err()

    def restart(self):
        self.kill()
        self.start()


class Nats(Server):
    def __init__(self, folder):
        self.port = rig.free_port()
        super().__init__(folder, ["nats-server", "-c"], f"""
server_name: test
listen: 127.0.0.1:{rig.free_port()}
jetstream {{ store_dir: "{folder}" }}
mqtt {{ listen: 127.0.0.1:{self.port} }}
""")


class Nginx(Server):
    """An nginx that serves wss:// and forwards to the ws:// listener
    `upstream`.  `lines` go into its server block."""

    def __init__(self, folder, upstream, certificate, key, lines=""):
        self.port = rig.free_port()
        temporary = "".join(
            f"{kind}_temp_path {folder};" for kind in
            ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        super().__init__(folder, ["nginx", "-e", "stderr", "-c"], f"""
daemon off;
master_process off;
pid {folder}/nginx.pid;
events {{}}
http {{
    access_log off;
    {temporary}
    server {{
        listen 127.0.0.1:{self.port} ssl;
        ssl_certificate {certificate};
        ssl_certificate_key {key};
        {lines}
        location /mqtt {{
            proxy_pass http://127.0.0.1:{upstream};
            proxy_http_version 1.1;
            proxy_set_header Upgrade $http_upgrade;
            proxy_set_header Connection upgrade;
        }}
    }}
}}
""")


class Haproxy(Server):
    """An HAProxy in front of the ws:// listener `upstream`, with the timeouts
    of Debian's configuration."""

    def __init__(self, folder, upstream):
        self.port = rig.free_port()
        with open(HAPROXY_CONF, encoding="utf-8") as file:
            timeouts = "".join(line for line in file
                               if line.split()[:1] == ["timeout"])
        assert "client" in timeouts, f"no timeouts in {HAPROXY_CONF}"
        super().__init__(folder, ["haproxy", "-db", "-f"], f"""
defaults
    mode http
{timeouts}
listen mqtt
    bind 127.0.0.1:{self.port}
    server broker 127.0.0.1:{upstream}
""")

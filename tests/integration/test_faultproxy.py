# SPDX-License-Identifier: MIT
"""Tests that the fault-injecting proxy, which other tests rely on, causes no
unintended faults."""
import socket
import unittest

import faultproxy
import rig


class FaultProxy(unittest.TestCase):
    def test_proxy_forwards_bytes_sent_before_it_accepts_the_connection(self):
        with socket.create_server(("127.0.0.1", 0)) as server, \
                socket.socket() as client:
            proxy = faultproxy.Proxy(server.getsockname()[1], framed=False)
            self.addCleanup(proxy.close)

            def connect_and_send():
                client.connect(("127.0.0.1", proxy.port))
                client.sendall(b"x")
                client.shutdown(socket.SHUT_WR)
            # This runs in the proxy's thread, so the proxy cannot accept the
            # connection before the byte is sent.
            proxy.call(connect_and_send)
            server.settimeout(rig.WAIT_S)
            with server.accept()[0] as peer:
                peer.settimeout(rig.WAIT_S)
                self.assertEqual(peer.recv(1), b"x")


if __name__ == "__main__":
    rig.main()

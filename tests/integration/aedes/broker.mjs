// SPDX-License-Identifier: MIT
// Aedes on loopback:  node broker.mjs PORT MAX_BYTES
//
// Aedes has no ACL and no size limit of its own, so a hook enforces both, as
// its manual suggests.  Each line on standard input replaces the regular
// expression for the topics to which clients may publish.
import { createServer } from 'node:net'
import { createInterface } from 'node:readline'
import { Aedes } from 'aedes'

const [port, maxBytes] = process.argv.slice(2).map(Number)
let allowed = /.*/

const aedes = await Aedes.createBroker({
  authorizePublish (client, packet, done) {
    if (!allowed.test(packet.topic)) return done(new Error('forbidden'))
    if (packet.payload.length > maxBytes) return done(new Error('too large'))
    done(null)
  }
})
createServer(aedes.handle).listen(port, '127.0.0.1', () => console.log('ready'))

for await (const line of createInterface({ input: process.stdin })) {
  allowed = new RegExp(line)
  console.log('ready')
}

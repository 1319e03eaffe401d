/** Serves a `functionMember` for every name, at `/NAME`, and counts the calls of `commit`. */
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import type * as Member from '../../src/entry/member.ts';
import { load, SWITCH } from '../remote-members/workload.ts';

const { functionMember } = await load<typeof Member>('entry/member');
const fleetKey = process.argv[2]!;
let commits = 0;

async function respond(incoming: IncomingMessage): Promise<string> {
  const handle = functionMember({
    name: incoming.url!.slice(1),
    fleetKey,
    actions: [SWITCH],
    commit: () => void commits++,
  });
  const init = {
    method: 'POST',
    headers: incoming.headers as Record<string, string>,
    body: await text(incoming),
  };
  return (await handle(new Request('http://127.0.0.1/', init))).text();
}

const server = createServer(
  (incoming, outgoing) => void respond(incoming).then((body) => outgoing.end(body)),
);
server.keepAliveTimeout = 60_000; // as is usual for a load balancer
await once(server.listen(0, '127.0.0.1', 4_096), 'listening');
process.on('disconnect', () => process.exit());
process.on('message', () => {
  process.send!(commits);
  commits = 0;
});
process.send!((server.address() as AddressInfo).port);

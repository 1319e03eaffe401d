// Remote members, a client of the WebSocket protocol, and a network link that can be slowed,
// silenced and cut.
import { on, once } from 'node:events';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { connectMember } from '../../../../src/entry/member.ts';
import { newHome } from '../running-fleets.ts';

/** A lease that no stall of the machine ends. */
export const LONG_LEASE = { leaseMs: 60_000 };

export async function remote(options) {
  const errors: string[] = [];
  const key = options.actions === undefined ? undefined : join(newHome(), 'member.key');
  const joined = await connectMember({
    key,
    onError: (error) => errors.push(error.code),
    ...options,
  });
  onTestFinished(() => joined.leave());
  return { joined, errors };
}

export async function duplicates({ mesh }) {
  return (await mesh.status()).sectors.flatMap((sector) => sector.duplicates);
}

export async function rawClient(origin: string) {
  const socket = new WebSocket(`${origin.replace('http', 'ws')}/api/v1/members/connect`);
  onTestFinished(() => socket.close());
  const closed = new Promise((resolve) => socket.addEventListener('close', resolve));
  const messages = on(socket, 'message');
  await once(socket, 'open');
  const lines = [];
  const client = {
    closed,
    send: (line) => socket.send(typeof line === 'string' ? line : JSON.stringify(line)),
    async next(type: string) {
      if (lines.length === 0) {
        lines.push(...(await messages.next()).value[0].data.trim().split('\n'));
      }
      const line = JSON.parse(lines.shift());
      expect(line).toMatchObject({ type });
      return line;
    },
    async admit(token: string) {
      client.send({ type: 'admit', token });
      await client.next('admitted');
      client.send({ type: 'ping', sent: 0, roundTripMs: 1 });
      await client.next('pong');
    },
    async join(token: string, declaration) {
      await client.admit(token);
      client.send({ type: 'join', ...declaration });
      await client.next('joined');
    },
  };
  return client;
}

export async function startLink(origin: string, delayMs = 0) {
  const pairs = new Set();
  const server = createServer((client) => {
    if (link.isDown) return void client.destroy();
    const pair = {
      client,
      node: connect(Number(new URL(origin).port), '127.0.0.1'),
      isSilent: false,
    };
    pairs.add(pair);
    for (const [from, to] of [
      [client, pair.node],
      [pair.node, client],
    ]) {
      from.setNoDelay().on('error', () => {});
      from.on('data', (chunk) => setTimeout(() => pair.isSilent || to.write(chunk), delayMs));
      from.on('close', () => setTimeout(() => pair.isSilent || to.end(), delayMs));
    }
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const link = {
    url: `http://127.0.0.1:${server.address().port}`,
    isDown: false,
    hasClients: () => [...pairs].some(({ client }) => !client.destroyed),
    /** The open connections lose everything from now on, and neither end is told. */
    silence() {
      for (const pair of pairs) pair.isSilent = true;
    },
    /** The clients see their connections close. The node does not. */
    cutClients() {
      link.silence();
      for (const { client } of pairs) client.destroy();
    },
  };
  onTestFinished(() => {
    server.close();
    for (const { client, node } of pairs) for (const socket of [client, node]) socket.destroy();
  });
  return link;
}

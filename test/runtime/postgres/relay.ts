/**
 * A TCP relay in front of a test's own server, which can lose replies, or forget its connections as
 * a NAT does.
 */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { onTestFinished } from 'vitest';

export async function relayTo(port) {
  const sockets = new Set();
  const forgotten = new Set();
  const relay = {
    port: 0,
    repliesToLose: 0,
    forget: () => sockets.forEach((socket) => forgotten.add(socket)),
  };
  const server = createServer((client) => {
    const upstream = connect(port, '127.0.0.1');
    const end = () =>
      forgotten.has(client) || [client, upstream].forEach((socket) => socket.destroy());
    for (const socket of [client, upstream]) sockets.add(socket.on('error', end).on('close', end));
    client.on('data', (bytes) => forgotten.has(client) || upstream.write(bytes));
    upstream.on('data', (bytes) => {
      if (forgotten.has(client)) return;
      if (relay.repliesToLose === 0) return void client.write(bytes);
      relay.repliesToLose -= 1;
      end();
    });
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return Object.assign(relay, { port: server.address().port });
}

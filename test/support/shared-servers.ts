/**
 * The servers that all files of a test run share. This is also Vitest's global set-up: its process
 * starts each server when a worker first asks for it, and stops it with the run.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { clearLeavings } from '../leavings.ts';

/**
 * Each resolves with what a worker needs to connect, and with the function that stops the server.
 */
const STARTERS = {
  async postgres() {
    const { PostgresServer } = await import('../runtime/postgres/server.ts');
    const server = await PostgresServer.start([
      'fsync = off',
      'max_connections = 500',
      'autovacuum = off',
    ]);
    return { address: { port: server.port }, stop: () => server.stop() };
  },
  async nats() {
    const { NatsServer } = await import('../runtime/nats/server.ts');
    const server = await NatsServer.start();
    return { address: { url: server.url }, stop: () => server.stop() };
  },
  async gitea() {
    const { startGitea } = await import('../real/gitea.ts');
    const server = await startGitea();
    return { address: { url: server.url }, stop: () => server[Symbol.asyncDispose]() };
  },
};

/** In a worker: the address of a shared server. */
export async function sharedServer(name: keyof typeof STARTERS) {
  const response = await fetch(`${process.env.SKEIN_TEST_SERVERS}/${name}`);
  if (!response.ok) throw new Error(`the shared ${name} did not start: ${await response.text()}`);
  return response.json();
}

export default async function setUp(project) {
  const started = new Map();
  const stopAll = async () => {
    const results = await Promise.allSettled(started.values());
    started.clear();
    for (const result of results) if (result.status === 'fulfilled') await result.value.stop();
    await clearLeavings();
  };

  const broker = createServer((request, response) => {
    const name = request.url.slice(1);
    if (!Object.hasOwn(STARTERS, name)) return void response.writeHead(404).end();
    if (!started.has(name)) started.set(name, STARTERS[name]());
    response.setHeader('connection', 'close');
    started.get(name).then(
      ({ address }) => response.end(JSON.stringify(address)),
      (error) => response.writeHead(500).end(error.stack),
    );
  });
  await once(broker.listen(0, '127.0.0.1'), 'listening');
  process.env.SKEIN_TEST_SERVERS = `http://127.0.0.1:${broker.address().port}`;

  project.onTestsRerun(stopAll); // a test creates its users and roles again
  return async () => {
    broker.close();
    await stopAll();
  };
}

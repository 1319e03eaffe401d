/** A PgBouncer with its default settings in front of a test's own server, until the test ends. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { onTestFinished } from 'vitest';
import { freePort } from '../nats/server.ts';
import { PASSWORD } from './server.ts';

const program = [...(process.env.PATH ?? '').split(delimiter), '/usr/sbin']
  .map((one) => join(one, 'pgbouncer'))
  .find(existsSync);
export const hasPgBouncer = program !== undefined;

/**
 * `settings` are lines of pgbouncer.ini. Returns the function that turns a URL of the server into
 * one of the pooler.
 */
export async function startPgBouncer(server, settings) {
  const port = await freePort();
  const [users, ini] = ['users', 'ini'].map((name) =>
    join(server.directory, `pgbouncer-${port}.${name}`),
  );
  const own = [
    'listen_addr = 127.0.0.1',
    `listen_port = ${port}`,
    'unix_socket_dir =',
    `auth_file = ${users}`,
  ];
  const lines = [
    '[databases]',
    `* = host=127.0.0.1 port=${server.port}`,
    '[pgbouncer]',
    ...own,
    ...settings,
  ];
  writeFileSync(users, `"skein" "${PASSWORD}"\n`, { mode: 0o644 });
  writeFileSync(ini, `${lines.join('\n')}\n`, { mode: 0o644 });
  const child = spawn(program, [ini], { stdio: ['ignore', 'ignore', 'pipe'], ...server.user });
  const ended = once(child, 'close');
  onTestFinished(() => (child.kill('SIGKILL'), ended));
  await new Promise((resolve, reject) => {
    let log = '';
    child.stderr.on('data', (data) => (log += data).includes('process up') && resolve());
    ended.then(() => reject(new Error(`PgBouncer has ended:\n${log}`)), reject);
  });
  return (url) => url.replace(`:${server.port}/`, `:${port}/`);
}

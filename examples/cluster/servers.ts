/** PostgreSQL and NATS on free loopback ports, with random passwords. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { chmodSync, chownSync, existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { delimiter, join } from 'node:path';
import type { Workspace } from './processes.ts';

const DEBIAN = '/usr/lib/postgresql';

/** Debian keeps both servers off an ordinary user's PATH. */
function directoryOf(program: string): string | undefined {
  const versions = existsSync(DEBIAN)
    ? readdirSync(DEBIAN).map((version) => join(DEBIAN, version, 'bin'))
    : [];
  const path = (process.env['PATH'] ?? '').split(delimiter);
  return [...path, ...versions, '/usr/sbin'].find((directory) =>
    existsSync(join(directory, program)),
  );
}

const postgresDirectory = directoryOf('initdb');
const natsDirectory = directoryOf('nats-server');

/** The packages to install first. */
export const missingServers: readonly string[] = [
  ...(postgresDirectory === undefined ? ['postgresql'] : []),
  ...(natsDirectory === undefined ? ['nats-server'] : []),
];

/** Resolves with the database's URL. */
export async function startPostgres(workspace: Workspace): Promise<string> {
  const cwd = join(workspace.directory, 'postgres');
  const password = randomBytes(16).toString('hex');
  mkdirSync(cwd, { mode: 0o700 });
  writeFileSync(join(cwd, 'password'), password);
  // PostgreSQL refuses to run as root.
  const user = process.getuid?.() === 0 ? { uid: idOfNobody('-u'), gid: idOfNobody('-g') } : null;
  if (user !== null) {
    chmodSync(workspace.directory, 0o711);
    for (const path of [cwd, join(cwd, 'password')]) chownSync(path, user.uid, user.gid);
  }
  // SIGQUIT is PostgreSQL's immediate shutdown, which also ends its other processes.
  const start = (program: string, ...args: string[]) =>
    workspace.start(
      join(postgresDirectory!, program),
      args,
      { cwd, env: { LC_ALL: 'C' }, ...user },
      'SIGQUIT',
    );
  const init = start(
    'initdb',
    '-D',
    'data',
    '-U',
    'skein',
    '-A',
    'scram-sha-256',
    '--pwfile=password',
    '-EUTF8',
    '--no-sync',
  );
  if ((await init.ended) !== 0) throw new Error(`initdb failed:\n${init.lines.join('\n')}`);
  const port = await freePort();
  await start('postgres', '-D', 'data', '-h', '127.0.0.1', '-p', `${port}`, '-k', '').waitFor(
    /ready to accept connections/,
  );
  return `postgres://skein:${password}@127.0.0.1:${port}/postgres`;
}

/** Resolves with the server's URL. */
export async function startNats(workspace: Workspace): Promise<string> {
  const file = join(workspace.directory, 'nats.conf');
  const token = randomBytes(16).toString('hex');
  writeFileSync(file, `host: "127.0.0.1"\nport: -1\nauthorization { token: "${token}" }\n`, {
    mode: 0o600,
  });
  const server = workspace.start(join(natsDirectory!, 'nats-server'), ['-c', file]);
  const [, address] = await server.waitFor(/client connections on (\S+)/);
  return `nats://${token}@${address}`;
}

function idOfNobody(flag: string): number {
  return Number(execFileSync('id', [flag, 'nobody'], { encoding: 'utf8' }));
}

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  return port;
}

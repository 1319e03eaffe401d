/**
 * Lets this process connect to the servers in a sandbox's private network. This process listens on
 * two Unix sockets. On one, a small relay beside the servers reports their ports. To the other it
 * keeps a spare connection, which it joins to a server once it is sent that server's port.
 *
 * The relay dials out because the sandbox can write to the sockets' directory. If this process
 * connected to a path there, a symbolic link could lead it to any socket of the machine.
 */
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { singleQuoted } from '../../../core/kernel/shell-quote.ts';
import { lineSplitter } from '../agents/io/lines.ts';

export interface RelayOptions {
  /** Must be visible in the sandbox. */
  readonly directory: string;
  /** The ports on which the processes are known to listen. The shell's `$PORT` is expected too. */
  readonly expected: readonly number[];
  /** Whether the network is the preview's own, so that no other program can listen in it. */
  readonly isPrivate: boolean;
  /**
   * Called several times a second with the ports on which the preview listens, and the value of
   * `$PORT`.
   */
  readonly onPorts: (ports: readonly number[], given: number) => void;
}

export interface InboundRelay {
  /** Shell code that starts the relay, for the start of the servers' command. */
  readonly prelude: string;
  /**
   * Resolves with a new connection to a server. Rejects if that does not listen, or once the relay
   * is closed.
   */
  connect(port: number): Promise<Socket>;
  close(): void;
}

const CONNECTIONS_MAX = 1024;

// The relay's source is passed to `node -e`, so that the sandbox needs no file of this package. On
// Linux it finds the ports in /proc, without those of the services, which were open before.
// Elsewhere it tries the expected ones. Without a private network, a port may be another program's,
// which must not pass for the preview's. The kernel's table may then also skip a row while other
// programs change it, so sockets are compared by their inodes, and their ports are remembered.
const INNER = `
const net = require('net'), fs = require('fs'), [directory, isPrivate, ...named] = process.argv.slice(1), expected = named.map(Number);
const attempt = (read, fallback) => { try { return read(); } catch { return fallback; } };
const dial = (port, host) => new Promise((done) => {
  const socket = net.connect({ port, host, allowHalfOpen: true, noDelay: true }).on('error', () => done(null)).on('connect', () => done(socket));
});
const reach = async (port) => (await dial(port, '127.0.0.1')) ?? dial(port, '::1');
const accepting = async (ports) => (await Promise.all(ports.map(async (port) => ((await reach(port))?.destroy() ? port : [])))).flat();
const session = (pid) => attempt(() => fs.readFileSync('/proc/' + pid + '/stat', 'utf8').split(') ').pop().split(' ')[3], null);
const ownFiles = (own = session('self')) => new Set(fs.readdirSync('/proc').filter((pid) => pid > 0 && session(pid) === own)
  .flatMap((pid) => attempt(() => fs.readdirSync('/proc/' + pid + '/fd'), []).map((fd) => attempt(() => fs.readlinkSync('/proc/' + pid + '/fd/' + fd), ''))));
const sockets = new Map(), listeners = () => {
  const rows = ['tcp', 'tcp6'].flatMap((name) => attempt(() => fs.readFileSync('/proc/self/net/' + name, 'utf8'), '').split('\\n'));
  return new Map(rows.map((row) => row.trim().split(/ +/)).filter((row) => row[3] === '0A')
    .map((row) => ['socket:[' + row[9] + ']', parseInt(row[1].split(':')[1], 16)]));
};
const ownSockets = () => (isPrivate === 'true' ? new Set(listeners().keys()) : attempt(ownFiles, new Set()));
const portsSince = (before) => {
  const own = [...ownSockets()].filter((socket) => !before.has(socket)), all = listeners();
  for (const socket of own) if (all.has(socket)) sockets.set(socket, all.get(socket));
  return own.flatMap((socket) => sockets.get(socket) ?? []);
};
const offer = () => {
  const near = net.connect({ path: directory + '/preview.sock', allowHalfOpen: true }).on('error', () => {});
  near.once('readable', async () => {
    const port = near.read(2)?.readUInt16BE() ?? process.exit();
    offer();
    const far = await reach(port);
    if (far === null) return near.destroy();
    near.on('error', () => far.destroy()).pipe(far).on('error', () => near.destroy()).pipe(near);
  });
};
(async () => {
  const [taken] = await accepting(expected);
  if (taken) return fs.writeSync(1, 'port ' + taken + ' is in use by another program');
  const before = ownSockets(), reports = net.connect(directory + '/ports.sock').on('error', () => process.exit());
  fs.writeSync(1, 'ready'); fs.closeSync(1); fs.openSync('/dev/null', 'w');
  offer();
  for (const answered = []; ; await new Promise((done) => setTimeout(done, 250))) {
    const own = portsSince(before);
    if (isPrivate !== 'true') answered.push(...(await accepting(expected.filter((port) => !answered.includes(port)))));
    reports.write([expected[0], ...new Set([...own, ...answered])].join(' ') + '\\n');
  }
})();`;

export async function openInboundRelay({
  directory,
  expected,
  isPrivate,
  onPorts,
}: RelayOptions): Promise<InboundRelay> {
  const open = new Set<Socket>();
  const spare = new Set<Socket>();
  const waiting: (PromiseWithResolvers<Socket> & { readonly port: number })[] = [];
  let listening: readonly number[] = [];

  const assign = (): void => {
    for (const socket of spare) {
      const caller = waiting.shift();
      if (caller === undefined) return;
      spare.delete(socket);
      socket.write(Uint8Array.of(caller.port >> 8, caller.port & 0xff));
      caller.resolve(socket);
    }
  };
  const track = (socket: Socket): void => {
    open.add(socket);
    socket.on('error', () => socket.destroy());
    socket.on('close', () => open.delete(socket) && spare.delete(socket));
  };
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    track(socket);
    spare.add(socket);
    assign();
  });
  server.maxConnections = 2 * CONNECTIONS_MAX;

  const reports = createServer((socket) => {
    track(socket);
    const lines = lineSplitter((line) => {
      const [given = 0, ...ports] = line.split(' ').map(Number).filter(isPort);
      listening = ports;
      onPorts(ports, given);
    });
    socket.on('data', (chunk: Buffer) => lines.push(chunk));
  });
  reports.maxConnections = 1;
  await once(server.listen(join(directory, 'preview.sock')), 'listening');
  await once(reports.listen(join(directory, 'ports.sock')), 'listening');

  const relay = [process.execPath, '-e', INNER, directory, String(isPrivate)]
    .map(singleQuoted)
    .join(' ');
  return {
    prelude: `skein_relay=$(exec ${relay} "$PORT" ${expected.join(' ')} </dev/null &); [ "$skein_relay" = ready ] || { echo "skein: $skein_relay" >&2; exit 1; }; `,
    connect(port) {
      if (!server.listening) return Promise.reject(new Error('the preview has stopped'));
      if (!listening.includes(port)) {
        return Promise.reject(new Error(`nothing listens on its port ${port}`));
      }
      if (open.size + waiting.length > CONNECTIONS_MAX) {
        return Promise.reject(new Error(`the preview has ${CONNECTIONS_MAX} connections already`));
      }
      const caller = { ...Promise.withResolvers<Socket>(), port };
      waiting.push(caller);
      assign();
      return caller.promise;
    },
    close() {
      server.close();
      reports.close();
      for (const socket of open) socket.destroy();
      for (const caller of waiting.splice(0)) caller.reject(new Error('the preview has stopped'));
    },
  };
}

function isPort(port: number): boolean {
  return Number.isInteger(port) && port > 0 && port <= 65_535;
}

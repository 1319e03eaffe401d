/**
 * Lets this process connect to a server in a sandbox's private network. This process listens on a Unix socket, and a small relay
 * beside the server keeps one spare connection to it. A byte on that connection makes the relay join it to the server.
 *
 * The relay dials out because the sandbox can write to the socket's directory. If this process connected to a path there, a
 * symbolic link could lead it to any socket of the machine.
 */
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { singleQuoted } from '../../../core/kernel/shell-quote.ts';

export interface InboundRelay {
  /** Shell code that starts the relay, for the start of the server's command. */
  readonly prelude: string;
  /** Resolves once the server accepts connections. */
  readonly listening: Promise<void>;
  /** Resolves with a new connection to the server. Rejects once the relay is closed. */
  connect(): Promise<Socket>;
  close(): void;
}

const CONNECTIONS_MAX = 1024;

// The relay's source is passed to `node -e`, so that the sandbox needs no file of this package. It waits until the expected port
// accepts connections. Many servers ignore `$PORT`, so on Linux it also takes the only port that the command's processes
// have had open for 3 s. Without a private network, the expected port may be another program's, which must not pass for the preview.
const INNER = `
const net = require('net'), fs = require('fs'), [path, expected, isFixed] = process.argv.slice(1);
const attempt = (read, fallback) => { try { return read(); } catch { return fallback; } };
const dial = (port, host) => net.connect({ port, host, allowHalfOpen: true, noDelay: true });
const accepts = (port, host) => new Promise((done) => {
  const socket = dial(port, host).on('error', () => done(null)).on('connect', () => { socket.destroy(); done(host); });
});
const findHost = async (port) => (await accepts(port, '127.0.0.1')) ?? accepts(port, '::1');
const session = (pid) => attempt(() => fs.readFileSync('/proc/' + pid + '/stat', 'utf8').split(') ').pop().split(' ')[3], null);
const ownPorts = () => attempt(() => {
  const own = session('self'), pids = fs.readdirSync('/proc').filter((pid) => pid > 0 && session(pid) === own);
  const files = new Set(pids.flatMap((pid) => attempt(() => fs.readdirSync('/proc/' + pid + '/fd'), [])
    .map((fd) => attempt(() => fs.readlinkSync('/proc/' + pid + '/fd/' + fd), ''))));
  const rows = ['tcp', 'tcp6'].flatMap((name) => attempt(() => fs.readFileSync('/proc/self/net/' + name, 'utf8'), '').split('\\n'));
  return [...new Set(rows.map((row) => row.trim().split(/ +/)).filter((row) => row[3] === '0A' && files.has('socket:[' + row[9] + ']'))
    .map((row) => parseInt(row[1].split(':')[1], 16)))];
}, []);
const offer = (port, host) => {
  const near = net.connect({ path, allowHalfOpen: true }).on('error', () => {});
  near.once('readable', () => {
    if (near.read(1) === null) process.exit();
    offer(port, host);
    const far = dial(port, host);
    near.on('error', () => far.destroy()).pipe(far).on('error', () => near.destroy()).pipe(near);
  });
};
(async () => {
  if (await findHost(Number(expected))) return fs.writeSync(1, 'port ' + expected + ' is in use by another program');
  const before = ownPorts();
  fs.writeSync(1, 'ready'); fs.closeSync(1); fs.openSync('/dev/null', 'w');
  for (let round = 1, seen = '', since = 0; ; round++) {
    await new Promise((done) => setTimeout(done, 100));
    let port = Number(expected);
    if (round % 10 === 0 && isFixed === 'false') {
      const opened = ownPorts().filter((other) => !before.includes(other));
      if (opened.join() !== seen) { seen = opened.join(); since = round; }
      if (opened.length === 1 && round - since >= 30) port = opened[0];
      if (opened.length > 1 && round - since === 30) console.error('skein: the command listens on the ports ' + seen + '; choose one as preview.port in skein.yaml');
    }
    const host = await findHost(port);
    if (host !== null) return offer(port, host);
  }
})();`;

/** `directory` must be visible in the sandbox. Without a `port`, the server is expected on the shell's `$PORT`. */
export async function openInboundRelay(directory: string, port: number | undefined): Promise<InboundRelay> {
  const path = join(directory, 'preview.sock');
  const open = new Set<Socket>();
  const spare = new Set<Socket>();
  const waiting: PromiseWithResolvers<Socket>[] = [];
  const listening = Promise.withResolvers<void>();
  const assign = (): void => {
    for (const socket of spare) {
      const caller = waiting.shift();
      if (caller === undefined) return;
      spare.delete(socket);
      socket.write('\n');
      caller.resolve(socket);
    }
  };
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    open.add(socket);
    spare.add(socket);
    socket.on('error', () => socket.destroy());
    socket.on('close', () => open.delete(socket) && spare.delete(socket));
    listening.resolve();
    assign();
  });
  server.maxConnections = 2 * CONNECTIONS_MAX;
  await once(server.listen(path), 'listening');

  const relay = `${[process.execPath, '-e', INNER, path].map(singleQuoted).join(' ')} ${port ?? '"$PORT"'} ${port !== undefined}`;
  return {
    prelude: `skein_relay=$(exec ${relay} </dev/null &); [ "$skein_relay" = ready ] || { echo "skein: $skein_relay" >&2; exit 1; }; `,
    listening: listening.promise,
    connect() {
      if (!server.listening) return Promise.reject(new Error('the preview has stopped'));
      if (open.size + waiting.length > CONNECTIONS_MAX) {
        return Promise.reject(new Error(`the preview has ${CONNECTIONS_MAX} connections already`));
      }
      const caller = Promise.withResolvers<Socket>();
      waiting.push(caller);
      assign();
      return caller.promise;
    },
    close() {
      server.close();
      for (const socket of open) socket.destroy();
      for (const caller of waiting.splice(0)) caller.reject(new Error('the preview has stopped'));
    },
  };
}

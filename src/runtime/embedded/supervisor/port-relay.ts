/**
 * Lets a sandboxed program without network access reach chosen loopback ports of the machine. A small relay inside the sandbox
 * listens on each port and forwards to a Unix socket. The supervisor listens on that socket and connects to the real port. None
 * of the supervisor's other sockets are visible in the sandbox.
 */
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { singleQuoted } from '../../../core/kernel/shell-quote.ts';

export interface PortRelay {
  /** The paths that must be visible in the sandbox for the relay to work. */
  readonly readable: readonly string[];
  /** Shell code that starts the relay inside the sandbox and waits until it listens. */
  readonly prelude: string;
  close(): void;
}

// The source of the relay that runs inside the sandbox. It is passed to `node -e`, so that the sandbox needs no file of this
// package. It tolerates a machine without the IPv6 loopback address.
const INNER = `
const net = require('net'), fs = require('fs'), [directory, ...ports] = process.argv.slice(1);
const listen = (port, host) => new Promise((resolve, reject) => net.createServer({ allowHalfOpen: true, noDelay: true }, (near) => {
  const far = net.connect({ path: directory + '/' + port, allowHalfOpen: true });
  near.on('error', () => far.destroy()).pipe(far).on('error', () => near.destroy()).pipe(near);
}).on('error', host === '::1' ? resolve : reject).listen(Number(port), host, resolve));
Promise.all(ports.flatMap((port) => [listen(port, '127.0.0.1'), listen(port, '::1')])).then(
  () => { fs.writeSync(1, 'ready'); fs.closeSync(1); fs.openSync('/dev/null', 'w'); },
  (error) => { fs.writeSync(1, error.message); process.exit(1); });`;

/** Starts the supervisor's side of the relay, with one Unix socket per port in a new directory below `parent`. */
export async function relayPorts(ports: readonly number[], parent: string): Promise<PortRelay> {
  mkdirSync(parent, { recursive: true, mode: 0o700 });
  const directory = mkdtempSync(join(parent, `${process.pid}-`));
  const open = new Set<Socket>();
  const servers = ports.map((port) =>
    createServer({ allowHalfOpen: true }, (near) => {
      open.add(near);
      const far = connect({
        port,
        host: 'localhost',
        autoSelectFamily: true,
        lookup: (_host, _options, answer) => answer(null, LOOPBACK),
        allowHalfOpen: true,
        noDelay: true,
      });
      near.on('close', () => open.delete(near) && far.end());
      open.add(far.on('close', () => open.delete(far)));
      near.on('error', () => far.destroy()).pipe(far);
      far.on('error', () => near.destroy()).pipe(near);
    }).listen(join(directory, String(port))),
  );
  const close = (): void => {
    for (const server of servers) server.close();
    for (const socket of open) socket.destroy();
    rmSync(directory, { recursive: true, force: true });
  };
  await Promise.all(servers.map((server) => once(server, 'listening'))).catch((error: unknown) => {
    close();
    throw error;
  });
  const command = [process.execPath, '-e', INNER, directory, ...ports.map(String)].map(singleQuoted).join(' ');
  return {
    readable: [directory, process.execPath],
    prelude: `skein_relay=$(exec ${command} 3>&- 2>/dev/null </dev/null &); [ "$skein_relay" = ready ] || { echo "cannot forward the ports of sandbox.services: $skein_relay" >&2; exit 1; }; `,
    close,
  };
}

const LOOPBACK = [
  { address: '127.0.0.1', family: 4 },
  { address: '::1', family: 6 },
];

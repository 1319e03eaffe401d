/**
 * Connects a Linux sandbox, which has a network of its own, to what it may reach outside. A small
 * program in the sandbox accepts the connections and passes them to a Unix socket of the
 * supervisor, each after a line that names its destination. Any program in the sandbox can write
 * such a line, so only the supervisor's side decides what is allowed.
 *
 *   program ─▶ a granted port, or any address that `routes.ts` leads here ─▶ socket `relay` ─▶ the destination
 *           ─▶ the port in HTTP_PROXY and HTTPS_PROXY                      ─▶ socket `proxy` ─▶ the destination
 */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { singleQuoted } from '../../../../core/kernel/shell-quote.ts';
import { childProxyVariables } from '../../proxy/variables.ts';
import { connectTo, findNameServers, joinSockets, type Reach } from './destinations.ts';
import { INNER_RELAY } from './inner-relay.ts';
import { isLocalUrl } from './local-addresses.ts';

export interface Relay {
  /** The paths that must be visible in the sandbox for the relay to work. */
  readonly readable: readonly string[];
  /** Shell code that starts the relay inside the sandbox and waits until it listens. */
  readonly prelude: string;
  /** Whether the relay can take direct connections to other machines. */
  readonly isRouted: boolean;
  close(): void;
}

type Env = Readonly<Record<string, string | undefined>>;

/**
 * The inner relay pads the line to this length, so that the bytes after it need not be put back.
 */
const HEADER_BYTES = 64;
const QUERY_MS_MAX = 10_000;
const PROXY_VARIABLES = ['http_proxy', 'https_proxy', 'HTTP_PROXY', 'HTTPS_PROXY'];

/**
 * Starts the supervisor's side, with its sockets in a new directory below `parent`. `env` is the
 * program's environment.
 */
export async function startRelay(
  allowed: Omit<Reach, 'nameServers'>,
  env: Env,
  parent: string,
): Promise<Relay> {
  const reach = { ...allowed, nameServers: allowed.hasNetwork ? findNameServers() : [] };
  mkdirSync(parent, { recursive: true, mode: 0o700 });
  const directory = mkdtempSync(join(parent, `${process.pid}-`));
  const open = new Set<Socket>();
  const track = (socket: Socket): Socket => {
    open.add(socket.on('close', () => open.delete(socket)));
    return socket.on('error', () => socket.destroy());
  };

  const servers: Record<string, Server> = {
    relay: createServer(
      { allowHalfOpen: true },
      (near) => void forward(near, reach).catch(() => near.destroy()),
    ),
  };
  const hasProxy = reach.hasNetwork && !usesOwnProxy(env);
  if (hasProxy) servers.proxy = (await import('./http-proxy.ts')).createProxy(reach, env);
  const close = (): void => {
    for (const server of Object.values(servers)) server.close();
    for (const socket of open) socket.destroy();
    rmSync(directory, { recursive: true, force: true });
  };
  try {
    for (const [name, server] of Object.entries(servers)) {
      await once(server.on('connection', track).listen(join(directory, name)), 'listening');
    }
  } catch (error) {
    close();
    throw error;
  }

  const settings = JSON.stringify({
    directory,
    ports: reach.ports,
    nameServers: reach.nameServers,
    hasProxy,
    HEADER_BYTES,
  });
  const command = [process.execPath, '-e', INNER_RELAY, settings].map(singleQuoted).join(' ');
  const { no_proxy: exempt } = childProxyVariables({});
  const proxyVariables = PROXY_VARIABLES.map(
    (name) => `${name}=http://127.0.0.1:\${skein_relay#ready }`,
  ).join(' ');
  const prelude = `skein_relay=$(exec ${command} 3>&- 2>/dev/null </dev/null &); unset skein_routes
case $skein_relay in
  ready) ;;
  ready\\ *) export ${proxyVariables} no_proxy=${exempt} NO_PROXY=${exempt} NODE_USE_ENV_PROXY=1 ;;
  *) echo "cannot connect the sandbox's network: $skein_relay" >&2; exit 1 ;;
esac; `;
  return {
    readable: [directory, process.execPath],
    prelude,
    isRouted: reach.nameServers.length > 0,
    close,
  };
}

/**
 * A proxy on this machine is reached directly, and Skein's cannot pass requests on to a SOCKS
 * proxy.
 */
function usesOwnProxy(env: Env): boolean {
  const values = [...PROXY_VARIABLES, 'all_proxy', 'ALL_PROXY'].flatMap((name) => env[name] || []);
  return values.some((value) => value.startsWith('socks') || isLocalUrl(value));
}

async function forward(near: Socket, reach: Reach): Promise<void> {
  let header: Buffer | null;
  while ((header = near.read(HEADER_BYTES) as Buffer | null) === null) {
    if (near.readableEnded) throw new Error('no destination');
    await once(near, 'readable');
  }

  const [protocol, host = '', port] = header.toString('latin1').trim().split(' ');
  if (protocol === 'tcp') return joinSockets(near, await connectTo(host, Number(port), reach));
  if (protocol !== 'dns' || !reach.nameServers.includes(host)) {
    throw new Error('unknown destination');
  }
  near.end(await askNameServer(host, near));
}

async function askNameServer(address: string, near: Socket): Promise<Buffer> {
  const signal = AbortSignal.timeout(QUERY_MS_MAX);
  const [query] = (await once(near, 'data', { signal })) as [Buffer];
  const socket = createSocket('udp4');
  try {
    socket.connect(53, address, () => socket.send(query));
    return ((await once(socket, 'message', { signal })) as [Buffer])[0];
  } finally {
    socket.close();
  }
}

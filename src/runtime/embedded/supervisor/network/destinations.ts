/** Decides whether a sandboxed program may reach an address, and connects to it. */
import { createSocket } from 'node:dgram';
import { type LookupAddress, Resolver } from 'node:dns';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { BlockList, connect, isIPv4, type Socket } from 'node:net';
import { networkInterfaces } from 'node:os';
import type { Duplex } from 'node:stream';
import { isLocalHost } from './local-addresses.ts';

export interface Reach {
  /** Whether the program may reach other machines. */
  readonly hasNetwork: boolean;
  /** The ports of this machine that it may reach. */
  readonly ports: readonly number[];
  /** The IPv4 addresses of the name servers. Empty if direct connections are not relayed. */
  readonly nameServers: readonly string[];
}

export class RefusedDestinationError extends Error {}

const LOOPBACK: LookupAddress[] = [
  { address: '127.0.0.1', family: 4 },
  { address: '::1', family: 6 },
];
/** The bridges behind which Docker and Podman run this machine's containers. */
const CONTAINER_BRIDGE = /^(?:docker\d+|br-[\da-f]{12}|(?:cni-)?podman\d+)$/;

/**
 * The relay carries only IPv4, so a machine without it relies on the proxy. The servers are read
 * anew, as a laptop moves.
 */
export function findNameServers(): string[] {
  const hasIpv4 = Object.values(networkInterfaces()).some((all) =>
    all?.some((one) => one.family === 'IPv4' && !one.internal),
  );
  return hasIpv4
    ? [...new Set(new Resolver().getServers().filter((address) => isIPv4(address)))]
    : [];
}

/** @throws RefusedDestinationError if the program may not reach it. */
export async function connectTo(host: string, port: number, reach: Reach): Promise<Socket> {
  const addresses = await allowedAddresses(host, port, reach);
  if (addresses.length === 0) {
    throw new RefusedDestinationError(
      `${host}:${port} is on the user's machine, and sandbox.services does not grant that port`,
    );
  }

  // The connection uses the addresses that were checked, and does not resolve the name again.
  const socket = connect({
    host: 'destination',
    port,
    autoSelectFamily: true,
    lookup: (_host, _options, answer) => answer(null, addresses),
    allowHalfOpen: true,
    noDelay: true,
  });
  await once(socket, 'connect');
  return socket;
}

export function joinSockets(near: Duplex, far: Duplex): void {
  far.on('error', () => near.destroy());
  if (near.destroyed) return void far.destroy();
  // What the program has sent is still delivered, but a peer that never closes must not keep the
  // socket.
  near.on('close', () => far.end(() => far.destroy()));
  near.pipe(far).pipe(near);
}

async function allowedAddresses(
  host: string,
  port: number,
  { hasNetwork, ports, nameServers }: Reach,
): Promise<LookupAddress[]> {
  const isGranted = ports.includes(port) || (port === 53 && nameServers.includes(host));
  // A server may listen on only one of the two.
  if (isGranted && LOOPBACK.some(({ address }) => address === host)) return LOOPBACK;
  if (!hasNetwork || host === '') return [];

  const allowed: LookupAddress[] = [];
  for (const found of await lookup(host, { all: true })) {
    if (isGranted || !(await isOnThisMachine(found))) allowed.push(found);
  }
  return allowed;
}

/**
 * A server that Compose publishes listens on every address of the machine, and on its container's.
 */
async function isOnThisMachine({ address, family }: LookupAddress): Promise<boolean> {
  const type = family === 4 ? 'ipv4' : 'ipv6';
  const containers = new BlockList();
  for (const [name, all = []] of Object.entries(networkInterfaces())) {
    for (const { address: own, cidr, family: kind } of CONTAINER_BRIDGE.test(name) ? all : []) {
      containers.addSubnet(
        own,
        Number(cidr?.split('/')[1] ?? 32),
        kind === 'IPv4' ? 'ipv4' : 'ipv6',
      );
    }
  }
  if (isLocalHost(address) || containers.check(address, type)) return true;

  // The list omits an interface without a carrier, whose address works too. Connecting a UDP socket
  // only asks for the route.
  const socket = createSocket(family === 4 ? 'udp4' : 'udp6');
  try {
    socket.connect(9, address);
    await once(socket, 'connect');
    const route = new BlockList();
    route.addAddress(socket.address().address, type);
    return route.check(address, type);
  } catch {
    return false; // there is no route, so the connection will fail too
  } finally {
    socket.close();
  }
}

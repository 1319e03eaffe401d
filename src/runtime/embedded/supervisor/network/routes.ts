/**
 * Leads the outbound connections of a sandbox's network namespace to its relay, for programs that
 * ignore proxy variables. Every address becomes local there. How many ports the relay can then
 * accept depends on the machine's tools:
 *
 * - `all`: nftables or iptables redirects every TCP connection to one port.
 * - `common`: the relay listens on `COMMON_PORTS`, and proxy variables serve the others.
 *
 * Without `ip`, and with bubblewrap, which gives no right to change the namespace, there are only
 * the proxy variables.
 */
type Tools = Readonly<Record<string, string>>;

export const ROUTING_TOOLS: readonly string[] = ['ip', 'nft', 'iptables'];
/** These are privileged, so no server of the program's own wants them. */
export const COMMON_PORTS: readonly number[] = [22, 80, 443];
export const REDIRECT_PORT = 1;

/**
 * Without an address, resolvers conclude that there is no IPv4. This one is reserved as a dummy
 * (RFC 7600).
 */
const ADDRESS = '192.0.0.8';

/**
 * Returns a shell command for the namespace's root. It exports `skein_routes` if it succeeds, and
 * never fails.
 */
export function routeCommand({ ip, nft, iptables }: Tools): string {
  if (ip === undefined) return ':';
  const rule = `ip daddr != 127.0.0.0/8 meta l4proto tcp redirect to :${REDIRECT_PORT}`;
  const redirects = [
    nft &&
      `${nft} 'add table ip skein; add chain ip skein out { type nat hook output priority -100; }; add rule ip skein out ${rule}'`,
    iptables &&
      `XTABLES_LOCKFILE=/dev/null ${iptables} -t nat -A OUTPUT -p tcp ! -d 127.0.0.0/8 -j REDIRECT --to-ports ${REDIRECT_PORT}`,
  ].filter(Boolean);
  const route = `${ip} address add ${ADDRESS} dev lo && ${ip} route add local 0.0.0.0/0 dev lo`;
  const redirect = `{ ${[...redirects, 'false'].join(' || ')}; }`;
  return `{ ${route} && export skein_routes=common && ${redirect} && skein_routes=all; } >/dev/null 2>&1 || :`;
}

/** Says which outbound connections will fail with these tools, or returns ''. */
export function routingLimit({ ip, nft, iptables }: Tools): string {
  const programs = 'a program that ignores proxy variables';
  if (ip === undefined) return `${programs} reaches no other machine`;
  return (nft ?? iptables)
    ? ''
    : `without nftables, ${programs} reaches only the ports ${COMMON_PORTS.join(', ')} of other machines`;
}

/**
 * Reads `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`, in either case, and chooses the proxy for a
 * URL.
 */
import { BlockList, isIP } from 'node:net';
import { unescape } from 'node:querystring';

type Env = Readonly<Record<string, string | undefined>>;

/** Through a proxy, these would name the proxy's own machine. */
const LOOPBACK = ['localhost', '127.0.0.0/8', '::1', '0.0.0.0', '::'];
/** The spellings that other programs understand. */
const PORTABLE_LOOPBACK = ['localhost', '127.0.0.1', '::1'];

export interface ProxyServer {
  /** Without the login, so that it is safe to print. */
  readonly url: URL;
  readonly variable: string;
  readonly headers: Readonly<Record<string, string>>;
}

/**
 * The proxy for an HTTP or HTTPS URL, or null for a direct connection. Throws if the variable that
 * applies is malformed.
 */
export function chooseProxy(url: URL, env: Env): ProxyServer | null {
  const names = [
    ...(url.protocol === 'https:' ? ['https_proxy', 'HTTPS_PROXY'] : []),
    'http_proxy',
    'HTTP_PROXY',
  ];
  const variable = names.find((name) => env[name]?.trim());
  if (
    variable === undefined ||
    [...LOOPBACK, ...exemptions(env)].some((entry) => matches(entry, url))
  ) {
    return null;
  }
  const proxy = parseProxy(variable, env[variable]!.trim());
  return proxy.url.origin === url.origin ? null : proxy;
}

/**
 * The variables that make git and agents choose likewise. Git proxies loopback, and ignores
 * `HTTP_PROXY` in upper case.
 */
export function childProxyVariables(env: Env): Record<string, string> {
  const entries = new Set([...exemptions(env), ...PORTABLE_LOOPBACK]);
  const exempt = entries.has('*') ? '*' : [...entries].join(',');
  return {
    no_proxy: exempt,
    NO_PROXY: exempt,
    ...(!env.http_proxy && env.HTTP_PROXY ? { http_proxy: env.HTTP_PROXY } : {}),
  };
}

/** The host, without the brackets of an IPv6 address, and the port. */
export function socketAddress(url: URL): { host: string; port: number } {
  return {
    host: url.hostname.replaceAll(/[[\]]/g, ''),
    port: Number(url.port || (url.protocol === 'https:' ? 443 : 80)),
  };
}

function parseProxy(variable: string, value: string): ProxyServer {
  const url = URL.parse(value.includes('://') ? value : `http://${value}`);
  // An unescaped "/", "?" or "#" in a password would turn its first part into the host or port,
  // which errors print.
  if (
    url === null ||
    !/^https?:$/.test(url.protocol) ||
    (url.pathname + url.search + url.hash).includes('@')
  ) {
    throw new Error(
      `${variable} is not the URL of an HTTP proxy: write it as http://HOST:PORT or http://USER:PASSWORD@HOST:PORT, ` +
        'and percent-encode special characters in the password',
    );
  }
  const login = unescape(`${url.username}:${url.password}`);
  const headers: Record<string, string> =
    login === ':'
      ? {}
      : { 'proxy-authorization': `Basic ${Buffer.from(login).toString('base64')}` };
  return { url: new URL(url.origin), variable, headers };
}

function exemptions(env: Env): string[] {
  return `${env.no_proxy ?? ''},${env.NO_PROXY ?? ''}`.match(/[^\s,]+/g) ?? [];
}

function matches(entry: string, url: URL): boolean {
  const { host, port } = socketAddress(url);
  const [, pattern = entry, onlyPort = port] = /^(\[.*\]|[^:]*):(\d+)$/.exec(entry) ?? [];
  if (Number(onlyPort) !== port) return false;
  if (pattern === '*') return true;
  if (isIP(host) !== 0) return isInRange(host, pattern.replaceAll(/[[\]]/g, ''));
  return `.${host.replace(/\.$/, '')}`.endsWith(
    `.${pattern.toLowerCase().replaceAll(/^\*?\.|\.$/g, '')}`,
  );
}

/** `range` is an address or a CIDR block. Anything else contains no address. */
function isInRange(address: string, range: string): boolean {
  const [, network = '', bits] = /^([^/]+)(?:\/(\d+))?$/.exec(range) ?? [];
  const bitsMax = isIP(network) === 4 ? 32 : 128;
  if (isIP(network) === 0 || Number(bits) > bitsMax) return false;
  const list = new BlockList();
  list.addSubnet(network, Number(bits ?? bitsMax), isIP(network) === 4 ? 'ipv4' : 'ipv6');
  return list.check(address, isIP(address) === 4 ? 'ipv4' : 'ipv6');
}

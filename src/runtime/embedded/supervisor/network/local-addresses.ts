/** Recognises this machine in addresses and settings. */
import { BlockList, isIP } from 'node:net';
import { hostname, networkInterfaces } from 'node:os';

const URLS = /\b(?:https?|wss?|socks\w*):\/\/(?:[^\s/@"']*@)?(?:\[[\da-f:.]+\]|[\w.-]+)(?::\d+)?/gi;
const COMMENT_LINES = /^\s*(?:[#;]|\/\/).*/gm;

/** `host` is a name or an address without brackets. Names are not resolved. */
export function isLocalHost(host: string): boolean {
  if (isIP(host) === 0) return /(?:^|\.)localhost$/.test(host) || host === hostname().toLowerCase();

  const own = new BlockList();
  own.addSubnet('127.0.0.0', 8);
  own.addSubnet('0.0.0.0', 8);
  own.addSubnet('::', 127, 'ipv6');
  for (const { address, family } of Object.values(networkInterfaces()).flatMap(
    (all) => all ?? [],
  )) {
    own.addAddress(address, family === 'IPv4' ? 'ipv4' : 'ipv6');
  }
  return own.check(host, isIP(host) === 4 ? 'ipv4' : 'ipv6');
}

export function isLocalUrl(value: string): boolean {
  return localPorts(asUrl(value)).length > 0;
}

/**
 * Returns the ports of this machine that the text's HTTP and SOCKS URLs name, outside comment
 * lines.
 */
export function localPorts(text: string): number[] {
  return (text.replaceAll(COMMENT_LINES, '').match(URLS) ?? []).flatMap((found) => {
    const url = URL.parse(found);
    if (url === null || !isLocalHost(url.hostname.replaceAll(/[[\]]/g, ''))) return [];
    const usual = { 'http:': 80, 'ws:': 80, 'https:': 443, 'wss:': 443 }[url.protocol] ?? 1080;
    return Number(url.port) || usual;
  });
}

/** The same for the variables whose names match. A value may also be `HOST:PORT`. */
export function localPortsOfVariables(
  env: Readonly<Record<string, string | undefined>>,
  names: RegExp,
): number[] {
  return Object.entries(env).flatMap(([name, value = '']) =>
    names.test(name) ? localPorts(asUrl(value)) : [],
  );
}

function asUrl(value: string): string {
  return /^[^/\s]+:\d+\/?$/.test(value) ? `http://${value}` : value;
}

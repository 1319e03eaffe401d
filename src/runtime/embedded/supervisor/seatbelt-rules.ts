/**
 * Adds the rules to a macOS sandbox's profile for which the `sandbox-runtime` package has no
 * setting.
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type { Sandbox } from '../exec.ts';

/** The package's comment after its network rules. The last rule that matches wins. */
const ANCHOR = '\n; File read\n';

/**
 * `line` is the package's shell command, which has the profile in single quotes. The program shares
 * the machine's loopback, and its own test servers may take any port. So the ports of the servers
 * that `netstat` lists are denied, instead of all but a few.
 */
export function withSeatbeltRules(line: string, sandbox: Sandbox, netstat: string): string {
  const { ports = [], closedPorts = [], usesSystemV = false } = sandbox;
  const listening = Array.from(
    netstat.matchAll(/^tcp\w* +\d+ +\d+ +\S+\.(\d+) +\S+ +LISTEN\b/gm),
    (match) => Number(match[1]),
  );
  const denied = [...new Set([...listening, ...closedPorts])].filter(
    (port) => !ports.includes(port),
  );
  const rules = denied.map((port) => `(deny network-outbound (remote ip "localhost:${port}"))`);
  if (usesSystemV) rules.push('(allow ipc-sysv-shm ipc-sysv-sem)');

  if (!line.includes(ANCHOR)) {
    throw new Error('this version of sandbox-runtime writes a profile that Skein does not know');
  }
  return line.replaceAll(ANCHOR, `\n${rules.join('\n')}${ANCHOR}`);
}

export async function listSockets(): Promise<string> {
  return (
    await promisify(execFile)('/usr/sbin/netstat', ['-an', '-p', 'tcp'], { maxBuffer: Infinity })
  ).stdout;
}

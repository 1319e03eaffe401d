/** The profile comes from the real package. Seatbelt itself does not run. */
import { expect, it } from 'vitest';
import { withSeatbeltRules } from './seatbelt-rules.ts';

const { wrapCommandWithSandboxMacOS } = await import(
  new URL('sandbox/macos-sandbox-utils.js', import.meta.resolve('@anthropic-ai/sandbox-runtime'))
    .href
);

const NETSTAT = `Proto Recv-Q Send-Q  Local Address          Foreign Address        (state)
tcp4       0      0  192.168.1.5.50000      203.0.113.1.443        ESTABLISHED
tcp46      0      0  *.5432                 *.*                    LISTEN
tcp6       0      0  ::1.11434              *.*                    LISTEN
tcp4       0      0  127.0.0.1.3000         *.*                    LISTEN`;

function profile(sandbox) {
  const writeConfig = { allowOnly: ['/work'], denyWithinAllow: [] };
  const settings = {
    command: 'true',
    needsNetworkRestriction: !sandbox.network,
    allowLocalBinding: true,
    binShell: 'sh',
  };
  return withSeatbeltRules(
    wrapCommandWithSandboxMacOS({ ...settings, writeConfig }),
    sandbox,
    NETSTAT,
  );
}

it.each([true, false])(
  "denies the user's ports after the rules that allow the loopback, with the network %s",
  (network) => {
    const text = profile({ network, ports: [11_434], closedPorts: [6379] });
    const denied = Array.from(
      text.matchAll(/deny network-outbound \(remote ip "localhost:(\d+)"/g),
      (match) => match[1],
    );
    expect(denied).toEqual(['5432', '3000', '6379']);
    expect(text.indexOf('(deny network-outbound')).toBeGreaterThan(
      text.lastIndexOf('(allow network'),
    );
  },
);

it('allows System V IPC only to a program that needs it', () => {
  expect(profile({ usesSystemV: true })).toContain('(allow ipc-sysv-shm ipc-sysv-sem)');
  expect(profile({})).not.toContain('ipc-sysv');
});

it('refuses a profile without the place for its rules', () => {
  expect(() => withSeatbeltRules('sandbox-exec -p x', {}, '')).toThrow('sandbox-runtime');
});

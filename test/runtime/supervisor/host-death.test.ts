import { execFileSync } from 'node:child_process';
import { afterAll, afterEach, describe, expect, it } from 'vitest';
import { connectSupervisor, detectSandbox } from '../../../src/runtime/embedded/index.ts';
import { until } from '../../support/poll.ts';
import { alive, type Host, uniqueSleepSeconds, controlRequest, startHost, world } from './world.ts';

const { mode, why } = await detectSandbox();
const namespaces = mode !== 'none';
const place = world();
const killed: (() => void)[] = [];
const kill = (pid: number): void => {
  try {
    process.kill(pid, 'SIGKILL');
  } catch {
    // gone already
  }
};
const gone = (pid: number): boolean => {
  try {
    return execFileSync('ps', ['-o', 'stat=', '-p', String(pid)], { encoding: 'utf8' }).startsWith(
      'Z',
    );
  } catch {
    return true;
  }
};

afterEach(() => {
  for (const one of killed.splice(0)) one();
});
afterAll(() => place.remove());

/** In the foreground, in the background, and as a daemon in a session of its own. */
const daemonizingCommand = (marked: string): string[] => [
  'sh',
  '-c',
  `sleep ${marked} & (setsid sh -c 'sleep ${marked} & sleep ${marked}' &) ; echo here; sleep ${marked}`,
];

async function run(sandboxed: boolean, hang = false): Promise<Host & { marked: string }> {
  const marked = uniqueSleepSeconds();
  const host = await startHost(
    place,
    daemonizingCommand(marked),
    sandboxed ? place.sandbox : undefined,
    hang,
  );
  killed.push(
    () => kill(host.process.pid!),
    () => kill(host.warden),
  );
  await until(() => alive(marked).length >= 4, { what: 'all four of them run' });
  return { ...host, marked };
}

describe.each([
  ['without a sandbox', false],
  ['in a sandbox (namespaces)', true],
])('%s', (_, sandboxed) => {
  it.skipIf(sandboxed && !namespaces)(
    'kill -9 of the host leaves no process after 5 s, daemons included',
    async () => {
      const host = await run(sandboxed);
      kill(host.process.pid!);
      await until(() => alive(host.marked).length === 0 && gone(host.warden), {
        what: 'everything is gone',
      });
    },
  );

  it.skipIf(sandboxed && !namespaces)(
    "a halt through the socket works while the host's event loop is blocked",
    async () => {
      const host = await run(sandboxed, true);
      expect(await controlRequest(host.socket, '{"verb":"status"}')).toMatchObject({
        ok: true,
        halted: false,
      });
      expect(await controlRequest(host.socket, '{"verb":"halt"}')).toEqual({ ok: true, killed: 1 });
      await until(() => alive(host.marked).length === 0, { what: 'everything is gone' });
      expect(await controlRequest(host.socket, '{"verb":"status"}')).toMatchObject({
        halted: true,
      });
    },
  );
});

describe('kill -9 of both the host and its supervisor', () => {
  it.skipIf(!namespaces)(
    `leaves no process after 5 s if pid namespaces are available${why === '' ? '' : ` (${why})`}`,
    async () => {
      const host = await run(true);
      kill(host.process.pid!);
      kill(host.warden);
      await until(() => alive(host.marked).length === 0, { what: 'everything is gone' });
    },
  );

  it('leaves orphans without namespaces, which the next start kills by process group or marker', async () => {
    const host = await run(false);
    kill(host.warden);
    kill(host.process.pid!);
    await until(() => gone(host.warden), { what: 'the supervisor is gone' });
    expect(alive(host.marked).length).toBeGreaterThan(0);
    const next = await connectSupervisor({
      run: '1',
      record: place.record,
      sockets: place.sockets,
    });
    expect(next.cleaned.groups).toBe(1);
    expect(next.cleaned.escaped).toBeGreaterThanOrEqual(2);
    await until(() => alive(host.marked).length === 0, { what: 'everything is gone' });
    await next.close();
  });
});

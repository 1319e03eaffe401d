import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { createServer } from 'node:net';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { Sandbox } from '../../../src/runtime/embedded/exec.ts';
import { type Probe, probe } from '../../../src/runtime/embedded/supervisor/probe.ts';
import { detectSandbox, sandboxed } from '../../../src/runtime/embedded/supervisor/sandbox.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { AS_MAC } from './as-mac.ts';

async function probed(launcher: Probe['launcher'], more: Partial<Probe> = {}) {
  const parent = temporaryDirectory('probe');
  const failure = await probe({ mode: 'full', layers: false, parent, launcher, ...more });
  expect(readdirSync(parent)).toEqual([]);
  return failure;
}

/** The real back end, with a fault planted in what it is asked for. */
const faulty =
  (change: (sandbox: Sandbox) => Partial<Sandbox>) => async (sandbox: Sandbox, cwd: string) => {
    const wrapped = await sandboxed(['/usr/bin/env'], cwd, { ...sandbox, ...change(sandbox) });
    if (!wrapped.ok) throw new Error(wrapped.why);
    return wrapped.argv;
  };

describe('the self-test of a sandbox', () => {
  it.for([
    ['confines nothing', ['env'], 'paths outside the workspace are writable'],
    ['exits 0 without running the program', ['true'], 'the self-test did not run'],
    ['cannot start', ['sh', '-c', 'echo no namespaces >&2; exit 1'], 'no namespaces'],
  ] as const)('refuses a back end that %s', async ([, words, reason]) => {
    expect(await probed(async () => words)).toBe(reason);
  });

  it('refuses a back end that leaves the network open', async () => {
    expect(await probed(async () => ['env'], { mode: 'network only' })).toMatch(
      /shares the network|can connect/,
    );
  });

  it.skipIf(process.platform === 'darwin')(
    'names the reason on macOS when sandbox-exec or the package is missing',
    () => {
      const entry = new URL('../../../src/runtime/embedded/supervisor/sandbox.ts', import.meta.url)
        .href;
      const detect = (before: string) => {
        const script = `${AS_MAC} ${before}
        console.log(JSON.stringify(await (await import('${entry}')).detectSandbox()))`;
        return JSON.parse(
          spawnSync(process.execPath, ['--input-type=module', '-e', script], { encoding: 'utf8' })
            .stdout,
        );
      };
      expect(detect('')).toEqual({
        mode: 'none',
        why: expect.stringContaining('/usr/bin/sandbox-exec'),
      });
      const absent = `(await import('node:module')).registerHooks({
      resolve: (name, context, next) => next(name.replace('@anthropic-ai/', '@not-installed/'), context) });`;
      expect(detect(absent)).toEqual({
        mode: 'none',
        why: expect.stringContaining('optional dependency @anthropic-ai/sandbox-runtime'),
      });
    },
  );
});

describe.skipIf((await detectSandbox()).mode !== 'full')(
  'a confined program (full) in the self-test',
  () => {
    it.for<[string, (sandbox: Sandbox) => Partial<Sandbox>]>([
      ['', () => ({})],
      ['a hidden file is readable', ({ hidden }) => ({ hidden: hidden!.slice(1) })],
      ['a hidden directory is readable', ({ hidden }) => ({ hidden: hidden!.slice(0, 1) })],
      [
        'paths outside the workspace are writable',
        ({ writable }) => ({ writable: [dirname(writable[0]!)] }),
      ],
    ])(
      'reports how a misconfigured sandbox leaks, and nothing for a correct one: "%s"',
      async ([reason, change]) => {
        expect(await probed(faulty(change))).toBe(reason);
      },
    );

    it.skipIf(process.platform !== 'linux')(
      'reports a sandbox without a network namespace',
      async () => {
        const launcher = async (sandbox, cwd) =>
          (await faulty(() => ({}))(sandbox, cwd)).filter(
            (word) => word !== '--net' && word !== '--unshare-net',
          );
        expect(await probed(launcher)).toBe('shares the network of the machine');
      },
    );

    it('passes although a socket of the machine disappears while the sandbox is set up', async () => {
      const directory = temporaryDirectory('socket', '/var/tmp');
      const server = createServer().listen(join(directory, 'a.sock'));
      await once(server, 'listening');
      const plans = [];
      const launcher = async (sandbox, cwd) => {
        plans.push(await faulty(() => ({}))(sandbox, cwd));
        server.close();
        return plans.at(-1);
      };
      expect(await probed(launcher)).toBe('');
      expect(plans[0].join(' ')).toContain(directory);
    });

    it('must not reach the real home directory through an overlay', async () => {
      const launcher = faulty(({ writable, home }) => ({ writable: [...writable, home!] }));
      expect(await probed(launcher, { layers: true })).toBe(
        'writes to HOME in the sandbox reach the real home directory',
      );
    });
  },
);

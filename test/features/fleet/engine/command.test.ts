/** `skein flow` beside a program that has a flow open, and after it. */
import { expect, it } from 'vitest';
import { fleet, type Flow, openRuns } from '../../../../src/entry/index.ts';
import { flow as contracts } from '../../../../src/core/contracts/index.ts';
import { main, processSurface } from '../../../../src/surfaces/cli/index.ts';
import type { Surface } from '../../../../src/surfaces/shared/index.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { Asked, count, Counted } from './counting.ts';

const home = temporaryDirectory('verb');

const own = processSurface(openRuns);

/** Piped, with a person at stderr: the document and the page at once. */
async function skein(
  ...args: string[]
): Promise<{ code: number; document: Record<string, unknown>; page: string }> {
  const said = { stdout: '', stderr: '' };
  const terminal = (name: keyof typeof said): Surface['stdout'] => ({
    write: (text) => void (said[name] += text),
    isTTY: name === 'stderr',
    columns: 110,
    rows: 24,
    colors: 1,
  });
  const env = { NO_COLOR: '1', LANG: 'C.UTF-8', USER: 'ann' };
  const streams = { stdout: terminal('stdout'), stderr: terminal('stderr') };
  const surface = { ...own, cwd: import.meta.dirname, env, ...streams, ask: async () => null };
  const code = await main(['flow', ...args, '--home', home], surface);
  return { code, document: JSON.parse(said.stdout) as Record<string, unknown>, page: said.stderr };
}

const opened = (): Promise<Flow> =>
  fleet({ name: 'shop', inputs: [Asked], outputs: [Counted], agents: [count] }).open({ home });

it('the CLI shows a flow and controls its canary, whether it is running or stopped', async () => {
  expect((await skein()).page).toMatch(/^there are no flows in /);
  const flow = await opened();
  await Promise.all(
    Array.from({ length: 24 }, (_, n) => flow.send(Asked, { item: `i${n % 12}`, n })),
  );
  await flow.settled();

  const live = await skein();
  expect(live.document).toMatchObject({
    flows: [{ name: 'shop', state: 'live', pid: process.pid, open: 0 }],
  });
  expect(live.page).toMatch(/^shop +24 +0 +0 +0 .*running +count by ten: 50 %$/m);
  const shown = await skein('show', 'shop');
  expect(shown.document).toMatchObject({
    agents: [{ name: 'count', done: 24, dead_letters: 0, release: { state: 'trying' } }],
  });
  expect(shown.page).toContain('▸ count version by ten  canary since');

  // What loosens is asked about; what a program has open is told at once, and the rest when it is
  // opened again.
  expect(await skein('promote', 'shop', 'count')).toMatchObject({
    code: 2,
    document: { next: `skein flow promote shop count --home ${home} --yes` },
  });
  expect(await skein('promote', 'shop', 'count', '--yes')).toMatchObject({
    code: 0,
    document: { done: 'live' },
  });
  expect((await flow.status()).agents[0]!.release).toMatchObject({
    state: 'promoted',
    share: 100,
    why: 'decided by ann',
  });
  const back = { agent: 'count', edition: 'by ten', to: 'rolled-back', by: 'eve' } as const;
  expect(
    await flow.host.say(contracts.DecideIntent, back, { source: 'host:flow/0123456789ab' }),
  ).toMatchObject({
    refused: expect.stringContaining('may not promote or roll back a canary'),
  });
  await flow.close();
  expect(await skein('rollback', 'shop', 'count')).toMatchObject({ document: { done: 'noted' } });
  expect((await skein('show', 'shop')).page).toMatch(
    /^shop {2}not running; as of .*\n[^]*✗ count version by ten {2}rolled-back/,
  );
  const again = await opened();
  expect((await again.status()).agents[0]).toMatchObject({
    done: 24,
    release: { state: 'rolled-back', why: 'decided by ann' },
  });
  await again.close();
});

it("replay runs recorded messages through a module's current or canary agents", async () => {
  const same = await skein('replay', 'shop', './counting.ts');
  expect(same).toMatchObject({ code: 0, document: { messages: 24, differing: 0 } });
  const next = await skein('replay', 'shop', './counting.ts', '--next');
  expect(next).toMatchObject({ code: 1, document: { messages: 24, first: { agent: 'count' } } });
  expect(next.page).toMatch(
    /^shop {2}24 messages replayed: \d+ had a different result\n {2}first {5}count with shop\.event\.asked\.v1/,
  );
});

it('fuzz finds handler bugs with contract-valid input and shrinks the failing messages', async () => {
  const { code, document, page } = await skein('fuzz', './fragile.ts', '--messages', '500');
  const data = { n: 0 };
  expect(code).toBe(1);
  expect(document).toMatchObject({
    agents: [
      {
        agent: 'average',
        findings: [
          {
            what: expect.stringContaining('/rate is Infinity') as unknown,
            messages: [{ data }, {}],
          },
        ],
      },
      {
        agent: 'dice',
        findings: [
          {
            what: expect.stringContaining('the handler is not deterministic') as unknown,
            messages: [{}],
          },
        ],
      },
      { agent: 'sound', messages: 500, findings: [] },
    ],
  });
  expect(page).toContain('sound  500 messages: no errors, deterministic');
  expect((await skein('fuzz', './fragile.ts', '--messages', '500')).document).toEqual(document);
});

it.each([
  [['shwo', 'shop'], 'unknown flow command "shwo"; did you mean show?'],
  [['show', 'shpo'], /^there is no flow shpo in .*did you mean shop\?$/],
  [
    ['rollback', 'shop', 'till'],
    'rollback requires an agent of shop that has a canary: agents with a canary: count',
  ],
  [['replay', 'shop'], 'replay requires a module that exports agents and does not open the flow'],
  [
    ['replay', 'shop', './counting.ts', '--agent', 'cuont'],
    './counting.ts exports no agent cuont; did you mean count?',
  ],
])('rejects invalid arguments with a usage error: %j', async (args, what) => {
  expect(await skein(...args)).toMatchObject({
    code: 2,
    document: { what: typeof what === 'string' ? what : expect.stringMatching(what) },
  });
});

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { worker } from '../../../../src/features/fleet/external/index.ts';
import {
  agent,
  defineFlag,
  NonRetryableError,
} from '../../../../src/features/fleet/engine/index.ts';
import { eventually } from '../../../support/poll.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { Ask, hasPython, isRunning, Job, Note, open, outputsOf, PYTHON_EXAMPLE } from './fleets.ts';

/** Holds skein.py as it was released, before the package. */
const RELEASED = join(import.meta.dirname, 'released');

describe.skipIf(!hasPython)('a Python worker (needs python3)', { timeout: 60_000 }, () => {
  function python(limits = {}, options = {}) {
    const directory = temporaryDirectory('fleet');
    const log = join(directory, 'steps');
    const argv = ['python3', '-B', join(import.meta.dirname, 'agent.py'), log];
    const handler = (library) =>
      worker(argv, { env: { PYTHONPATH: library }, calls: [Ask], ...options });
    const echo = agent('echo', { offers: [Ask] }, (data) => {
      if (data.text === 'fail') throw new NonRetryableError('no quote');
      return data;
    });
    const py = (library) =>
      agent('py', { inputs: [Job], outputs: [Note], maxAttempts: 2, ...limits }, handler(library));
    return {
      start: (library = PYTHON_EXAMPLE) =>
        open(
          { agents: [py(library), echo], flags: [defineFlag('mode', { default: 'safe' })] },
          join(directory, '.skein'),
        ),
      steps: () => readFileSync(log, 'utf8').trim().split('\n'),
    };
  }
  const textsOf = async (app) => (await outputsOf(app)).map(({ text }) => text);

  it.each([
    ['the released skein.py', RELEASED],
    ['an upgrade to the package', PYTHON_EXAMPLE],
  ])(
    'runs and charges a step once across a sleep, a restart, signals and a call, with %s',
    async (_, library) => {
      const { start, steps } = python();
      const first = await start(RELEASED);
      const { id } = await first.send(Job, { text: 'durable' });
      await eventually(async () =>
        expect((await first.status()).agents[0]).toMatchObject({
          running: 0,
          budget: { total: { tokens: 7 } },
        }),
      );
      await first.close();
      const second = await start(library);
      await second.signal(id, 'go', 'signalled');
      expect(await textsOf(second)).toEqual(['stored signalled None called']);
      expect(steps()).toEqual(['durable']);
      expect((await second.status()).agents[0]).toMatchObject({
        failed: 0,
        budget: { total: { tokens: 7, usd: 0.5 } },
      });
    },
  );

  it('counts the cost of a step after a wait, also with the released skein.py', async () => {
    const app = await python().start(RELEASED);
    await app.send(Job, { text: 'twice' });
    await app.settled();
    expect((await app.status()).agents[0]).toMatchObject({
      failed: 0,
      budget: { total: { tokens: 14 } },
    });
  });

  it.each([
    ['the released skein.py', RELEASED],
    ['the package', PYTHON_EXAMPLE],
  ])(
    'supports state, step retries, failed calls and memory in one process, with %s',
    async (_, library) => {
      const app = await python({ order: 'all', state: 0 }).start(library);
      const large = 'é😀'.repeat(200_000);
      for (const text of ['pid', 'count', 'count', 'flaky', 'caught', 'learn', large]) {
        await app.send(Job, { text });
      }
      await app.settled();
      for (const text of ['recall', 'pid']) await app.send(Job, { text });
      const [pid, ...rest] = (await textsOf(app)).map((text) => (text === large ? 'large' : text));
      expect(rest).toEqual([
        '0',
        '1',
        'recovered',
        expect.stringContaining('no quote'),
        'learn',
        'large',
        'lamps break in transit',
        pid,
      ]);
    },
  );

  it('does not fail concurrent messages when one message crashes it', async () => {
    const { start, steps } = python();
    const app = await start();
    for (const text of ['innocent', 'poison', 'innocent']) await app.send(Job, { text });
    expect(await textsOf(app)).toEqual(['innocent', 'innocent']);
    expect(JSON.stringify(await app.deadLetters())).toContain(
      'the worker of py exited with code 3',
    );
    expect(steps()).toHaveLength(3);
  });

  it('reads a feature flag, and fails on one that the fleet does not have', async () => {
    const app = await python().start();
    await app.send(Job, { text: 'mode' });
    await app.settled();
    await app.setFlag('mode', 'fast');
    for (const text of ['mode', 'unknown']) await app.send(Job, { text });
    expect(await textsOf(app)).toEqual(['safe safe', 'fast fast']);
    expect(await app.deadLetters()).toMatchObject([{ detail: expect.stringContaining('unknown') }]);
  });

  it('does not retry a final error or invalid data', async () => {
    const app = await python().start();
    for (const text of ['refuse', 'invalid', 'fine']) await app.send(Job, { text });
    expect(await textsOf(app)).toEqual(['fine']);
    expect((await app.status()).agents[0]).toMatchObject({ failed: 2, given_up: 2 });
  });

  it('is killed and restarted if it ignores a cancellation', async () => {
    const { start, steps } = python({}, { cancelGraceMs: 50 });
    const app = await start();
    await app.send(Job, { text: 'pid' });
    const [pid] = await textsOf(app);
    const { id } = await app.send(Job, { text: 'hang' });
    await eventually(steps);
    await app.cancel(id);
    await eventually(() => expect(isRunning(Number(pid))).toBe(false));
    await app.send(Job, { text: 'alive' });
    expect(await textsOf(app)).toEqual([pid, 'alive']);
  });
});

describe('a worker that breaks the protocol', { timeout: 60_000 }, () => {
  it.each([
    ['starting up', 2, 'must be JSON lines'],
    ['{"type":"done","id":"1","result":9007199254740993}', 1, 'would be rounded'],
    ['{"type":"done","id":"7"}', 2, 'must be JSON lines'],
    ['{"type":"shout","id":"1"}', 1, 'unknown type "shout"'],
    ['{"type":"sleep","id":"1","ms":1}', 1, 'without an unused integer'],
    ['{"type":"emit","id":"1","contract":"x"}', 1, 'not in the outputs of bad'],
    ['{"type":"call","id":"1","request":1,"contract":"x"}', 1, 'the option "calls"'],
    ['{"type":"spend","id":"1","usd":-1}', 1, 'spend.usd'],
    ['{"type":"step-done","id":"1","request":1}', 1, 'no running step'],
    ['{"type":"done","id":"1","result":{"text":1}}', 1, '/text'],
  ])('%s', async (line, failed, cause) => {
    const handler = worker(['sh', '-c', 'read -r _; echo "$1"; cat > /dev/null', 'sh', line]);
    const app = await open({ agents: [agent('bad', { offers: [Ask], maxAttempts: 2 }, handler)] });
    await expect(app.call(Ask, { text: '' })).rejects.toThrow(cause);
    expect((await app.status()).agents).toMatchObject([{ failed }]);
  });
});

import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { worker } from '../../../../src/features/fleet/external/index.ts';
import { agent, NonRetryableError } from '../../../../src/features/fleet/engine/index.ts';
import { eventually } from '../../../support/poll.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { Ask, hasPython, isRunning, Job, open, PYTHON_PACKAGE } from './fleets.ts';

const hasPydantic =
  spawnSync('python3', ['-c', 'from pydantic import field_validator']).status === 0;

async function start(kind, limits = {}, options = {}) {
  const log = join(temporaryDirectory('fleet'), 'log');
  const argv = ['python3', '-B', join(import.meta.dirname, `${kind}-agent.py`), log];
  const handler = worker(argv, { env: { PYTHONPATH: PYTHON_PACKAGE }, calls: [Ask], ...options });
  const echo = agent('echo', { offers: [Ask] }, (data) => {
    if (data.text === 'fail') throw new NonRetryableError('no quote');
    return data;
  });
  const app = await open({
    agents: [agent('py', { inputs: [Job], maxAttempts: 2, ...limits }, handler), echo],
  });
  const send = async (text) => (await app.send(Job, { text })).id;
  return {
    app,
    send,
    run: async (text) => app.result(await send(text)),
    logged: () => (existsSync(log) ? readFileSync(log, 'utf8').trim().split('\n') : []),
    status: async () => (await app.status()).agents.find(({ name }) => name === 'py'),
  };
}

describe.skipIf(!hasPython)('a Python worker (needs python3)', { timeout: 60_000 }, () => {
  it("restores a step's dataclass result in a replay, and refuses a dataclass that is not defined at the top level", async () => {
    const { run } = await start('typed');
    expect(await run('dataclass')).toBe(true);
    expect(await run('lookalike')).toBe(true);
    await expect(run('local')).rejects.toThrow(/Hidden: define it at the top level/);
  });

  it.skipIf(!hasPydantic)(
    "restores a step's Pydantic result in a replay, and refuses a model that does not survive serialization",
    async () => {
      const { run } = await start('typed');
      expect(await run('model')).toBe(true);
      await expect(run('secret')).rejects.toThrow('Login is not the same');
    },
  );

  describe.each(['sync', 'async'])('with %s handlers', (kind) => {
    it('retries a step with one idempotency key, charging each attempt and replaying its error', async () => {
      const { run, logged, status } = await start(kind);
      expect(await run('retries')).toEqual(['third', 'KeyError', "KeyError: 'lamp'"]);
      const [key] = logged();
      expect(logged()).toEqual([key, key, key, 'broken', 'broken']);
      expect(await status()).toMatchObject({ budget: { total: { tokens: 9 } } });
    });

    it('tells a step its attempt number, and retries only the errors and timeouts that its should_retry accepts', async () => {
      const { run, logged } = await start(kind);
      await expect(run('declined')).rejects.toThrow('ValueError: declined');
      await expect(run('late')).rejects.toThrow('did not finish within 30 ms');
      await expect(run('mistyped')).rejects.toThrow(
        'the should_retry of step "pay" raised AttributeError',
      );
      expect(logged()).toEqual(['pay 1', 'pay 2', 'pay 3', 'TimeoutError', 'TimeoutError', 'paid']);
    });

    it('stops a step at its timeout, and counts what it spends afterwards', async () => {
      const { run, status } = await start(kind);
      expect(await run('timeouts')).toBe('step "slow" did not finish within 30 ms');
      await eventually(async () =>
        expect(await status()).toMatchObject({ budget: { total: { tokens: 10 } } }),
      );
    });

    it('starts no step that would reserve more than the budget has left', async () => {
      const { app, send, logged, status } = await start(kind, { budget: { tokens: 100 } });
      await send('reserves');
      await eventually(async () => {
        expect(logged()).toEqual(['cheap']);
        expect((await status()).running).toBe(0);
      });
      expect(await app.deadLetters()).toEqual([]);
    });

    it('refuses nested operations and does not treat a non-JSON result as a failed step', async () => {
      const { run, logged } = await start(kind);
      await expect(run('unstorable')).rejects.toThrow(
        'the result of step "pay" is not JSON: Object of type datetime',
      );
      expect(logged()).toEqual(['paid']);
      await expect(run('nested')).rejects.toThrow('is used inside step "outer"');
    });

    it('reads the same time in a replay, calls agents in parallel, and filters and revises memories', async () => {
      const { app, run, logged } = await start(kind);
      expect(await run('clock')).toEqual([true, true]);
      expect(new Set(logged()).size).toBe(1);
      expect(await run('calls')).toEqual([['a', 'b', 'c'], 'message-failed']);
      await run('learns');
      await app.settled();
      expect(await run('recalls')).toEqual(['lamps shine']);
      expect(await run('revises')).toEqual(['lamps glow', 300, true, false]);
      expect(await run('recalls')).toEqual([]);
      await expect(run('verifies')).rejects.toThrow('is your own memory');
    });

    it('replaces the chunks of a step that fails or times out, and repeats none in a replay', async () => {
      const { app, send } = await start(kind);
      const texts = await Array.fromAsync(app.stream(await send('streams')).texts());
      expect(texts).toEqual([
        '<',
        '<try 1',
        '<',
        '<try 2',
        '<',
        '<try 3',
        '<try 3 done',
        '<try 3 done>',
      ]);
    });

    it('repeats no stream chunk if a callback is completed before it is awaited', async () => {
      const { app, send } = await start(kind);
      const id = await send('hooked');
      await eventually(async () => expect((await app.describe(id)).status).not.toBeNull());
      expect(await app.callback((await app.describe(id)).status, 'answered')).toBe(true);
      await app.signal(id, 'go', true);
      expect(await app.stream(id).text()).toBe('asked answered');
    });

    it('supports child messages, status updates, callbacks and approvals', async () => {
      const { app, send } = await start(kind);
      const id = await send('observed');
      await eventually(async () =>
        expect(await app.describe(id)).toMatchObject({
          state: 'waiting',
          status: { token: expect.any(String) },
        }),
      );
      const { status, attributes } = await app.describe(id);
      expect(attributes).toEqual({ customer: 'acme' });
      expect(await app.result(status.child)).toEqual({ text: 'child' });
      await app.callback(status.token, { paid: true });
      await eventually(async () =>
        expect(await app.approvals()).toMatchObject([
          { data: { tool: 'refund', input: { cents: 5 } } },
        ]),
      );
      await app.reject((await app.approvals())[0].id, { comment: 'too late' });
      expect(await app.result(id)).toEqual([{ paid: true }, null, false, 'rejected by a reviewer']);
      expect((await app.find({ attributes: { role: 'child' } })).messages).toMatchObject([
        { id: status.child },
      ]);
    });
  });

  it('is killed if a step in a thread of its own ignores a cancellation', async () => {
    const { app, send, logged } = await start('sync', {}, { cancelGraceMs: 50 });
    const id = await send('stubborn');
    await eventually(() => expect(logged()[0]).toMatch(/\d/));
    await app.cancel(id);
    await eventually(() => expect(isRunning(Number(logged()[0]))).toBe(false));
  });

  it('names the missing setting if a callback has no URL', async () => {
    const { run } = await start('sync');
    await expect(run('unaddressed')).rejects.toThrow('needs SKEIN_PUBLIC_URL');
  });

  describe('with parallel tasks', () => {
    it('discards only the stream chunks of the step that failed, and repeats none that were written between steps', async () => {
      const { app, send } = await start('async');
      expect(await app.stream(await send('interleaves')).text()).toBe('kept whole');
      expect(await app.stream(await send('narrates')).text()).toMatch(/^(?:ab|ba)!$/);
    });

    it('gives each task its own step results, even if a replay starts them in another order', async () => {
      const { run } = await start('async');
      expect(await run('branches')).toEqual(['a11', 'b11']);
    });

    it('is not suspended while one task waits and another still has steps to run', async () => {
      const { app, send, logged, status } = await start('async');
      const id = await send('beside');
      await eventually(async () => {
        expect(logged().length).toBe(3);
        expect((await status()).running).toBe(0);
      });
      await app.signal(id, 'go', 'went');
      expect(await app.result(id)).toBe('went');
      expect(logged()).toEqual(['step 0', 'step 1', 'step 2']);
    });

    it('delivers a signal to the next wait for it after an earlier wait has lost a race', async () => {
      const { app, send, logged, status } = await start('async');
      const id = await send('races');
      await eventually(async () => {
        expect(logged().length).toBe(2);
        expect((await status()).running).toBe(0);
      });
      await app.signal(id, 'paid', 'cash');
      expect(await app.result(id)).toEqual([2, 'cash']);
      expect(logged()).toEqual(['reminder 0', 'reminder 1']);
    });

    it("refuses parallel steps with the same name, and stores a step's result although a parallel step failed", async () => {
      const { run } = await start('async');
      await expect(run('namesakes')).rejects.toThrow('give each its own name');
      expect(await run('neighbours')).toEqual([1, 'recovered']);
    });
  });
});

import { setImmediate as turn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { startGather } from '../../../../../src/features/fleet/mesh/gather/gather-engine.ts';
import type { GatherOptions } from '../../../../../src/platform/gather-types.ts';

/** Members m0, m1, ... whose calls the test ends. The answer `bad` is invalid. */
function gathering(count: number, options?: GatherOptions, idempotent = true) {
  const calls: ({ member: number; signal: AbortSignal } & PromiseWithResolvers<unknown>)[] = [];
  const targets = Array.from({ length: count }, (_, member) => ({
    name: `m${member}`,
    labels: { parity: member % 2 === 0 ? 'even' : 'odd' },
    idempotent,
    call(signal: AbortSignal) {
      calls.push({ member, signal, ...Promise.withResolvers() });
      return calls.at(-1)!.promise;
    },
  }));
  const accept = (value: unknown) => {
    if (value === 'bad') throw new Error('invalid answer');
    return value;
  };
  const gather = startGather(
    { request: () => ({ id: '1', type: 'vote', data: null }), source: () => targets, accept },
    options,
  );
  const called = (length: number) =>
    expect.poll(() => calls.length, { interval: 1, timeout: 20_000 }).toBe(length);
  return { gather, calls, called, aborted: () => calls.map(({ signal }) => signal.aborted) };
}

describe('a gather', () => {
  it('returns at the quorum, and aborts only the open calls', async () => {
    const { gather, calls, called, aborted } = gathering(5, { quorum: 0.4 });
    await called(5);
    calls[3]!.resolve('d');
    calls[1]!.resolve('bad');
    calls[0]!.resolve('a');
    calls[2]!.resolve('too late');
    expect(await gather).toMatchObject({
      reached: true,
      reason: 'quorum',
      invited: 5,
      needed: 2,
      agreed: [
        { member: 'm3', value: 'd' },
        { member: 'm0', value: 'a' },
      ],
      failures: [{ member: 'm1', error: 'invalid answer' }],
      unanswered: ['m2', 'm4'],
      hedges: 0,
    });
    expect(aborted()).toEqual([false, false, true, false, true]);
  });

  it('returns as soon as the quorum is unreachable, even before calling any member', async () => {
    const { gather, calls, called } = gathering(3, { quorum: { count: 3 } });
    await called(3);
    calls[1]!.reject(Object.create(null));
    expect(await gather).toMatchObject({
      reached: false,
      reason: 'impossible',
      agreed: [],
      unanswered: ['m0', 'm2'],
    });
    const few = gathering(2, { quorum: { count: 3 } });
    expect(await few.gather).toMatchObject({
      reached: false,
      reason: 'impossible',
      unanswered: ['m0', 'm1'],
    });
    expect(few.calls).toEqual([]);
  });

  it('waits for all without a quorum, and streams the outcomes in their order', async () => {
    const { gather, calls, called } = gathering(3);
    await called(3);
    calls[2]!.reject(new Error('down'));
    const seen: string[] = [];
    for await (const outcome of gather) {
      calls[seen.push(`${outcome.member} ${outcome.ok}`) - 1]!.resolve('yes');
    }
    expect(seen).toEqual(['m2 false', 'm0 true', 'm1 true']);
    expect(await gather).toMatchObject({ reached: false, reason: 'impossible', unanswered: [] });
  });

  it('counts only the answers that agree', async () => {
    const { gather, calls, called } = gathering(6, {
      quorum: { count: 2 },
      agreeOn: (answer) => Object(answer).vote,
    });
    await called(6);
    for (const [i, answer] of [
      {},
      {},
      { vote: { a: 1, b: 2 } },
      { vote: 'no' },
      { vote: { b: 2, a: 1 } },
    ].entries()) {
      calls[i]!.resolve(answer);
    }
    const { agreed, answers, unanswered } = await gather;
    expect(agreed.map(({ member }) => member)).toEqual(['m2', 'm4']);
    expect(answers.length).toBe(5);
    expect(unanswered).toEqual(['m5']);
  });

  it('rejects if agreeOn does not return JSON', async () => {
    const { gather, calls, called, aborted } = gathering(2, { agreeOn: async () => 'yes' });
    await called(2);
    calls[0]!.resolve('yes');
    await expect(gather).rejects.toThrow('what agreeOn returned');
    expect(aborted()).toEqual([false, true]);
  });

  it('ends at the deadline, and does not count an answer that a blocked process sees after it', async () => {
    expect(await gathering(2, { timeoutMs: 1 }).gather).toMatchObject({
      reason: 'timeout',
      unanswered: ['m0', 'm1'],
    });
    const call = async () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
    const source = () => [{ name: 'spins', idempotent: false, call }];
    const late = startGather(
      { request: () => ({ id: '1', type: 'vote', data: null }), source, accept: String },
      { timeoutMs: 2 },
    );
    expect(await late).toMatchObject({ reached: false, reason: 'timeout', answers: [] });
  });

  it('stops when the caller leaves the loop or aborts the signal', async () => {
    const left = gathering(2);
    await left.called(2);
    left.calls[0]!.resolve('a');
    for await (const _ of left.gather) break;
    expect(await left.gather).toMatchObject({
      reached: false,
      reason: 'stopped',
      unanswered: ['m1'],
    });
    expect(left.aborted()).toEqual([false, true]);

    const abort = new AbortController();
    const { gather, called, aborted } = gathering(1, { signal: abort.signal });
    await called(1);
    abort.abort(new Error('enough'));
    await expect(Array.fromAsync(gather)).rejects.toThrow('enough');
    expect(aborted()).toEqual([true]);
  });

  it('sends duplicate requests to slow members up to the hedge budget, takes the first answer and survives one failed call', async () => {
    const { gather, calls, called, aborted } = gathering(3, {
      hedge: { budget: { count: 2 }, afterMs: 0 },
    });
    await called(5);
    expect(calls.map(({ member }) => member)).toEqual([0, 1, 2, 0, 1]);
    calls[3]!.resolve('second');
    calls[1]!.reject(new Error('first call failed'));
    await turn();
    expect(aborted()).toEqual([true, false, false, false, false]);
    for (const i of [0, 4, 2]) calls[i]!.resolve('answer');
    const { answers, failures, hedges } = await gather;
    expect(answers.map(({ member, value, hedged }) => [member, value, hedged])).toEqual([
      ['m0', 'second', true],
      ['m1', 'answer', true],
      ['m2', 'answer', false],
    ]);
    expect(failures).toEqual([]);
    expect(hedges).toBe(2);
  });

  it('learns from response times how long to wait before sending a hedged request', async () => {
    const { gather, calls, called } = gathering(3, { hedge: true });
    await called(3);
    for (const i of [0, 2]) calls[i]!.resolve('a');
    await called(4);
    calls[3]!.resolve('b');
    expect((await gather).answers.at(-1)).toMatchObject({ member: 'm1', hedged: true });
  });

  it('selects the members to ask by name and label', async () => {
    const { gather } = gathering(5, {
      members: ['m1', 'm2', 'm3'],
      labels: { parity: 'odd' },
      timeoutMs: 1,
    });
    expect((await gather).unanswered).toEqual(['m1', 'm3']);
  });

  it.each<[object, string]>([
    [{ quorum: 3 }, 'a number of members as in { count: 3 }, got 3'],
    [{ quorum: 0 }, '"quorum" must be a share'],
    [{ quorum: null }, '"quorum"'],
    [{ quorum: { count: 1.5 } }, '"quorum.count" must be an integer'],
    [{ timeoutMs: Number.NaN }, '"timeoutMs"'],
    [{ hedge: { after: 5 } }, 'after'],
    [{ hedge: true }, 'not declared safe for m0, m1: set idempotent: true'],
    [{ members: ['m0', 'm9'] }, 'no available member called m9 offers vote'],
    [{ labels: { parity: 'none' } }, 'no available member with the labels parity=none offers vote'],
    [{ signal: AbortSignal.abort(new Error('aborted before')) }, 'aborted before'],
  ])('refuses %j without calling anybody', async (options, message) => {
    const { gather, calls } = gathering(2, options, false);
    await expect(gather).rejects.toThrow(message);
    expect(calls).toEqual([]);
  });
});

import { describe, expect, test } from 'vitest';
import { mesh } from '../../../core/contracts/index.ts';
import { agentColumns } from './agent-columns.ts';
import { nextContext } from './context.ts';
import { ModuleCalls } from './module-calls.ts';
import { ENDING_MS_MAX, TwoPhase } from './two-phase.ts';

const T = 2_000;
const never = () => new Promise(() => {});

/** Three agents on a virtual clock. `log` has each call with its time. */
function host(own = {}) {
  let [now, timers, origin] = [1_000, [], null];
  const [log, said, answers, signals] = [[], [], [], []];
  const columns = agentColumns(3);
  columns.alive.fill(1);
  const later = (turn, ms) => void timers.push({ at: now + ms, turn });
  const runAs = (next, run) => {
    const outer = origin;
    origin = next;
    try {
      return run();
    } finally {
      origin = outer;
    }
  };
  const logged = (name) => (call, value) => {
    // The agent that would be blamed if this call blocked the thread.
    log.push(`${name} ${origin.agent} at ${now}${value === undefined ? '' : ` with ${value}`}`);
    signals[call.agent] = call.signal;
    return own[name]?.(call) ?? `${name}-${call.agent}`;
  };
  const shared = { columns, now: () => now, later };
  const twoPhase = new TwoPhase({
    ...shared,
    actions: { prepare: logged('prepare'), commit: logged('commit'), abort: logged('abort') },
    calls: new ModuleCalls({ ...shared, runAs, onFault() {} }),
    soon: (turn) => later(turn, 0),
    say(one) {
      expect(one.contract.explain(one.data)).toEqual([]);
      said.push(one);
    },
    onAnswers: (batch) => answers.push(...batch.answers),
  });
  const of = (contract, key) => said.flatMap((one) => (one.contract === contract ? (one.data[key] ?? []) : []));
  return {
    twoPhase,
    columns,
    answers,
    signals,
    calls: (name) => log.filter((line) => line.startsWith(name)).toSorted((a, b) => a.localeCompare(b)),
    offUs: () => of(mesh.CommittedEvent, 'off_us'),
    errors: () => of(mesh.ConflictEvent, 'conflicts').map(({ agent, received }) => `${agent}: ${received}`),
    outcomes: () =>
      Object.fromEntries(
        ['agents', 'failed', 'aborted', 'missed', 'nothing']
          .map((key) => [key === 'agents' ? 'committed' : key, of(mesh.CommittedEvent, key).toSorted((a, b) => a - b)])
          .filter(([, agents]) => agents.length > 0),
      ),
    forget: () => void said.splice(0),
    block: (ms) => void (now += ms),
    prepare(more = {}) {
      const order = { operation: 'o', epoch: 0, target: T, window_ms: 50, sent: now, verb: 'act', weight: 0, tokens: 0 };
      twoPhase.prepare({ ...order, payload: { text: 'go' }, runs: [0, 3], timing: 'decided', ...more }, 'root', now);
    },
    decide: (action, target = T) => twoPhase.retime({ operation: 'o', epoch: 0, action, target }),
    async until(end) {
      for (;;) {
        await new Promise((resolve) => setImmediate(resolve));
        timers = timers.toSorted((a, b) => a.at - b.at);
        if (!(timers[0]?.at <= end)) break;
        now = Math.max(now, timers[0].at);
        timers.shift().turn();
      }
      now = Math.max(now, end);
    },
  };
}

async function prepared(own, more) {
  const h = host(own);
  h.prepare(more);
  await h.until(1_500);
  return h;
}

describe('a module with prepare, commit and abort', () => {
  test('commits the prepared value once at T, despite duplicate messages', async () => {
    const h = await prepared({}, { verb: 'sync', payload: { text: 'go', context: 0 } });
    h.decide('COMMIT');
    h.prepare();
    h.decide('COMMIT');
    await h.until(T + 100);
    h.prepare();
    await h.until(T + 200);
    expect(h.calls('prepare')).toHaveLength(3);
    expect(h.calls('commit')).toEqual([0, 1, 2].map((agent) => `commit ${agent} at ${T} with prepare-${agent}`));
    expect(h.calls('abort')).toEqual([]);
    expect(h.outcomes()).toEqual({ committed: [0, 1, 2] });
    expect(h.answers.toSorted((a, b) => a.localeCompare(b))).toEqual(['commit-0', 'commit-1', 'commit-2']);
    expect([...h.columns.context]).toEqual(Array(3).fill(nextContext(0, 'go')));
    expect([...h.columns.depth, ...h.columns.calls]).toEqual(Array(6).fill(0));
  });

  test('reports when each commit was called', async () => {
    const h = await prepared({ commit: () => h.block(30) });
    h.decide('COMMIT');
    await h.until(T + 200);
    expect(h.offUs()).toEqual([0, 30_000, 60_000]);
  });

  test.for([
    ['no decision', () => {}, 'missed'],
    ['a decision that arrives after T', (h) => (h.block(501), h.decide('COMMIT')), 'missed'],
    ['the decision to abort', (h) => h.decide('ABORT'), 'aborted'],
  ])('has its abort function called after %s', async ([, decide, outcome]) => {
    const h = await prepared();
    decide(h);
    await h.until(T + 100);
    h.decide('COMMIT', T + 200);
    await h.until(T + 300);
    expect(h.calls('commit')).toEqual([]);
    expect(h.outcomes()).toEqual({ [outcome]: [0, 1, 2] });
    expect(h.calls('abort')).toEqual([0, 1, 2].map((agent) => expect.stringMatching(`^abort ${agent} .* with prepare-${agent}`)));
    expect(h.signals.map(({ aborted }) => aborted)).toEqual([true, true, true]);
  });

  test('an agent that is not prepared at T misses it, and releases what it prepares later', async () => {
    const slow = Promise.withResolvers();
    const h = await prepared({ prepare: ({ agent }) => (agent === 1 ? slow.promise : undefined) });
    h.decide('COMMIT');
    await h.until(T + 100);
    expect(h.outcomes()).toEqual({ committed: [0, 2], missed: [1] });
    expect(h.signals[1].aborted).toBe(true);
    expect(h.calls('abort')).toEqual([]);
    slow.resolve('late');
    await h.until(T + 200);
    expect(h.calls('commit').length).toBe(2);
    expect(h.calls('abort')).toEqual([`abort 1 at ${T + 100} with late`]);
  });

  test('halted agents do not commit, also if they were resumed before T', async () => {
    const h = await prepared();
    h.decide('COMMIT');
    h.twoPhase.drop((agent) => agent === 0, 'halted');
    h.columns.held[1] = 1; // the thread has not been told yet
    await h.until(T + 100);
    expect(h.outcomes()).toEqual({ committed: [2], missed: [0, 1] });
    expect(h.calls('abort').length).toBe(2);
  });

  test('a prepare that throws and a commit that throws or hangs fail only their agent', async () => {
    const h = await prepared({
      prepare: ({ agent }) => (agent === 0 ? Promise.reject('no') : undefined),
      commit: ({ agent }) => (agent === 1 ? Promise.reject(new Error('disk full')) : never()),
    });
    h.decide('COMMIT');
    await h.until(T + 100);
    h.forget();
    h.twoPhase.recount({ operation: 'o', owners: [1, 2, 7] });
    expect(h.outcomes()).toEqual({ failed: [1], nothing: [7] });
    h.forget();
    await h.until(T + ENDING_MS_MAX + 100);
    expect(h.outcomes()).toEqual({ failed: [2] });
    expect(h.signals[2].aborted).toBe(true);
    expect(h.calls('abort')).toEqual([]);
    expect(h.errors()).toEqual(['2: commit failed: the call did not return within its time limit']);
    expect(h.columns.calls[2]).toBe(1);
    expect(h.columns.abandoned[2]).toBe(1);
  });

  test('with an automatically chosen target time, commit receives that time and prepare does not', async () => {
    const times = [];
    const note = ({ at }) => void times.push(at);
    const h = await prepared({ prepare: note, commit: note }, { timing: 'decided-open', target: 60_000, runs: [0, 1] });
    h.decide('COMMIT');
    await h.until(T + 100);
    expect(h.calls('commit')).toEqual([`commit 0 at ${T} with prepare-0`]);
    expect(times).toEqual([undefined, T]);
  });

  test('a task without a target time commits as soon as it is prepared', async () => {
    const h = await prepared({}, { timing: 'at-once', target: 1_000, window_ms: 60_000, runs: [0, 1] });
    expect(h.calls('commit')).toEqual(['commit 0 at 1000 with prepare-0']);
    expect(h.outcomes()).toEqual({ committed: [0] });
  });
});

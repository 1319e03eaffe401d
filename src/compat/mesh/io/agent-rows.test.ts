import { beforeEach, describe, expect, test } from 'vitest';
import { mesh } from '../../../core/contracts/index.ts';
import { agentColumns } from './agent-columns.ts';
import { AgentRows, type RowsOptions } from './agent-rows.ts';
import { Deliveries } from './deliveries.ts';
import { ModuleCalls } from './module-calls.ts';
import type { HostReport } from './reports.ts';
import { contextText, nextContext } from './context.ts';
import { commitParked, type GateOrder } from './gate.ts';
import type { AgentCall, Work } from './work.ts';

let now = 0;
let calls: ModuleCalls;
let said: HostReport[] = [];
let soon: (() => void)[] = [];
let later: { readonly at: number; readonly turn: () => void }[] = [];
let armed = new Map<number, GateOrder>();

beforeEach(() => {
  [now, said, soon, later, armed] = [1_000, [], [], [], new Map()];
});

function rowsOf(work: Work = { ms: () => 0, call: null }, agents = 10): AgentRows {
  const columns = agentColumns(agents);
  columns.alive.fill(1);
  const clock = { now: () => now, later: (turn, ms) => void later.push({ at: now + ms, turn }) };
  calls = new ModuleCalls({ ...clock, columns, runAs: (_, run) => run(), onFault() {} });
  const options: RowsOptions = {
    ...clock,
    module: work.call && { calls, deliveries: new Deliveries(work.call, calls, clock.now, () => false) },
    onAnswers() {},
    columns,
    agents: Uint32Array.from({ length: agents }, (_, agent) => agent),
    work,
    committing: new Int32Array(1),
    say: (one) => {
      // Whatever is said keeps its contract.
      expect((one.contract as typeof mesh.PreparedEvent).explain(one.data)).toEqual([]);
      said.push(one);
    },
    gate: { arm: (order) => void armed.set(order.id, order), disarm: (id) => void armed.delete(id) },
    soon: (turn) => void soon.push(turn),
    machineAhead: () => 0,
  };
  return new AgentRows(options);
}

/** Time goes on; at T the gate commits who is parked, as its thread does. */
function until(rows: AgentRows, end: number): void {
  for (; now <= end; now += 1) {
    for (const turn of soon.splice(0)) turn();
    const due = later.filter(({ at }) => at <= now);
    later = later.filter(({ at }) => at > now);
    for (const { turn } of due) turn();
    for (const order of armed.values()) {
      if (order.at > now) continue;
      armed.delete(order.id);
      commitParked(order, rows.held, () => 40);
      rows.fired(order.id);
    }
  }
}

const prepare = (more: Partial<mesh.Prepare> = {}): mesh.Prepare => ({
  operation: 'o',
  epoch: 0,
  target: 1_100,
  window_ms: 10,
  sent: 999,
  verb: 'act',
  payload: { text: 'hello' },
  weight: 0,
  tokens: 0,
  runs: [0, 10],
  ...more,
});
const prepared = (): mesh.Prepared[] =>
  said.flatMap((one) => (one.contract === mesh.PreparedEvent ? [one.data as mesh.Prepared] : []));
const committed = (): mesh.Committed[] =>
  said.flatMap((one) => (one.contract === mesh.CommittedEvent ? [one.data as mesh.Committed] : []));
const agentsIn = (messages: readonly { readonly agents: readonly number[] }[]): number[] =>
  messages.flatMap(({ agents }) => agents);

describe("a host's mesh agents", () => {
  test('report all prepares in one message, and all commits in one at the target time', () => {
    const rows = rowsOf();
    rows.prepare(prepare(), 'root', 1_000);
    until(rows, 1_120);
    expect(prepared()).toHaveLength(1);
    expect(agentsIn(committed())).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
    expect(committed()[0]!.off_us[0]).toBe(40);
    expect(Math.max(...rows.depth)).toBe(0);
  });

  test('do not reply when they are dead or halted', () => {
    const rows = rowsOf();
    rows.alive[3] = 0;
    rows.held[4] = 1;
    rows.prepare(prepare(), 'root', 1_000);
    until(rows, 1_120);
    expect(agentsIn(committed())).toEqual([0, 1, 2, 5, 6, 7, 8, 9]);
  });

  test("a halt aborts an agent's call and prevents its commit, even if it is resumed before the target time", async () => {
    const call = ({ agent, signal }: AgentCall): unknown =>
      agent !== 2 ? 'done' : new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
    const rows = rowsOf({ ms: () => 0, call }, 3);
    rows.prepare(prepare({ runs: [0, 3] }), 'root', 1_000);
    until(rows, 1_010);
    await new Promise((resolve) => setImmediate(resolve)); // two are parked, one is at work
    rows.held.fill(1, 1);
    rows.drop((agent) => agent > 0);
    calls.cancel(({ agent }) => agent > 0, 'halted');
    rows.held.fill(0);
    await new Promise((resolve) => setImmediate(resolve));
    until(rows, 1_120);
    expect(agentsIn(committed())).toEqual([0]);
    expect(said.filter(({ contract }) => contract === mesh.ConflictEvent)).toEqual([]);
    expect([...rows.depth]).toEqual([0, 0, 0]);
  });

  test('an agent that is ready after the target time commits then and reports its delay', () => {
    const rows = rowsOf({ ms: (agent) => (agent === 7 ? 130 : 5), call: null });
    rows.prepare(prepare(), 'root', 1_000);
    until(rows, 1_200);
    const [onTime, late] = committed();
    expect(onTime!.agents).not.toContain(7);
    expect(late!.agents).toEqual([7]);
    expect(late!.off_us[0]).toBeGreaterThanOrEqual(30_000);
  });

  test('commit exactly once, from the event loop, if the thread that times commits stalls at the target time', () => {
    const rows = rowsOf();
    rows.prepare(prepare(), 'root', 1_000);
    until(rows, 1_050);
    const [gate] = [...armed.values()];
    armed.clear(); // its core stands still
    until(rows, 1_120);
    expect(agentsIn(committed())).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
    expect(committed()[0]!.off_us).toEqual(Array(10).fill(5_000));
    // And goes on.
    expect(commitParked(gate!, rows.held, () => 90_000)).toBe(0);
    rows.fired(gate!.id);
    expect(committed()).toHaveLength(1);
  });

  test('apply a broadcast, except for an agent that missed an earlier one, which reports a conflict', () => {
    const rows = rowsOf();
    rows.prepare(prepare({ verb: 'sync', payload: { text: 'one', context: 0 }, runs: [0, 9] }), 'root', 1_000);
    until(rows, 1_120);
    const first = nextContext(0, 'one');
    rows.prepare(
      prepare({ operation: 'p', verb: 'sync', payload: { text: 'two', context: first }, target: 1_300 }),
      'root',
      1_130,
    );
    until(rows, 1_320);
    expect(rows.context[0]).toBe(nextContext(first, 'two'));
    expect(rows.context[9]).toBe(0);
    const conflict = said.find((one) => one.contract === mesh.ConflictEvent)!.data as mesh.Conflicts;
    expect(conflict.conflicts).toMatchObject([{ agent: 9, type: 'CONTEXT_DIVERGENCE', expected: contextText(first) }]);
  });

  test("apply an operation's postponement and abort, and release an unneeded standby", () => {
    const rows = rowsOf();
    rows.prepare(prepare(), 'root', 1_000);
    rows.prepare(prepare({ runs: [2, 1], stands_for: [8] }), 'root', 1_000);
    until(rows, 1_050);
    rows.retime({ operation: 'o', epoch: 1, action: 'SLIDE', target: 1_200 });
    rows.retime({ operation: 'o', epoch: 1, action: 'STAND_DOWN', target: 1_200, agents: [2], stands_for: [8] });
    until(rows, 1_150);
    expect(committed()).toEqual([]);
    until(rows, 1_220);
    expect(agentsIn(committed()).filter((agent) => agent === 2)).toHaveLength(1);
    expect(committed()[0]!.epoch).toBe(1);
    rows.prepare(prepare({ operation: 'q', target: 1_400 }), 'root', 1_230);
    rows.retime({ operation: 'q', epoch: 0, action: 'ABORT', target: 1_400 });
    until(rows, 1_420);
    expect(committed().some(({ operation }) => operation === 'q')).toBe(false);
    expect(Math.max(...rows.depth)).toBe(0);
  });

  test('ignore a redelivered broadcast', () => {
    const rows = rowsOf();
    for (const operation of ['o', 'again']) {
      rows.prepare(prepare({ operation, verb: 'sync', payload: { text: 'one', context: 0 }, target: now + 100 }), 'root', now);
      until(rows, now + 200);
      expect(rows.context[0]).toBe(nextContext(0, 'one'));
    }
    expect(said.filter(({ contract }) => contract === mesh.ConflictEvent)).toEqual([]);
  });

  test('a reloaded agent loses its context and prepared work, and learns how many broadcasts were dropped', async () => {
    const seen: Pick<AgentCall, 'agent' | 'text' | 'context' | 'leftOut'>[] = [];
    const call = ({ agent, text, context, leftOut }: AgentCall): void => void seen.push({ agent, text, context, leftOut });
    const rows = rowsOf({ ms: () => 0, call }, 2);
    const tell = async (operation: string, payload: unknown, target: number): Promise<void> => {
      rows.prepare(prepare({ operation, verb: 'sync', payload, target, runs: [0, 2] }), 'root', now);
      until(rows, now + 10);
      await new Promise((resolve) => setImmediate(resolve));
    };
    await tell('o', { text: 'one', context: 0 }, 1_100);
    rows.restore({ id: 'r', agents: [1], context: nextContext(0, 'one'), reload: true });
    until(rows, 1_120);
    const one = nextContext(0, 'one');
    expect([...rows.context]).toEqual([one, 0]);
    expect(agentsIn(committed())).toEqual([0]);

    seen.length = 0;
    await tell('p', { texts: ['two', 'three'], context: one, left_out: 1 }, 1_200);
    until(rows, 1_220);
    const two = nextContext(one, 'two');
    expect(seen.filter(({ agent }) => agent === 1)).toEqual([
      { agent: 1, text: 'two', context: 0, leftOut: 1 },
      { agent: 1, text: 'three', context: two, leftOut: 0 },
    ]);
    expect(seen.find(({ agent }) => agent === 0)).toEqual({ agent: 0, text: 'two', context: one, leftOut: 0 });
    expect([...rows.context]).toEqual([nextContext(two, 'three'), nextContext(two, 'three')]);
  });

  test('an agent that throws on a redelivered broadcast skips it, and each error is logged', async () => {
    const call = ({ text }: AgentCall): void => {
      if (text === 'one') throw new Error('never');
    };
    const rows = rowsOf({ ms: () => 0, call }, 1);
    const payloads = [
      { text: 'one', context: 0 },
      { texts: ['one', 'two'], context: 0, left_out: 0 },
    ];
    for (const [i, payload] of payloads.entries()) {
      rows.prepare(prepare({ operation: `o${i}`, verb: 'sync', payload, target: now + 100, runs: [0, 1] }), 'root', now);
      until(rows, now + 10);
      await new Promise((resolve) => setImmediate(resolve));
      until(rows, now + 100);
      expect(rows.context[0]).toBe([0, nextContext(nextContext(0, 'one'), 'two')][i]);
    }
    const conflicts = said.flatMap((one) => (one.contract === mesh.ConflictEvent ? (one.data as mesh.Conflicts).conflicts : []));
    expect(conflicts.map(({ expected, received }) => `${expected}: ${received}`)).toEqual(['one: never', 'one: never']);
  });

  test("an agent's function receives the target time, and is aborted a second after the allowed lateness", async () => {
    const seen = [];
    const rows = rowsOf({ ms: () => 0, call: (call) => new Promise(() => void seen.push(call)) }, 1);
    rows.prepare(prepare({ runs: [0, 1] }), 'root', 1_000);
    until(rows, 2_100);
    expect(seen).toMatchObject([{ at: 1_100, signal: { aborted: false } }]);
    until(rows, 2_200);
    await new Promise((resolve) => setImmediate(resolve));
    until(rows, 2_300);
    expect(seen[0].signal.aborted).toBe(true);
    expect(rows.inHand(5)).toEqual([]);
    expect(rows.depth[0]).toBe(0);
    expect(said).toEqual([]);
  });

  test('a slow broadcast handler that finally returns counts as delivered, and one that hangs is skipped and reported', async () => {
    const slow = Promise.withResolvers();
    const rows = rowsOf({ ms: () => 0, call: ({ agent }) => (agent === 0 ? slow.promise : new Promise(() => {})) }, 2);
    const wait = async (ms) => {
      until(rows, now + ms);
      await new Promise((resolve) => setImmediate(resolve));
      until(rows, now + 20);
    };
    rows.prepare(prepare({ verb: 'sync', payload: { text: 'one', context: 0 }, runs: [0, 2] }), 'root', now);
    await wait(30_000);
    slow.resolve();
    await wait(0);
    await wait(35_000);
    const one = nextContext(0, 'one');
    expect([...rows.context]).toEqual([one, 0]);
    const payload = { texts: ['one'], context: 0, left_out: 0 };
    rows.prepare(prepare({ operation: 'p', verb: 'sync', payload, target: now, timing: 'at-once', runs: [1, 1] }), 'root', now);
    await wait(61_000);
    expect([...rows.context]).toEqual([one, one]);
    expect(said.flatMap(({ data }) => (data.agents ? [] : data.conflicts))).toMatchObject([
      { agent: 1, received: 'the call did not return within its time limit' },
    ]);
  });

  test('when asked again for results, report which agents committed and which never will, omitting those still working', () => {
    const rows = rowsOf({ ms: (agent) => (agent === 2 ? 5_000 : 5), call: null }, 5);
    rows.prepare(prepare({ runs: [0, 4] }), 'root', 1_000); // the last one never heard of it
    until(rows, 1_050);
    rows.alive[1] = 0; // ready, and gone before T
    until(rows, 1_150);
    said.length = 0;
    rows.recount({ operation: 'o', owners: [0, 1, 2, 4] }, 'root');
    expect(committed().map(({ agents, nothing }) => [agents, nothing])).toEqual([
      [[0], undefined],
      [[], [1, 4]],
    ]);
  });

  test("report what an agent's function is waiting for, and report an error that it throws as a conflict", async () => {
    let release = (): void => {};
    const call = ({ agent, waitingOn }: AgentCall): unknown => {
      if (agent === 1) throw new Error('no such file');
      waitingOn('GPU memory');
      return new Promise<string>((resolve) => (release = () => resolve('done')));
    };
    const rows = rowsOf({ ms: () => 0, call }, 2);
    rows.prepare(prepare({ runs: [0, 2], target: 5_000 }), 'root', 1_000);
    until(rows, 1_010);
    expect(rows.inHand(5)).toMatchObject([{ agent: 0, text: 'hello', waitingOn: 'GPU memory' }, { agent: 1 }]);
    release();
    await new Promise((resolve) => setImmediate(resolve));
    until(rows, 1_040);
    expect(prepared().flatMap(({ answers }) => answers ?? [])).toContain('done');
    const conflicts = said.flatMap((one) => (one.contract === mesh.ConflictEvent ? (one.data as mesh.Conflicts).conflicts : []));
    expect(conflicts).toMatchObject([{ agent: 1, received: 'no such file' }]);
  });
});

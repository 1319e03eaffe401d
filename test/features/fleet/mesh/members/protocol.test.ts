import { describe, expect, it } from 'vitest';
import { violationsIn } from './world-checker.ts';
import { World } from './world.ts';

/** Two nodes with skewed clocks: `a` has a1 and a2, and `b` has b1 and the given members. */
function mesh(extra = []) {
  const world = new World();
  world.startRoot(700);
  world.startNode('a', { delayMs: 5, offsetMs: -3_000 });
  world.startNode('b', { delayMs: 40, offsetMs: 9_000 });
  const a = world.startHost('a', [{ name: 'a1', labels: { zone: 'east' } }, 'a2'], {
    delayMs: 2,
    offsetMs: 123,
  });
  const b = world.startHost('b', [{ name: 'b1', takesMs: 200 }, ...extra], {
    delayMs: 10,
    offsetMs: -60_000,
  });
  world.run(3_000);
  return { world, a, b };
}

const outcomes = (result) =>
  Object.fromEntries(result.members.map(({ name, outcome }) => [name, outcome]));
const names = (members) => members.map(({ name }) => name);
const mean = (values) => values.reduce((sum, value) => sum + value) / values.length;
const untilStored = (world, id, part) => world.run(60_000, () => world.records.get(id)?.[part]);

describe('membership', () => {
  it('measures network delay and clock offset from the root through a node to each member, without calling its handlers', () => {
    const { world } = mesh();
    const [a1, , b1] = world.survey('a');
    expect(a1).toMatchObject({
      name: 'a1',
      node: 'a',
      class: 'A',
      prepareMs: null,
      state: 'active',
    });
    expect(b1).toMatchObject({ name: 'b1', node: 'b', class: 'B' });
    expect(b1.delayMs).toBeCloseTo(50, 1);
    expect(b1.clockOffsetMs).toBeCloseTo(-60_700, 1);
    expect(b1.clockBoundMs).toBeCloseTo(50, 0);
    expect(world.calls).toEqual([]);
    world.act('a');
    expect(world.survey('a', { members: ['b1'] })).toMatchObject([{ prepareMs: 200, class: 'C' }]);
  });

  it('refuses a name that the node already has, and frees it when its member leaves', () => {
    const { world, a } = mesh();
    const second = world.startHost('a', ['a1', 'a3']);
    world.run(100);
    expect(second.taken).toEqual(['a1']);
    a.input({ type: 'leave', name: 'a1' });
    world.run(100);
    expect(names(world.survey('b'))).toEqual(['a2', 'a3', 'b1']);
    expect(world.startHost('a', ['a1']).taken).toEqual([]);
    world.run(100);
    expect(names(world.survey('b'))).toContain('a1');
  });

  it('drops the members of a silent host, and gets them back after its coordinator restarts', () => {
    const { world, a } = mesh();
    a.isAlive = world.nodes.get('b').isAlive = false;
    world.startNode('b');
    world.run(12_000);
    expect(names(world.survey('a'))).toEqual(['b1']);
  });

  it('selects by contract, label and name, and counts a requested name that is absent', () => {
    const { world } = mesh([{ name: 'other', actions: ['drain'] }]);
    expect(outcomes(world.act('a', { action: 'drain' }))).toEqual({ other: 'committed' });
    expect(outcomes(world.act('a', { labels: { zone: 'east' } }))).toEqual({ a1: 'committed' });
    const result = world.act('a', { members: ['a2', 'b1', 'nobody'] });
    expect(outcomes(result)).toEqual({ a2: 'aborted', b1: 'aborted', nobody: 'missed' });
    expect(world.callsOf(result.id, 'prepare')).toEqual([]);
    expect(world.act('a', { action: 'none' })).toMatchObject({
      decision: 'abort',
      reason: 'no active member matches',
    });
  });

  it.each([[null], [{ session: 1 }], [{ session: 's', pong: [1] }], [{ session: 's', seq: -1 }]])(
    'drops a host that sends %j',
    (frame) => {
      const { world, a } = mesh();
      world.nodes.get('a').input({ type: 'host-frame', host: a.key, frame });
      expect(world.answer(({ type }) => type === 'drop-host')).toMatchObject({
        host: a.key,
        reason: 'it sent an invalid frame',
      });
    },
  );

  it('drops a host that registers an invalid member', () => {
    const { world } = mesh();
    world.startHost('a', [{ name: 'bad', pool: -1 }]);
    expect(world.answer(({ type }) => type === 'drop-host').reason).toBe(
      'it sent an invalid message',
    );
    expect(world.act('a').counts.committed).toBe(3);
  });
});

describe('an operation', () => {
  it('commits at one instant on skewed clocks, with nothing known beforehand', () => {
    const { world } = mesh();
    const result = world.act('b');
    expect(result.counts).toMatchObject({
      invited: 3,
      prepared: 3,
      committed: 3,
      inWindow: 3,
      uncertain: 1,
    });
    for (const { at } of world.callsOf(result.id, 'commit')) {
      expect(world.root.clockAt(at) - result.at).toBeCloseTo(0, 1);
    }
  });

  it('needs no root in an embedded fleet', () => {
    const world = new World('1', { hasRoot: false });
    world.startNode('only');
    world.startHost('only', ['x', 'y']);
    world.run(5);
    expect(world.act('only').counts).toMatchObject({ committed: 2, inWindow: 2, uncertain: 0 });
    expect(world.framesAtRoot).toBe(0);
  });

  it('prepares immediately for a distant target time, regardless of measured lead times', () => {
    const { world } = mesh([{ name: 'slow', takesMs: 10_000 }]);
    const leads = () => {
      const result = world.act('a', { at: world.root.clock() + 100_000, quorum: 1 });
      expect(result.counts.inWindow).toBe(4);
      return Object.fromEntries(
        world
          .callsOf(result.id, 'prepare')
          .map(({ name, at }) => [name, result.at - world.root.clockAt(at)]),
      );
    };
    const cold = leads();
    expect(cold.b1).toBeGreaterThan(99_000);
    expect(cold.slow).toBeGreaterThan(99_000);
    expect(leads().b1).toBeGreaterThan(99_000);
  });

  it('waits minutes for a member whose prepare is known to take that long', () => {
    const { world } = mesh([{ name: 'slow', takesMs: 150_000 }]);
    world.act('a', { timeoutMs: 200_000 });
    expect(world.act('a').counts.committed).toBe(4);
  });

  it('is aborted before any member prepares if the target time is too soon', () => {
    const { world } = mesh();
    const result = world.act('a', { at: world.root.clock() + 200 });
    expect(result).toMatchObject({
      decision: 'abort',
      reason: expect.stringContaining('a decision needs'),
    });
    expect(world.calls).toEqual([]);
  });

  it('aborts every member without a quorum, and when it is cancelled', () => {
    const { world } = mesh([
      { name: 'bad', does: { prepare: 'throw', message: 'x'.repeat(5_000) } },
    ]);
    const result = world.act('a');
    expect(outcomes(result)).toEqual({
      a1: 'aborted',
      a2: 'aborted',
      b1: 'aborted',
      bad: 'failed',
    });
    expect(result.members.at(-1).reason).toMatch(/^x{1000}\.\.\. \(5000 characters\)$/);
    expect(world.callsOf(result.id, 'abort')).toHaveLength(4);
    const id = world.ask('a', { quorum: 0.5, at: world.root.clock() + 60_000 });
    world.run(1_000);
    world.nodes.get('a').input({ type: 'cancel', id });
    expect(world.resultOf(id)).toMatchObject({
      decision: 'abort',
      reason: 'the caller cancelled it',
    });
  });

  it.each([
    [{ prepare: 'throw' }, 'failed', 'quarantined'],
    [{ prepare: 'hang' }, 'missed', 'quarantined'],
    [{ commit: 'throw' }, 'failed', 'quarantined'],
    [{ commit: 'hang' }, 'unknown', 'quarantined'],
    [{ prepare: 'refuse' }, 'aborted', 'active'],
    [{ commit: 'refuse' }, 'aborted', 'active'],
  ])(
    'continues without a member with the behaviour %j, which counts as %s and ends up %s',
    (does, outcome, state) => {
      const { world } = mesh([{ name: 'bad', does }]);
      const act = () => world.act('a', { quorum: 0.5, timeoutMs: 5_000 });
      for (let i = 0; i < 3; i++) {
        expect(outcomes(act())).toEqual({
          a1: 'committed',
          a2: 'committed',
          b1: 'committed',
          bad: outcome,
        });
      }
      expect(world.survey('a', { members: ['bad'] })).toMatchObject([{ state }]);
      const quarantined = state === 'quarantined' ? 1 : 0;
      expect(act().counts).toMatchObject({ invited: 4 - quarantined, quarantined });
      expect(world.survey('a', {}, true)).toHaveLength(quarantined);
      expect(act().counts.invited).toBe(4);
    },
  );

  it('counts a member as missed if the decision reaches it after T, and then allows more time', () => {
    const { world, b } = mesh();
    const act = () => {
      const id = world.ask('a');
      untilStored(world, id, 'decision');
      b.delayMs = 300;
      world.after(100, () => (b.delayMs = 10));
      world.loss = 1;
      world.after(200, () => (world.loss = 0));
      return world.resultOf(id);
    };
    const first = act();
    expect(outcomes(first).b1).toBe('missed');
    expect(names(world.callsOf(first.id, 'abort'))).toContain('b1');
    expect(outcomes(act()).b1).toBe('committed');
  });

  it('sends the decision early to a member that waits for the target time itself', () => {
    const { world } = mesh();
    world.startHost('a', ['early'], { commitLeadMs: 30 });
    world.run(100);
    expect(world.act('a', { members: ['early'] }).members[0].lateMs).toBeCloseTo(-30, 1);
  });

  it('answers a repeated idempotency key with the same result, and refuses it for another payload', () => {
    const { world } = mesh();
    const first = world.act('a', { id: 'key' });
    expect(world.act('b', { id: 'key' })).toEqual(first);
    expect(world.act('b', { id: 'key', payload: 1 })).toMatchObject({ failure: 'conflict' });
    expect(world.callsOf('key', 'commit')).toHaveLength(3);
  });

  it('fails and commits nothing if the decision cannot be stored', () => {
    const { world } = mesh();
    const id = world.ask('a', { timeoutMs: 2_000 });
    untilStored(world, id, 'begin');
    world.storeFailures = 1;
    expect(world.resultOf(id)).toMatchObject({
      failure: 'storage',
      message: expect.stringContaining('disk full'),
    });
    expect(world.callsOf(id, 'commit').length).toBe(0);
    expect(world.callsOf(id, 'abort').length).toBe(3);
  });

  it('commits 99 % of slow members on time, with under half the waiting that a worst-case target time would need', () => {
    const world = new World('wide', { jitter: 0.1, driftPpm: 50 });
    const { random } = world;
    const arrivals = [];
    world.startRoot();
    for (const [node, delayMs] of Object.entries({ a: 2, b: 50, c: 150, d: 250 })) {
      world.startNode(node, { delayMs, offsetMs: random.below(5_000) });
      for (const hostDelayMs of [3, 250]) {
        const members = Array.from({ length: 300 }, (_, i) => {
          const usualMs = i % 30 === 0 ? 3_000 : 10 + random.below(200);
          arrivals.push(delayMs + hostDelayMs + usualMs);
          return {
            name: `${hostDelayMs}-${i}`,
            takesMs: () => usualMs * (0.9 + 0.2 * random.unit()),
          };
        });
        world.startHost(node, members, { delayMs: hostDelayMs, offsetMs: -random.below(5_000) });
      }
    }
    world.run(5_000);
    world.act('a', { quorum: 1 });
    const result = world.act('a');
    const inside = world
      .callsOf(result.id, 'commit')
      .filter(({ at }) => Math.abs(world.root.clockAt(at) - result.at) <= 50);
    expect(inside.length).toBeGreaterThanOrEqual(0.99 * 2_400);
    expect(result.counts.uncertain).toBeGreaterThan(0);
    const waitedMs = mean(
      world.callsOf(result.id, 'prepared').map(({ at }) => result.at - world.root.clockAt(at)),
    );
    expect(waitedMs).toBeLessThan((1.1 * Math.max(...arrivals) - mean(arrivals)) / 2);
    expect(violationsIn(world, new Map([[result.id, 0.95]]))).toEqual([]);
  });
});

describe('after a failure', () => {
  it.each([
    ['an automatic T', undefined, 3],
    ['a fixed T', 30_000, 3],
    ['no plan sent yet', 30_000, 0],
  ])(
    'a new root with another clock finishes an undecided operation with %s',
    (_, aheadMs, preparing) => {
      const { world } = mesh();
      const old = world.root;
      const at = aheadMs && old.clock() + aheadMs;
      const id = world.ask('a', { quorum: 1, at });
      untilStored(world, id, 'begin');
      if (preparing > 0) world.run(60_000, () => world.callsOf(id, 'prepare').length === preparing);
      old.isAlive = false;
      expect(world.records.get(id).decision).toBeUndefined();
      world.startRoot(-50_000);
      const result = world.resultOf(id);
      expect(result).toMatchObject({
        at: at ?? expect.any(Number),
        counts: { committed: 3, inWindow: 3 },
      });
      for (const commit of world.callsOf(id, 'commit')) {
        expect(old.clockAt(commit.at) - result.at).toBeCloseTo(0, 1);
      }
      expect(violationsIn(world, new Map([[id, 1]]))).toEqual([]);
    },
  );

  it.each([
    ['the caller cancelled it', (world, id) => world.nodes.get('b').input({ type: 'cancel', id })],
    [
      'the root changed before the decision',
      (world, id) => delete world.records.get(id).begin.terms,
    ], // an earlier release's record
  ])('a new root aborts with the reason: %s', (reason, meanwhile) => {
    const { world } = mesh();
    const id = world.ask('b', { members: ['sector/a'] });
    world.run(60_000, () => world.callsOf(id, 'prepare').length === 2);
    world.root.isAlive = false;
    meanwhile(world, id);
    world.startRoot(-50_000);
    expect(world.resultOf(id)).toMatchObject({ reason, counts: { aborted: 2 } });
  });

  it('a new root with another clock delivers a stored, unsent decision for the original target time', () => {
    const { world } = mesh();
    const old = world.root;
    const id = world.ask('a', { at: old.clock() + 5_000 });
    world.run(60_000, () => world.callsOf(id, 'prepared').length === 3);
    world.run(52);
    old.isAlive = false;
    world.startRoot(-50_000);
    const result = world.resultOf(id);
    expect(result.counts).toMatchObject({ committed: 3, inWindow: 3 });
    for (const { at } of world.callsOf(id, 'commit')) {
      expect(old.clockAt(at) - result.at).toBeCloseTo(0, 1);
    }
  });

  it('sectors that lose the root still commit a decided action, run local actions, and report once the root is back', () => {
    const { world } = mesh();
    const id = world.ask('a');
    untilStored(world, id, 'decision');
    world.run(1);
    world.root.isAlive = false;
    world.run(30_000);
    expect(world.callsOf(id, 'commit')).toHaveLength(3);
    expect(names(world.survey('a'))).toEqual(['a1', 'a2']);
    expect(outcomes(world.act('a', { local: true }))).toEqual({ a1: 'committed', a2: 'committed' });
    expect(world.act('b', { timeoutMs: 1_000 })).toMatchObject({
      failure: 'timeout',
      message: expect.stringContaining('did not start'),
    });
    world.startRoot();
    expect(world.resultOf(id).counts).toMatchObject({ committed: 3, unknown: 0 });
  });

  it.each(['node', 'host'])(
    'the members of a %s that dies after the commit decision get the outcome "unknown"',
    (kind) => {
      const { world, b } = mesh();
      const id = world.ask('a');
      untilStored(world, id, 'decision');
      world.run(60);
      (kind === 'host' ? b : world.nodes.get('b')).isAlive = false;
      expect(world.resultOf(id)).toMatchObject({
        counts: { invited: 3, committed: 2, unknown: 1 },
        unreachable: kind === 'node' ? ['b'] : [],
      });
    },
  );

  it('a node that does not answer prevents a quorum of all', () => {
    const { world } = mesh();
    world.nodes.get('b').isAlive = false;
    expect(world.act('a', { quorum: 1 })).toMatchObject({ decision: 'abort', unreachable: ['b'] });
    expect(world.act('a')).toMatchObject({
      decision: 'commit',
      unreachable: ['b'],
      counts: { invited: 2 },
    });
  });
});

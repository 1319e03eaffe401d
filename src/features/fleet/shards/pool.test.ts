import assert from 'node:assert/strict';
import { expect, it } from 'vitest';
import { Pool } from './pool.ts';

/**
 * Drives a pool as the flow actor does, with random arrivals, incidents, commands, halts, budgets
 * and restarts.
 */
function simulate(seed: number) {
  let state = seed;
  const draw = (below: number) =>
    Math.floor(((state = (state * 48_271) % 2_147_483_647) / 2_147_483_647) * below);
  for (let skipped = 0; skipped < 3; skipped++) draw(1);
  const min = draw(3);
  const rules = {
    hasRoles: true,
    min,
    max: min + 1 + draw(4),
    concurrency: 1 + draw(3),
    growAfterMs: 20,
    retireAfterMs: 100,
  };
  const [running, queue, decisions, stopped] = [[], [], [], []];
  let [now, waiting, backlogSince, isHalted, isOverBudget] = [0, 0, 0, false, false];
  let [record, wakesAt] = [null, null];
  const out = {
    audit({ body }) {
      decisions.push({ ...body, now });
      if (body.scale === 'spawn') expect(isOverBudget).toBe(false);
      if (body.why.startsWith('work has waited')) {
        expect(now - backlogSince).toBeGreaterThanOrEqual(rules.growAfterMs);
      }
    },
  };
  const turn = () => ({ context: { now }, out, isOverBudget });
  const runs = () =>
    Array.from({ length: waiting }, (_, at) => ({ type: `t${(at * waiting) % 3}`, priority: 0 }));
  const grant = () => {
    for (
      let name;
      waiting > 0 && (name = pool.choose(runs(), out)?.instance) !== undefined;
      waiting--
    ) {
      assert.ok(record.instances.some((one) => !one.isDraining && one.role === undefined));
      assert.equal(record.instances.find((one) => one.name === name).isDraining, undefined);
      pool.count(name, 1);
      running.push(name);
      assert.ok(running.filter((one) => one === name).length <= rules.concurrency);
    }
  };
  const host = {
    isOwner: true,
    waiting: runs,
    isScalerBusy: () => queue.length > 0,
    notify: (notice) => queue.push(notice),
    grant,
    wakeAt: (at) => (wakesAt = at),
    save: (saved) => (record = saved),
  };
  let pool = new Pool('s', rules, host);
  const tick = () => {
    now += 5;
    pool.review(turn());
    grant();
    const request = isHalted ? undefined : queue.shift();
    if (request?.do === 'stop') stopped.push(request.instance);
    if (request !== undefined) pool.apply(request, turn());
    pool.review(turn());
    if (waiting === 0) backlogSince = now;
    assert.ok(record.instances.length <= rules.max);
    assert.ok(record.instances.filter((one) => !one.isDraining).length >= min);
    assert.ok(!running.some((name) => stopped.includes(name)));
  };
  const finish = () => running.splice(draw(running.length), 1).map((name) => pool.count(name, -1));
  for (let step = 0; step < 200; step++) {
    const event = draw(40);
    if (event < 6) {
      waiting += 1 + draw(4);
    } else if (event < 25) {
      finish();
    } else if (event === 25) {
      isHalted = !isHalted;
    } else if (event === 26) {
      isOverBudget = !isOverBudget;
    } else if (event < 29) {
      queue.push({ do: 'incident', incident: `i${draw(2)}`, isOpen: event === 27 });
    } else if (event < 31) {
      queue.push({ do: event === 29 ? 'spawn' : 'retire', reason: 'operator' });
    } else if (event === 31 && record !== null) {
      pool = new Pool('s', rules, host);
      pool.load(record);
      for (const name of running) pool.count(name, 1);
      wakesAt = null;
    }
    tick();
  }
  [isHalted, isOverBudget] = [false, false];
  queue.push(...['i0', 'i1'].map((incident) => ({ do: 'incident', incident, isOpen: false })));
  const isBusy = () => waiting + running.length + queue.length > 0 || wakesAt !== null;
  for (let step = 0; step < 500 && isBusy(); step++) {
    finish();
    tick();
  }
  // All work is done, the shard is back at its minimum, and nothing more is scheduled.
  expect(waiting).toBe(0);
  expect(running).toEqual([]);
  expect(queue).toEqual([]);
  expect(wakesAt).toBeNull();
  expect(record.instances.length).toEqual(min);
  expect(stopped.toSorted((a, b) => a.localeCompare(b))).toEqual(
    decisions
      .flatMap(({ scale, instance }) => (scale === 'retire' ? [instance] : []))
      .toSorted((a, b) => a.localeCompare(b)),
  );
  for (const [at, { why, now: time }] of decisions.entries()) {
    if (why.startsWith('load was low')) {
      expect(time - (decisions[at - 1]?.now ?? 0)).toBeGreaterThanOrEqual(rules.retireAfterMs);
    }
  }
  return decisions;
}

it('an autoscaled shard pool stays within its limits, drains instances before stopping them, and settles at its minimum', () => {
  const reasons = Array.from({ length: 30 }, (_, seed) => simulate(seed + 1)).flatMap((all) =>
    all.map(({ why }) => why),
  );
  expect(new Set(reasons).size).toBe(6);
  expect(simulate(7)).toEqual(simulate(7));
});

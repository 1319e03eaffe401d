/** Properties of routing over seeded pools of busy, rate-limited and crashing agents. */
import { describe, expect, it } from 'vitest';
import type { work } from '../../../../src/features/runs/contracts/index.ts';
import { Estimates } from '../../../../src/features/runs/plan/core/routing/estimates.ts';
import { viableAgents } from '../../../../src/features/runs/plan/core/routing/ranking.ts';
import { seededRandom } from '../../../../src/core/kernel/index.ts';
import { scaled, SEED, tiered } from '../../../seeds.ts';
import { type ScriptedAgent, ScriptedPool, task, type Workload } from './scripted-pool.ts';

const SEEDS = Array.from({ length: scaled(tiered(12, 40), 3000) }, (_, n) => `${SEED}/${n}`);
const CRASHES_UNTIL_PAUSE = 8;

function drawWorkload(
  seed: string,
  hasOutages = true,
): Workload & { readonly routing: work.Routing } {
  const random = seededRandom(`workload/${seed}`);
  const one = <T>(...items: readonly T[]): T => items[random.below(items.length)]!;
  const agents = Array.from({ length: 2 + random.below(3) }, (_, i): ScriptedAgent => {
    const outages = { rateLimited: one(0, 0, 0.3), crashes: one(0, 0, 0.2, 1) };
    return {
      name: `agent${i}`,
      price: one(null, 0, 0.1, 0.4, 1.5),
      skill: one(0.2, 0.6, 0.9, 2),
      capabilities: i === 0 ? ['sql', 'rust'] : one([], ['sql'], ['rust'], ['sql', 'rust']),
      ms: one(10_000, 60_000, 300_000),
      ...(random.chance(0.6) ? { atOnce: one(1, 2) } : {}),
      ...(hasOutages ? outages : {}),
    };
  });
  const tasks: work.TaskSpec[] = [];
  for (let n = 5 + random.below(20); n > 0; n--) {
    const needs = tasks.filter(() => random.chance(0.06)).map(({ id }) => id);
    const demand = one(
      {},
      {},
      {},
      { capabilities: ['sql'] },
      { capabilities: ['sql', 'rust'] },
      { agent: one(...agents).name },
    );
    tasks.push(task(`t${tasks.length}`, { needs, ...demand }));
  }
  const senior = random.chance(0.4)
    ? { senior: { agent: agents.at(-1)!.name, reserved: random.chance(0.5) } }
    : {};
  const limits = { agentsMax: 1 + random.below(6), attemptsMax: one(1, 2, 3, 3, 5) };
  return { seed, agents, tasks, limits, routing: { strategy: 'adaptive', ...senior } };
}

function isCapable(agent: work.AgentSpec, { capabilities = [] }: work.TaskSpec): boolean {
  return capabilities.every((name) => agent.card!.capabilities.includes(name));
}

/**
 * Ready tasks that wait although a slot is free and a capable agent is idle. The deliberate
 * exceptions: a task that names its agent or waits for the senior one, a reserved senior agent, an
 * agent that usually fails such tasks, and the last attempt at a task, which waits for a strong
 * agent.
 */
function needlessWaits(pool: ScriptedPool): string[] {
  const { run, tasks } = pool.view;
  const { agents, limits, routing } = run.spec;
  const running = tasks.filter(({ state }) =>
    ['preparing', 'working', 'taking', 'vetting'].includes(state),
  );
  if (run.phase !== 'working' || running.length >= limits.agentsMax) return [];
  const attempts = tasks.flatMap((one) => one.attempts);
  const isIdle = ({ name }: work.AgentSpec): boolean =>
    running.filter((one) => one.attempts.at(-1)!.agent === name).length <
      (limits.agents?.find((own) => own.name === name)?.atOnce ?? Infinity) &&
    (pool.timers.get(`rate-limit/${name}`) ?? 0) <= pool.now &&
    attempts.filter(({ agent, outcome }) => agent === name && outcome === 'agent-failed').length <
      CRASHES_UNTIL_PAUSE;
  const regular = agents.filter(
    ({ name }) => routing?.senior?.reserved !== true || name !== routing.senior.agent,
  );
  return tasks.flatMap(({ spec, state, failures }) => {
    if (
      state !== 'ready' ||
      spec.agent !== null ||
      failures >= Math.max(1, limits.attemptsMax - 1)
    ) {
      return [];
    }
    const capable = regular.filter((agent) => isCapable(agent, spec));
    const able = new Set(
      viableAgents(new Estimates(agents, tasks).forTask(capable, spec)).map(({ agent }) => agent),
    );
    return capable
      .filter((agent) => able.has(agent.name) && isIdle(agent))
      .map(({ name }) => `${spec.id} waits while ${name} is idle`);
  });
}

function waitsIn(workload: Workload): {
  readonly pool: ScriptedPool;
  readonly waits: readonly string[];
} {
  const waits: string[] = [];
  const pool = new ScriptedPool(workload).run((now) => waits.push(...needlessWaits(now)));
  return { pool, waits };
}

describe('under any pool of agents', () => {
  it('no ready task waits while a capable agent is idle', () => {
    let stolen = 0;
    for (const seed of SEEDS) {
      const { pool, waits } = waitsIn(drawWorkload(seed));
      expect(waits, `seed ${seed}`).toEqual([]);
      stolen += pool.ledger.filter(({ routed }) => routed === 'stolen').length;
    }
    expect(stolen).toBeGreaterThan(SEEDS.length);
  });

  it('round robin without work stealing leaves ready tasks waiting', () => {
    const waits = SEEDS.slice(0, 20).flatMap(
      (seed) => waitsIn({ ...drawWorkload(seed), routing: { strategy: 'round-robin' } }).waits,
    );
    expect(waits).not.toEqual([]);
  });

  it('every attempt is by a capable agent, within the limit on attempts, and has its reason in the ledger', () => {
    for (const seed of SEEDS) {
      const workload = drawWorkload(seed);
      const { view, ledger } = new ScriptedPool(workload).run();
      const { agents, limits } = view.run.spec;
      const { senior } = workload.routing;
      expect(view.run.reason, `seed ${seed}`).toMatch(/^(?:done|agent-failing|quota)$/);
      for (const { spec, attempts, state } of view.tasks) {
        const capable = agents.filter(
          (agent) => isCapable(agent, spec) && (spec.agent ?? agent.name) === agent.name,
        );
        for (const { agent, fence, route } of attempts) {
          expect(capable.map(({ name }) => name)).toContain(agent);
          expect(ledger).toContainEqual({
            run: '1',
            task: spec.id,
            fence,
            agent,
            routed: route!.rule,
            detail: route!.detail,
          });
        }
        const failed = attempts.filter(
          ({ outcome }) => outcome === 'refused' || outcome === 'agent-failed',
        );
        const hasSenior = spec.agent === null && capable.some(({ name }) => name === senior?.agent);
        const allowed = limits.attemptsMax + (hasSenior ? 1 : 0);
        expect(failed.length).toBeLessThanOrEqual(allowed);
        if (state !== 'open') continue;
        expect(failed.length, `seed ${seed}`).toEqual(allowed);
        expect(failed.at(-1)!.route!.rule === 'senior', `seed ${seed}`).toEqual(hasSenior);
      }
    }
  });

  it('an actor that is reloaded from its records makes the same choices', () => {
    // The hash of the records covers the run's account of its time, which leaves out the interval
    // that a reload interrupts.
    const choices = ({ ledger }) =>
      JSON.parse(JSON.stringify(ledger, (name, value) => (name === 'records' ? undefined : value)));
    for (const seed of SEEDS.slice(0, SEEDS.length / 4)) {
      const workload = drawWorkload(seed, false); // backoff and pauses are not stored
      expect(choices(new ScriptedPool(workload).run((pool) => pool.reload()))).toEqual(
        choices(new ScriptedPool(workload).run()),
      );
    }
  });
});

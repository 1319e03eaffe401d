/**
 * Three nodes under load, while PostgreSQL fails over to standbys that mostly lack the last
 * commits.
 *
 *     SKEIN_CHAOS_ROUNDS=20 npx vitest run test/chaos/cluster/failover/failover.test.ts
 *
 * SKEIN_CHAOS_SEED repeats the purchases and faults of a run, though not its timing.
 * SKEIN_CHAOS_PLAN fixes a part of every round's plan, as in
 * `standby=lagging,erasure=no,node=none,load=gap`. SKEIN_CHAOS_PATIENCE_MS shortens the wait for
 * lost work.
 */
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { hasNats } from '../../../runtime/nats/server.ts';
import { hasPostgres } from '../../../runtime/postgres/server.ts';
import { scaled, SEED } from '../../../seeds.ts';
import { hasNamespaces } from '../network.ts';
import { deal, seeded } from '../workload.ts';
import { LEASE_MS, PARTITIONS, World } from '../world.ts';
import { checkProgress, checkSafety } from './checker.ts';
import { Round } from './round.ts';

const ROUNDS = Number(process.env.SKEIN_CHAOS_ROUNDS ?? scaled(3, 20));

/**
 * A node whose lease has expired reloads its partitions anyway. One that keeps its lease also keeps
 * a memory that is ahead of the database, so the first lease outlasts the lag and the outage even
 * on a busy machine.
 */
const OUTAGES = [
  { name: 'within a lease', leaseMs: 60_000, isSilent: false },
  { name: 'from a primary that vanishes', leaseMs: LEASE_MS, isSilent: true },
];

/**
 * A round draws one card from each deck. A lost erasure alone reveals the failover, so some lags
 * have none.
 */
const DECKS = [
  ['standby=lagging,erasure=no', 'standby=lagging,erasure=yes', 'standby=current,erasure=yes'],
  ['node=none', 'node=none', 'node=kill', 'node=pause'],
  ['load=steady', 'load=steady', 'load=gap'],
];

function planRound(round) {
  const fixed = process.env.SKEIN_CHAOS_PLAN?.split(',') ?? [];
  for (const setting of fixed) {
    expect(DECKS.join().split(','), 'SKEIN_CHAOS_PLAN').toContain(setting);
  }
  const drawn = DECKS.flatMap((deck, index) =>
    deal(deck, round, seeded(`deck ${index} ${SEED}`))
      .at(-1)
      .split(','),
  );
  return {
    round,
    ...Object.fromEntries([...drawn, ...fixed].map((setting) => setting.split('='))),
  };
}

function describeFailure(world, error) {
  const entries = world.history.read();
  const last = (kind) => entries.findLast((entry) => entry.kind === kind);
  // Without an audit in this round, all of its purchases would look lost.
  const isAudited = last('audit')?.at > last('round')?.at;
  return [
    error.message,
    `SKEIN_CHAOS_SEED=${SEED}, plan ${JSON.stringify(last('round')?.plan)}`,
    `history and logs: ${world.keepLogs()}`,
    `last rejected request: ${JSON.stringify(last('rejected')) ?? 'none'}`,
    ...checkSafety(entries),
    ...checkProgress(entries).filter(
      (violation) => isAudited || violation.startsWith('unanswered'),
    ),
  ].join('\n');
}

describe.skipIf(!hasPostgres || !hasNats || !hasNamespaces)(
  'with PostgreSQL, NATS and root, a cluster whose database standby lags',
  () => {
    it.for(OUTAGES)(
      `keeps its guarantees over ${ROUNDS} failovers $name`,
      { timeout: (ROUNDS + 2) * 300_000 },
      async ({ leaseMs, isSilent }) => {
        const plans = Array.from({ length: ROUNDS }, (_, index) => ({
          ...planRound(index + 1),
          isSilent,
        }));
        const world = new World({
          fleet: join(import.meta.dirname, 'fleet.ts'),
          client: join(import.meta.dirname, 'client.ts'),
          hasJetStream: true,
          leaseMs,
        });
        onTestFinished(() => world.close(), 120_000);

        try {
          await world.start([[], [], []]);
          await world.balanced();
          const users = [];
          for (const plan of plans) {
            world.history.add('round', { plan, time: new Date() });
            const round = new Round(world, plan, seeded(`round ${plan.round} ${SEED}`));
            await round.run();
            users.push(...round.users);
            expect(checkSafety(world.history.read()).length, 'violations').toBe(0);
          }

          await world.order('readStates', users);
          await world.order('readExports', users);
          expect(checkSafety(world.history.read()).length, 'violations').toBe(0);
          const [auditor] = world.nodes;
          const { notes } = JSON.parse(
            await world.skein(auditor, 'status', '--dismiss-loss', '--json'),
          );
          const losses = notes.filter((note) => note.startsWith('dismissed'));
          expect(losses.length).toBeGreaterThanOrEqual(
            plans.filter(({ standby }) => standby === 'lagging').length,
          );
          const { sound, ledgers } = JSON.parse(await world.skein(auditor, 'verify', '--json'));
          expect(sound).toBe(true);
          expect(ledgers).toHaveLength(PARTITIONS);
        } catch (error) {
          throw new Error(describeFailure(world, error), { cause: error });
        }
      },
    );
  },
);

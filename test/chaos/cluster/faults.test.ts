/**
 * A cluster under faults, judged by an independent checker. The full form has 10,000 tickets and
 * 100 faults:
 *
 *     SKEIN_SOAK=1 npx vitest run test/chaos/cluster/faults.test.ts
 *
 * SKEIN_CHAOS_SEED repeats the tickets and faults of a run, though not its timing.
 */
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { hasNats } from '../../runtime/nats/server.ts';
import { hasPostgres } from '../../runtime/postgres/server.ts';
import { scaled, SEED } from '../../seeds.ts';
import { check, checkSafety } from './checker.ts';
import { FAULTS, inject } from './faults.ts';
import { now } from './history.ts';
import { hasNamespaces } from './network.ts';
import { deal, seeded, Workload } from './workload.ts';
import { PARTITIONS, World } from './world.ts';
import { FROM_SOURCE } from '../../support/cli.ts';

const KINDS = Object.keys(FAULTS);
const [FAULT_COUNT, TICKETS_PER_FAULT] = scaled([KINDS.length, 40], [100, 100]);

/** A failure also says what the checker and the logs have so far. */
async function inWorld(nodeOptions, run) {
  const world = new World();
  onTestFinished(() => world.close(), 120_000);
  try {
    await world.start(nodeOptions);
    await run(world, new Workload(world, SEED));
  } catch (error) {
    const entries = world.history.read();
    const last = JSON.stringify(entries.findLast(({ kind }) => kind === 'fault'));
    console.error(
      [`seed ${SEED}, last fault ${last}`, ...check(entries).slice(0, 20), world.logs()].join('\n'),
    );
    throw error;
  }
}

async function approveAll(world, node) {
  if (!(await world.skein(node, 'review')).includes('approval/')) return;
  const at = now();
  await world.skein(node, 'approve', '--all', '--yes');
  world.history.add('approving', { at, until: now() });
}

describe.skipIf(!hasPostgres || !hasNats || !hasNamespaces)(
  'with PostgreSQL, NATS and root, a cluster under faults',
  () => {
    const title = `keeps its guarantees for ${FAULT_COUNT * TICKETS_PER_FAULT} tickets and ${FAULT_COUNT} faults`;
    it(title, { timeout: scaled(900_000, 7_200_000) }, () =>
      inWorld([[], [], []], async (world, workload) => {
        const { history, nodes } = world;
        const random = seeded(`faults ${SEED}`);
        for (const [index, fault] of deal(KINDS, FAULT_COUNT, random).entries()) {
          await inject(fault, { world, workload, random, tickets: TICKETS_PER_FAULT });
          if (index % 10 === 3) await approveAll(world, nodes[index % nodes.length]);
        }
        await workload.balanced();

        const ids = workload.tickets.map(({ id }) => id);
        await world.until(
          'every ticket is closed',
          () => workload.without('closed', ids).length === 0,
        );
        await world.until('every refund is paid', async () => {
          await approveAll(world, nodes[0]);
          return workload.without('paid', workload.using('approval')).length === 0;
        });
        await world.until('every memory is recalled', async () => {
          const found = new Set(
            history
              .read()
              .flatMap(({ kind, id, count }) => (kind === 'recalled' && count > 0 ? [id] : [])),
          );
          const missing = workload.using('learn').filter((id) => !found.has(id));
          await world.order('audit', missing);
          return missing.length === 0;
        });
        await world.until('nothing is open', async () => (await world.order('status')).open === 0);
        const { agents, outputs } = await world.order('status');
        history.add('status', { agents });
        await world.until('every output is read', () =>
          history.read().some(({ number }) => number === outputs.last),
        );

        expect(check(history.read())).toEqual([]);
        expect(history.read().filter(({ kind }) => kind === 'sent')).toHaveLength(
          FAULT_COUNT * TICKETS_PER_FAULT,
        );
        const { sound, ledgers } = JSON.parse(await world.skein(nodes[1], 'verify', '--json'));
        expect(sound).toBe(true);
        expect(ledgers.length).toEqual(PARTITIONS);
      }),
    );

    it('fails the history checker if fencing of former owners is disabled', () =>
      inWorld(
        [[FROM_SOURCE, '--import', join(import.meta.dirname, 'fencing-bug.ts')], []],
        async (world, workload) => {
          const scene = {
            world,
            workload,
            random: seeded(SEED),
            tickets: 12,
            victim: world.nodes[0],
          };
          await inject('pause an owner past its lease', scene);
          const twice = () =>
            checkSafety(world.history.read()).find((violation) =>
              violation.includes('several results'),
            );
          expect(await world.until('the checker objects', twice)).toMatch(
            /^twice: the step .* on node\d and node\d$/,
          );
        },
      ));
  },
);

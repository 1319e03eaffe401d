/** `examples/on-call`, started as from an installed package. */
import { symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { KILL_POINTS } from '../../examples/on-call/demo/kill.ts';
import { documentOf } from '../features/fleet/running-fleets.ts';
import { scratchProject } from '../manual/examples.ts';
import { scaled } from '../seeds.ts';
import { hasCluster } from './cluster.ts';

function play(seed) {
  // Under root, PostgreSQL runs as another user.
  const project = scratchProject({ env: { TMPDIR: tmpdir() } });
  const clients = fileURLToPath(new URL('../../node_modules/@nats-io', import.meta.url));
  symlinkSync(clients, join(project.directory, '../node_modules/@nats-io'));
  const node = 'node --preserve-symlinks-main';
  return documentOf(
    project,
    `exec ${node} ../node_modules/skein/examples/on-call/start.mjs --json --kill ${seed}`,
  );
}

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, the on-call example',
  { timeout: 400_000 },
  () => {
    it.each(scaled(['approval'], KILL_POINTS))(
      'does everything once although a node is killed at: %s',
      async (point) => {
        const {
          killed,
          closed,
          handled,
          main,
          approvals,
          gateways,
          halt,
          budget,
          modelRequests,
          explanation,
        } = await play(KILL_POINTS.indexOf(point));
        expect(killed).toMatchObject([{ point }]);

        // A matching scope beats a lower bid, the poll exposes a false alarm, and the third alert
        // needs no coding.
        expect(closed.toSorted((a, b) => a.id.localeCompare(b.id))).toEqual([
          { id: 'alert-1', shard: 'checkout', outcome: 'fixed' },
          { id: 'alert-2', shard: 'junior', outcome: 'false alarm' },
          { id: 'alert-3', shard: 'checkout', outcome: 'fixed from memory' },
        ]);
        expect(handled).toEqual({
          responder: 3,
          checkout: 2,
          senior: 0,
          junior: 1,
          coder: 1,
          releaser: 2,
        });

        const [broken, fix] = main;
        expect(main).toHaveLength(2);
        expect(approvals).toMatchObject([
          { commit: fix, before: { main: broken, served: null } },
          { commit: fix, before: { main: fix, served: null } },
        ]);

        const survivor = {
          fails: false,
          switches: [null, fix, null, fix].map((commit) => ({ feature: 'coupons', commit })),
        };
        expect(gateways).toMatchObject([survivor, survivor]);
        // One action has one target time. On a busy machine a gateway can miss one, and follows in
        // an action of its own.
        expect(
          gateways[0].switches.some(
            ({ action }, index) => action === gateways[1].switches[index].action,
          ),
        ).toBe(true);

        expect(halt).toEqual({ modelRequests: 0, answers: 0, switches: 0 });

        // The halt interrupts one coding attempt, and the kill may interrupt another. Each costs 1
        // USD, the three diagnoses 0.5, and each switch 0.001: eight of the survivors, and up to
        // two of the lost gateway.
        const attempts = point === 'coding' ? 3 : 2;
        expect(modelRequests.filter((kind) => kind === 'coding')).toHaveLength(attempts);
        expect(budget.limit).toEqual({ usd: 10 });
        expect(Math.round(1000 * (budget.used.usd - attempts - 0.5))).toBeOneOf([8, 9, 10]);

        for (const part of [
          /ops\.event\.alert\.v1/,
          /award to checkout.*junior/,
          /gather ops\.intent\.probe\.v1 returned .*"reached":true/,
          /act ops\.intent\.switch\.v1 returned .*"decision":"commit"/,
          /attempt 1 by scripted: interrupted|stopped before it finished/,
          new RegExp(`ready as ${fix}; check test passed`),
          /approved ops\.intent\.release\.v1.*Looks right/,
          /learn returned/,
        ]) {
          expect(explanation.join('\n')).toMatch(part);
        }
      },
    );
  },
);

// The inbox, halts and schedules of a three-node cluster, from a console that has only the
// addresses of PostgreSQL and NATS.
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { noChromium, openConsole } from '../surfaces/console/harness.ts';
import { operateSchedules } from '../surfaces/console/schedules-journey.ts';
import { startApi } from '../surfaces/http/fixture.ts';
import { holdToHalt, itemsOf, letterPath, Order, till } from '../surfaces/http/inbox-fixture.ts';
import { hasCluster, useCluster } from './cluster.ts';
import { remote, skein } from './control-fleet.ts';

describe.skipIf(!hasCluster || noChromium)(
  'with PostgreSQL, NATS and Chromium, the console of a cluster',
  () => {
    const servers = useCluster();
    const { state, definition } = till();
    let cluster, nodes, api, ui;

    beforeAll(async () => {
      cluster = await servers.create({ partitions: 3, leaseMs: 30_000, keep: true });
      nodes = [];
      for (const node of ['a', 'b', 'c']) nodes.push(await cluster.open(definition, { node }));
      await cluster.balanced(3);
      api = await startApi({ cluster: { store: cluster.store, nats: cluster.nats } });
      ui = await openConsole(api.urlAs('operator,approver'));
    }, 240_000);
    afterAll(async () => {
      try {
        await ui?.close();
      } finally {
        await api?.close();
      }
    });

    it('attributes the approval and the retry of a large message to the signed-in user', async () => {
      const note = 'x'.repeat(300_000);
      state.isBroken = true;
      await nodes[0].send(Order, { cents: 9000, note });
      await ui.press('Show the large message');
      await ui.see('9000', '.inbox-card');
      await ui.press('Approve…');
      await ui.press('Approve');
      const [letter] = await itemsOf(api, 'dead-letter');
      expect((await api.get(letterPath(letter))).body.data).toEqual({ cents: 9000, note });
      state.isBroken = false;
      await ui.goto('/inbox?each=1');
      await ui.press('Retry');
      // A retry passes the policy again.
      const [again] = await itemsOf(api, 'approval');
      const { body } = await api.post(
        `/approvals/${encodeURIComponent(again.id)}/approve`,
        {},
        { as: 'approver' },
      );
      expect(body.by).toMatch(/^ada \(/);
      await expect.poll(() => state.handled.splice(0)).toEqual([note]);
    });

    it('halts all three nodes, lists their acknowledgements, and resumes', async () => {
      await ui.page.click('.halt');
      await ui.see('The order goes to 3 nodes: node a, node b, node c.', '.halt-plan');
      await holdToHalt(ui);
      await ui.see(/3 of 3 acknowledged.*node a.*node b.*node c/s, 'dialog');
      await ui.checkScreen('inbox-halt-cluster');
      await ui.press('Close');
      await ui.see('Everything is halted by ada (', '.halted');
      await ui.see('halt/1 of the cluster', '.inbox-card');
      await ui.shot('inbox-halted');
      expect(
        (await skein(cluster, ['halt', '--list', ...remote(cluster)])).json.halts,
      ).toMatchObject([{ level: 'HALTED' }]);
      await ui.press('Lift halt…', '.halted');
      await ui.press('Lift halt');
      await ui.see('halt/1 is lifted', '.toasts');
      await ui.page.waitForSelector('.halted', { state: 'detached' });
      await nodes[1].send(Order, { cents: 1, note: 'after' });
      await expect.poll(() => state.handled).toEqual(['after']);
    });

    it(
      'pages, searches, pauses and deletes the schedules of all partitions',
      { timeout: 200_000 },
      async () => {
        const schedule = (name) => ({
          name,
          cron: '0 0 1 1 *',
          contract: Order,
          data: { cents: 1, note: name },
        });
        await operateSchedules({ ui, app: nodes[2], fleet: 'till', schedule });
        await ui.goto('/inbox');
      },
    );

    it('lists a node that does not answer as silent, and as an alert', async () => {
      const { database } = await cluster.link();
      await database.query(`INSERT INTO skein.cluster_node SELECT (jsonb_populate_record(n, jsonb_build_object(
      'name', 'd', 'session', md5('d'), 'expires_at', now() - interval '1 second'))).* FROM skein.cluster_node n WHERE name = 'a'`);
      const { body } = await api.post('/halts', { level: 'REDUCING' });
      expect(body.everybody).toBe(false);
      expect(body.answers.at(-1)).toMatchObject({ name: 'node d', state: 'silent' });
      await ui.see('node d: is dead', '.inbox-card');
    });
  },
);

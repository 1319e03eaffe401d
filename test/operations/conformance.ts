/** What every `Deployment` must do, with a real fleet running on it. */
import { expect, it } from 'vitest';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../src/entry/index.ts';
import * as operations from '../../src/operations/index.ts';
import { openRuns } from '../../src/operations/repo/index.ts';

const Order = defineContract('till.intent.order.v1', Type.Object({ cents: Type.Integer() }));
const policy = `@approval("large orders need a person")
  forbid (principal, action == Action::"till.intent.order.v1", resource) when { context.input.cents > 5000 };`;

/**
 * `start` opens the fleet, and resolves with it and its location. It closes the fleet when the test
 * ends.
 */
export function conformsAsDeployment(kind, start) {
  async function withTill(use) {
    const state = { isBroken: false, handled: [] };
    const clerk = agent('clerk', { inputs: [Order] }, ({ cents }) => {
      if (state.isBroken) throw new NonRetryableError('the bank is closed');
      state.handled.push(cents);
    });
    const { app, ...place } = await start(fleet({ name: 'till', agents: [clerk], policy }));
    const location = { env: {}, hasRuns: false, openRepository: openRuns, ...place };
    await operations.withDeployment(location, operations.hostTarget(null), async (deployment) => {
      expect(deployment.kind).toBe(kind);
      await use(deployment, (cents, key) => app.send(Order, { cents }, key), state);
    });
  }
  const attention = async (deployment) => {
    const status = await deployment.status(null);
    return (status.hosts ?? status).attention.map((one) => one.kind);
  };

  it('attributes halts, resumes and approval decisions to the operator', () =>
    withTill(async (deployment, send, state) => {
      const request = { scope: 'global', level: 'FROZEN', reason: 'audit', key: null };
      const halt = await operations.orderHalt(deployment, request, 'ada');
      expect(halt).toMatchObject({ everybody: true, by: expect.stringMatching(/^ada /) });
      expect(await deployment.halts.active()).toMatchObject([{ id: halt.id, reason: 'audit' }]);
      expect(await attention(deployment)).toContain('halt');
      const decline = () => Promise.reject(new Error('declined'));
      await expect(
        operations.liftHalt(deployment, { id: halt.id, reason: '', key: null }, decline),
      ).rejects.toThrow('declined');
      expect(await operations.thaw(deployment, { scope: 'global', key: null })).toMatchObject([
        { id: halt.id, over: true },
      ]);
      await expect(operations.thaw(deployment, { scope: 'global', key: null })).rejects.toThrow(
        'there is no global freeze',
      );

      await send(9000, 'large');
      await expect.poll(() => attention(deployment)).toContain('approval');
      const waiting = await operations.findApprovals(deployment, [], true);
      const [{ id, by }] = await operations.decideApprovals(waiting, 'approve', {
        comment: '',
        key: null,
        person: 'ada',
      });
      expect(by).toContain('ada');
      await expect.poll(() => state.handled).toEqual([9000]);
      await expect(operations.findApprovals(deployment, [id], false)).rejects.toMatchObject({
        problem: { kind: 'refused' },
      });
    }));

  it('retries a dead letter, and then finds, explains, measures, verifies and prunes its history', () =>
    withTill(async (deployment, send, state) => {
      state.isBroken = true;
      await send(5, 'small');
      await expect.poll(() => attention(deployment)).toContain('dead-letters');
      const stores = await deployment.deadLetters({ host: 'till', isWord: true });
      const [{ key }] = (await operations.planLetters(operations.allStores(stores), {})).letters;
      const owners = operations.allStores(stores);
      const oldest = (after) =>
        Promise.all(owners.map((store) => store.oldest(after, 5))).then((lists) => lists.flat());
      const { at } = (await operations.findLetter(stores, key)).letter;
      expect(await oldest({ at, key: '' })).toEqual([{ at, key }]);
      expect(await oldest({ at, key })).toEqual([]);
      expect((await operations.findLetter(stores, key)).letter.detail).toContain(
        'the bank is closed',
      );
      await expect(operations.findLetter(stores, 'absent')).rejects.toThrow(
        'has no dead letter "absent"',
      );
      expect(
        (await operations.searchMessages(deployment, 'till', { state: 'failed' }, { limit: 10 }))
          .items,
      ).toHaveLength(1);
      state.isBroken = false;
      const all = { stores: operations.allStores(stores), unreadable: [] };
      const { letters } = await operations.planLetters(all.stores, { error: 'bank is closed' });
      expect(await operations.settleLetters(all, letters, 'retry')).toMatchObject({
        settled: [{ key, done: 'handed-in' }],
        failed: [],
      });
      await expect.poll(() => state.handled).toEqual([5]);

      expect(
        (await operations.readTimeline(deployment, 'till', 'small')).history.events,
      ).not.toEqual([]);
      expect(JSON.stringify(await deployment.explain('small', null))).toContain(
        'the bank is closed',
      );
      await expect(deployment.explain('absent', null)).rejects.toMatchObject({
        problem: { kind: 'missing' },
      });
      expect((await deployment.metrics(null)).text).toMatch(/^skein_(?:host|node)_up\{.*\} 1$/m);
      const { hosts } = await operations.pruneHistory(deployment, {
        host: null,
        ageMs: 0,
        dryRun: true,
      });
      expect(hosts.find(({ name }) => name === 'host/flow/till')).toMatchObject({ error: null });
      const { report } = await deployment.verify({ ledger: null, all: true, inBackground: true });
      expect(report.ledgers.find(({ name }) => name === 'host/flow/till')).toMatchObject({
        sound: true,
      });
    }));
}

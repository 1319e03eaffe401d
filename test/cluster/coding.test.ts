import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { readClusterStatus } from '../../src/features/fleet/cluster/control/status.ts';
import { agent, defineContract, fleet, openRuns, Type } from '../../src/entry/index.ts';
import { filesWith } from '../features/fleet/erasure.ts';
import { git } from '../features/runs/repositories.ts';
import { isRunning, Job, scene, team } from '../operations/coding/scene.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const Count = defineContract('count', Type.Object({ key: Type.String() }), {
  orderingKey: 'key',
  result: Type.Number(),
});
const FLEET = `
import { team } from ${JSON.stringify(new URL('../operations/coding/scene.ts', import.meta.url).href)};
export default team(process.env.REPOSITORY, {}, { budget: { usd: 2 } }).definition;
`;

const isReleased = (top, run) =>
  JSON.parse(readFileSync(join(top, '.skein/runs', run, 'caller.json'), 'utf8')).isReleased ===
  true;

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, a coding agent',
  { timeout: 240_000 },
  () => {
    const servers = useCluster();

    it('works on nodes that have the repository, obeys a halt, and starts again when its node is lost', async () => {
      const { top, at, origin, starts, clone, push } = scene();
      const cluster = await servers.create({ partitions: 3 });
      const open = (node, repository) =>
        cluster.open(team(repository, {}, { budget: { usd: 2 } }).definition, { node });
      const skein = async (...args) =>
        (await cluster.skein([...args, '--home', cluster.homeOf('bare')])).stdout;
      const task = { task: 't1', title: 'Add a word', text: 'USE alpha', branch: 'work' };
      const app = await open('bare', at('absent'));
      const call = (more) => app.call(Job, { request: { ...task, ...more } });

      const first = call();
      await until(async () =>
        /messages wait.*lacks the label repository\/coder=present/.test(await skein('status')),
      );
      const env = { REPOSITORY: top, SKEIN_CACHE: process.env.SKEIN_CACHE };
      const lost = await cluster.up(cluster.write('fleet.ts', FLEET), { node: 'a', env });
      expect(await first).toMatchObject({ state: 'landed', run: '1', costUsd: 0.25 });

      writeFileSync(at('gate'), '');
      const { id } = await app.send(Job, {
        request: { ...task, reply: { text: 'USE beta', by: 'reviewer' } },
      });
      await until(() => starts().length === 2);
      const halt = JSON.parse(await skein('halt', 'agent/coder'));
      await until(() => !isRunning(starts()[1]));
      await skein('resume', halt.id, '--yes');
      await until(() => starts().length === 3);
      // The price of an attempt is stored together with this entry.
      await until(async () =>
        (await skein('explain', id)).includes('attempt 3 by script: started'),
      );
      await lost.kill('SIGKILL');
      await until(() => !isRunning(starts()[2]));
      rmSync(at('gate'));

      const second = await open('b', clone());
      const restarted = await app.result(id);
      expect(restarted).toMatchObject({
        state: 'landed',
        run: '1',
        commit: git(origin, 'rev-parse', 'work'),
        costUsd: 1,
      });
      expect(readFileSync(at('prompt'), 'utf8')).toMatch(
        /already committed[^]*reviewer wrote:\nUSE beta/,
      );
      expect(git(origin, 'show', 'work:notes')).toBe('one\nalpha\nbeta');
      expect(await skein('explain', id)).toMatch(
        /starts again[^]*run 1, attempt 1 by script: ready/,
      );

      // The first machine returns and releases its run, which is out of date. A verdict and a clean
      // merge need no agent.
      await second.drain();
      await open('c', top);
      await until(() => isReleased(top, '1'));
      expect(await (await openRuns(top)).value.verify('1')).toMatchObject({ ok: true });
      expect(await call()).toEqual(restarted);
      const moved = push('main', 'other', 'a line');
      expect(await call({ update: true })).toMatchObject({ state: 'landed', run: '2', costUsd: 1 });
      for (const commit of [restarted.commit, moved]) {
        git(origin, 'merge-base', '--is-ancestor', commit, 'work');
      }
      expect(starts().length).toBe(4);
      expect((await app.status()).budget.total.usd).toBe(1);
      expect(await call({ reply: { text: 'USE gamma', by: 'reviewer' } })).toMatchObject({
        state: 'landed',
        costUsd: 1.25,
      });
      await call({ forget: true });
      expect(readdirSync(join(top, '.skein/runs'))).toEqual([]);
    });

    it("checks on a private PostgreSQL, and a user's erasure removes the pictures that the check took", async () => {
      const { top, at } = scene();
      const shoot = `psql -XAtc "select '$(tail -1 notes)' || 'Picture'" "$DATABASE_URL" >row && { printf '\\211PNG\\r\\n\\032\\n\\0\\0'; cat row; } >page.png`;
      const agents = { script: { command: `sh ${at('agent.sh')}`, price: 0.25 } };
      writeFileSync(
        join(top, 'skein.yaml'),
        JSON.stringify({ services: ['postgres'], checks: [shoot], agents }),
      );
      git(top, 'commit', '-qam', 'Take a picture');
      git(top, 'push', '-q', 'origin', 'main');
      const cluster = await servers.create({ partitions: 2 });
      const node = await cluster.open(team(top).definition, { node: 'a' });

      const request = { task: 't1', title: 'Add a word', text: 'USE quixobar' };
      expect(await node.forUser('ann').call(Job, { request })).toMatchObject({ state: 'landed' });
      expect(filesWith(at(''), 'quixobarPicture')).not.toEqual([]);
      await node.forgetUser('ann');
      await expect.poll(() => filesWith(at(''), 'quixobarPicture')).toEqual([]);
    });

    it("keeps a user's run whose task is gone, until that user is erased", async () => {
      const { top, clone } = scene();
      const cluster = await servers.create({ partitions: 2 });
      const open = (node, repository) => cluster.open(team(repository).definition, { node });
      const request = { task: 't1', title: 'Add a word', text: 'USE alpha', branch: 'work' };
      const first = await open('a', top);
      await first.forUser('ann').call(Job, { request });
      await first.drain();
      const second = await open('b', clone());
      await second
        .forUser('ann')
        .call(Job, { request: { ...request, reply: { text: 'USE beta', by: 'ann' } } });
      await second.forUser('ann').call(Job, { request: { ...request, forget: true } });
      await second.forgetUser('bob');
      await open('c', top);
      await until(() => isReleased(top, '1'));
      expect(await (await openRuns(top)).value.verify('1')).toMatchObject({ ok: true });

      await second.forgetUser('ann');
      await expect
        .poll(() => readdirSync(join(top, '.skein/runs')), { timeout: 90_000 })
        .toEqual([]);
    });

    it('can be added to a running cluster, where an erasure on one node removes its data from the others', async () => {
      const { top, at, clone } = scene();
      const cluster = await servers.create({ partitions: 1 });
      const counter = agent(
        'counter',
        { offers: [Count], state: 0 },
        (_, ctx) => (ctx.setState(ctx.state + 1), ctx.state + 1),
      );
      const open = (node, repository) => {
        const { agents } = team(repository).definition;
        return cluster.open(
          fleet({ name: 'team', agents: [counter, ...agents], budget: { usd: 9 } }),
          { node },
        );
      };
      const old = await cluster.open(
        fleet({ name: 'team', agents: [counter], budget: { usd: 9 } }),
        { node: 'old' },
      );
      expect(await old.call(Count, { key: 'k' })).toBe(1);
      await expect(open('bare', at('absent'))).rejects.toThrow('first on a node with these labels');
      const link = await cluster.link();

      // The node with the old code holds the first partition, and takes the outputs and requests of
      // the added one.
      const first = await open('a', top);
      const { contract } = team(top).coder;
      const task = { task: 't1', title: 'Add a word', text: 'USE alpha', branch: 'work' };
      const { id } = await first.send(contract, task);
      expect(await old.result(id)).toMatchObject({ state: 'landed', costUsd: 0.25 });
      expect((await old.status()).agents.map(({ name }) => name)).toContain('coder');
      expect(await first.call(Count, { key: 'k' })).toBe(2);
      expect((await readClusterStatus(link)).partitions.map(({ node }) => node)).toEqual([
        'old',
        'a',
      ]);
      await old.drain();
      expect(await first.call(Job, { request: { task: 'kept', title: 'Ask' } })).toMatchObject({
        state: 'needs-input',
        run: '2',
      });
      await first.drain();

      // Run 1 costs more than the fleet knows, and run 3 belongs to an embedded fleet with the same
      // names.
      const { resumed } = (await (await openRuns(top)).value.reply('1', 't1', 'USE beta')).value;
      await resumed.ended;
      const embedded = await team(top).definition.open({ home: at('home') });
      await embedded.call(contract, { task: 't1', title: 'Ask' });
      await embedded.close();
      const second = await open('b', clone());
      expect(await second.call(contract, { ...task, forget: true })).toMatchObject({
        state: 'forgotten',
        costUsd: 0.25,
      });
      await open('a', top);
      await until(() => isReleased(top, '1'));
      await second.settled();
      expect((await second.status()).budget.total.usd).toBe(0.75);
      expect(await (await openRuns(top)).value.prune({ keep: 0, days: 0, dryRun: false })).toEqual([
        '1',
      ]);
      expect(git(top, 'for-each-ref')).not.toMatch(/skein\/(base\/)?1\b|origin\/work/);

      // A node that stays up does the same.
      expect(readdirSync(join(top, '.skein/runs'))).toEqual(['2', '3']);
      await second.call(contract, { task: 'kept', forget: true });
      await until(() => isReleased(top, '2'));
      expect(isReleased(top, '3')).toBe(false);
      expect((await second.status()).budget.total.usd).toBe(0.75);
    });
  },
);

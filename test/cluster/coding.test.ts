import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { git } from '../features/run/repositories.ts';
import { isRunning, Job, scene, team } from '../operations/coding/scene.ts';
import { hasCluster, until, useCluster } from './cluster.ts';

const FLEET = `
import { team } from ${JSON.stringify(new URL('../operations/coding/scene.ts', import.meta.url).href)};
export default team(process.env.REPOSITORY, {}, { budget: { usd: 2 } }).definition;
`;

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a coding agent', { timeout: 240_000 }, () => {
  const servers = useCluster();

  it('works on nodes that have the repository, obeys a halt, and starts again when its node is lost', async () => {
    const { top, at, origin, starts, clone, push } = scene();
    const cluster = await servers.create({ partitions: 3 });
    const open = (node, repository) => cluster.open(team(repository, {}, { budget: { usd: 2 } }).definition, { node });
    const skein = async (...args) => (await cluster.skein([...args, '--home', cluster.homeOf('bare')])).stdout;
    const task = { task: 't1', title: 'Add a word', text: 'USE alpha', branch: 'work' };
    const app = await open('bare', at('absent'));
    const call = (more) => app.call(Job, { request: { ...task, ...more } });

    const first = call();
    await until(async () => /messages wait.*lacks the label repository\/coder=present/.test(await skein('status')));
    const env = { REPOSITORY: top, SKEIN_CACHE: process.env.SKEIN_CACHE };
    const lost = await cluster.up(cluster.write('fleet.ts', FLEET), { node: 'a', env });
    expect(await first).toMatchObject({ state: 'landed', run: '1', costUsd: 0.25 });

    writeFileSync(at('gate'), '');
    const { id } = await app.send(Job, { request: { ...task, reply: { text: 'USE beta', by: 'reviewer' } } });
    await until(() => starts().length === 2);
    const halt = JSON.parse(await skein('halt', 'agent/coder'));
    await until(() => !isRunning(starts()[1]));
    await skein('resume', halt.id, '--yes');
    await until(() => starts().length === 3);
    // The price of an attempt is stored together with this entry.
    await until(async () => (await skein('explain', id)).includes('attempt 3 by script: started'));
    await lost.kill('SIGKILL');
    await until(() => !isRunning(starts()[2]));
    rmSync(at('gate'));

    const second = await open('b', clone());
    const restarted = await app.result(id);
    expect(restarted).toMatchObject({ state: 'landed', run: '1', commit: git(origin, 'rev-parse', 'work'), costUsd: 1 });
    expect(readFileSync(at('prompt'), 'utf8')).toMatch(/already committed[^]*reviewer wrote:\nUSE beta/);
    expect(git(origin, 'show', 'work:notes')).toBe('one\nalpha\nbeta');
    expect(await skein('explain', id)).toMatch(/starts again[^]*run 1, attempt 1 by script: landed/);

    // Back on the first machine, run 1 is another run, and out of date. A verdict and a clean merge need no agent.
    await second.drain();
    await open('c', top);
    expect(await call()).toEqual(restarted);
    expect(readdirSync(join(top, '.skein/runs'))).toEqual([]);
    const moved = push('main', 'other', 'a line');
    expect(await call({ update: true })).toMatchObject({ state: 'landed', run: '1', costUsd: 1 });
    for (const commit of [restarted.commit, moved]) git(origin, 'merge-base', '--is-ancestor', commit, 'work');
    expect([starts().length, (await app.status()).budget.total.usd]).toEqual([4, 1]);
    expect(await call({ reply: { text: 'USE gamma', by: 'reviewer' } })).toMatchObject({ state: 'landed', costUsd: 1.25 });
    await call({ forget: true });
    expect(existsSync(join(top, '.skein/runs/1'))).toBe(false);
  });
});

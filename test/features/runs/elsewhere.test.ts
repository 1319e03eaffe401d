/**
 * Agents of a run on another machine, which is here a second clone with a worker of its own; only
 * `ssh` is left out.
 */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { temporaryDirectory } from '../../support/temporary.ts';
import { clone } from './elsewhere.ts';
import { fleetOf, git, repository, request, shell } from './repositories.ts';

describe('skein run --on', () => {
  it('sends missing commits to a remote machine, runs agents there and lands their changes locally', async ({
    annotate,
  }) => {
    await annotate('a run, and a worker that is started for it');
    const top = repository('near', { 'a.txt': '\n', 'b.txt': '\n', 'c.txt': '\n' });
    const { far, machine } = clone(top);
    writeFileSync(join(top, 'later.txt'), 'the other clone does not know this\n');
    git(top, 'add', '-A');
    git(top, 'commit', '-q', '-m', 'second');
    const agent = shell(
      'sh',
      'cat later.txt && sleep 0.5 && echo "${WHERE:-near}" > "$(echo {task} | grep -o "[abc].txt" | head -1)"',
    );
    const wish = request(top, {
      messages: ['a.txt', 'b.txt', 'c.txt'],
      agents: [agent],
      agentsMax: 1,
      checks: [],
      machines: [machine],
    });
    const fleet = await fleetOf(top);
    const prepared = await fleet.prepare(wish);
    if (!prepared.ok) throw new Error(prepared.problem.what);
    const live = await fleet.start(prepared.value);
    if (!live.ok) throw new Error(live.problem.what);
    const { tasks } = await live.value.ended;
    expect(tasks.map(({ state }) => state)).toEqual(['landed', 'landed', 'landed']);
    const where = ['a.txt', 'b.txt', 'c.txt'].map((file) =>
      git(top, 'show', `skein/${live.value.run}:${file}`),
    );
    expect(where).toContain('far');
    expect(
      tasks.map(({ attempts }) => (attempts[0]!.machine === undefined ? 'near' : 'far')),
    ).toEqual(where);
    expect(git(far, 'status', '--short')).toBe('');
    // Nothing of it is left there.
    expect(git(far, 'for-each-ref', 'refs/skein', 'refs/heads/skein')).toBe('');
  });

  it('continues locally if the remote machine cannot store what it is sent', async ({
    annotate,
  }) => {
    await annotate('a run, and a worker that is started for it');
    const top = repository('near', { 'a.txt': '\n' });
    const tools = temporaryDirectory('tools');
    const fails = `case "$*" in *index-pack*) echo 'disk full' >&2; exit 1; esac`;
    const real = execFileSync('sh', ['-c', 'command -v git'], { encoding: 'utf8' }).trim();
    writeFileSync(join(tools, 'git'), `#!/bin/sh\n${fails}\nexec '${real}' "$@"\n`, {
      mode: 0o755,
    });
    const { machine } = clone(top, `PATH='${tools}':"$PATH"`);
    writeFileSync(join(top, 'later.txt'), 'the other clone does not know this\n');
    git(top, 'add', '-A');
    git(top, 'commit', '-q', '-m', 'second');
    const fleet = await fleetOf(top);
    const agents = [shell('sh', 'cat later.txt && echo "${WHERE:-near}" > a.txt')];
    const prepared = await fleet.prepare(
      request(top, { messages: ['a'], agents, agentsMax: 1, checks: [], machines: [machine] }),
    );
    if (!prepared.ok) throw new Error(prepared.problem.what);
    const live = await fleet.start(prepared.value);
    if (!live.ok) throw new Error(live.problem.what);
    const { tasks } = await live.value.ended;
    expect(tasks[0]).toMatchObject({
      state: 'landed',
      attempts: [{ outcome: 'interrupted' }, { outcome: 'landed' }],
    });
    expect(git(top, 'show', `skein/${live.value.run}:a.txt`)).toBe('near');
  });

  it('reports why a machine is unusable before the run starts', async () => {
    const top = repository('near', { 'a.txt': '\n' });
    const nowhere = 'echo "no route to build1" >&2; exit 255';
    const fleet = await fleetOf(top);
    const prepared = await fleet.prepare(
      request(top, {
        messages: ['a'],
        agents: [shell('sh', 'true')],
        checks: [],
        machines: [nowhere],
      }),
    );
    if (!prepared.ok) throw new Error(prepared.problem.what);
    const live = await fleet.start(prepared.value);
    expect(live).toMatchObject({
      ok: false,
      problem: { kind: 'missing', what: expect.stringContaining('no route to build1') as unknown },
    });
    expect(await fleet.list()).toEqual([]);
  });
});

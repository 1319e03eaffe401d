// Plans, starts, watches and resumes runs through the HTTP API. The tests build on each other.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, existsSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { cliArguments } from '../../../src/surfaces/shared/calls.ts';
import { git } from '../../features/runs/repositories.ts';
import { type Api, startApi } from './fixture.ts';
import { SECRET, WAIT } from './runs-fixture.ts';
import { CONFIG, startScene } from './runs-start-fixture.ts';

const OPERATOR = { as: 'operator' };
const SLOWLY = { ...WAIT, interval: 500 };

describe('the HTTP API for starting runs', { timeout: 240_000 }, () => {
  let scene: Awaited<ReturnType<typeof startScene>>;
  let api: Api;
  const choose = (choice: object) => ({ agents: ['script'], ...choice });
  const plan = (choice: object) => api.post('/run-plans', choose(choice), OPERATOR);
  const start = (choice: object, id: string, key: string, server = api) =>
    server.post(
      '/runs',
      { ...choose(choice), plan: id },
      { ...OPERATOR, headers: { 'idempotency-key': key } },
    );
  const write = (path: string, text: string) => writeFileSync(join(scene.top, path), text);
  const numbers = async () => (await scene.runs.list()).map(({ run }) => run);

  beforeAll(async () => {
    scene = await startScene();
    api = await startApi({ cwd: scene.top });
  });
  afterAll(async () => {
    await scene.close();
    await api.close();
  }, 120_000);

  it("lists the repository's agents, task files and cost limit, and says why if it cannot", async () => {
    expect((await api.get('/run-options')).body).toMatchObject({
      agents: [{ name: 'script', description: 'Follows a script' }, { name: 'absent' }],
      files: ['tasks.md'],
      costMax: 5_000_000,
      isHalted: false,
    });
    write('skein.yaml', 'agents: [');
    expect((await api.get('/run-options')).body.detail).toContain('skein.yaml');
    rmSync(join(scene.top, 'skein.yaml'));
    expect((await plan({ task: 'x' })).body).toMatchObject({
      code: 'no-agents',
      next: expect.stringContaining('preset'),
    });
    write('skein.yaml', CONFIG);
    const outside = await startApi();
    expect((await outside.get('/run-options')).body).toMatchObject({
      status: 409,
      code: 'no-repository',
    });
    await outside.close();
  });

  it('refuses a shell command as agent, a task file that is ignored or outside the repository, and a higher cost limit', async () => {
    const outside = join(dirname(scene.top), 'outside.md');
    mkdirSync(join(scene.top, 'ignored'));
    for (const path of [outside, join(scene.top, 'ignored/a.md'), join(scene.top, '.skein/a.md')]) {
      writeFileSync(path, '- [ ] x\n');
    }
    symlinkSync(outside, join(scene.top, 'link.md'));
    symlinkSync(dirname(scene.top), join(scene.top, 'up'));
    const files = [
      '../outside.md',
      outside,
      'link.md',
      'up/outside.md',
      'ignored/a.md',
      '.skein/a.md',
      '-',
      '--check=x',
      'a\0',
    ];
    const refused = [
      ...files.map((file) => ({ file })),
      ...['touch x', 'claude', 'constructor', '--check=x'].map((agent) => ({
        task: 'x',
        agents: [agent],
      })),
      { task: 'x', checks: ['true'] },
      { task: 'x', file: 'tasks.md' },
      { task: ' ' },
    ];
    for (const choice of refused) {
      expect((await plan(choice)).status, JSON.stringify(choice)).toBe(422);
      expect((await start(choice, '0'.repeat(16), 'k')).status, JSON.stringify(choice)).toBe(422);
    }
    expect(
      (await start({ task: 'x', costMax: 5_000_001 }, '0'.repeat(16), 'k')).body,
    ).toMatchObject({ status: 403 });
    for (const link of ['link.md', 'up']) rmSync(join(scene.top, link));

    const title = '--check=x (checks: touch a, agent: absent, allow: ci)';
    const { body } = await plan({
      task: `${title}\n(checks: touch b)\n- [ ] More (checks: touch c)`,
      costMax: 1_500_000,
    });
    expect(body).toMatchObject({ tasks: [{ title, allow: [] }], costMax: 1_500_000 });
    expect(body.commands.map(({ what }) => what)).toEqual(['check', 'agent']);
    expect((await plan({ task: 'x', agents: ['absent'] })).body.detail).toBe(
      'agent absent: no-such-program is not on PATH',
    );
    expect(await numbers()).toEqual([]);
  });

  it('starts a previewed plan once, and only if its tasks and settings are unchanged and nothing is halted', async () => {
    const choice = { file: 'tasks.md' };
    const { body: planned } = await plan(choice);
    expect(planned.commands).toContainEqual({
      what: 'task check',
      name: 'two',
      command: 'test -e value',
    });
    for (const [path, more] of [
      ['tasks.md', '  Also do this.\n'],
      ['skein.yaml', 'allow: [ci]\n'],
    ]) {
      appendFileSync(join(scene.top, path), more);
      expect((await start(choice, planned.plan, 'a')).body.detail).toContain(
        'changed since the plan was made',
      );
      git(scene.top, 'checkout', '-q', path);
    }
    const halt = await scene.runs.halt({
      scope: 'global',
      level: 'HALTED',
      reason: 'audit day',
      key: null,
    });
    expect(JSON.stringify((await start(choice, planned.plan, 'a')).body)).toContain('audit day');
    expect(await scene.runs.resumeHalt(halt.value.id, 'over', null)).toMatchObject({ ok: true });
    expect(await numbers()).toEqual([]);

    const other = await startApi({ cwd: scene.top });
    const answers = await Promise.all(
      [api, api, other].map((server) => start(choice, planned.plan, 'a', server)),
    );
    await other.close();
    expect(answers.map(({ status, body }) => [status, body])).toEqual(
      answers.map(() => [201, { run: '1' }]),
    );
    await scene.ends('1', 'landed', 'landed');
    expect((await start(choice, planned.plan, 'a')).body).toEqual({ run: '1' });
    expect((await start(choice, '0'.repeat(16), 'a')).status).toBe(409);
    expect(await numbers()).toEqual(['1']);
    expect(await scene.ledger('1')).toContainEqual(
      expect.objectContaining({ tasks: 2, by: 'ada' }),
    );
    expect((await api.get('/runs/1')).body).toMatchObject({ startedBy: 'ada', resume: null });
  });

  it("starts a run that outlives the console and lacks its token, and masks the run's secrets in the live diff", async () => {
    const token = 'console-token-0123456789';
    const env = { ...process.env, SKEIN_API_TOKEN: token, START_TEST_TOKEN: SECRET };
    const server = spawn(process.execPath, cliArguments(['console']), {
      cwd: scene.top,
      env,
      detached: true,
    });
    const exited = once(server, 'exit');
    try {
      const { origin } = new URL(JSON.parse(String((await once(server.stdout, 'data'))[0])).url);
      const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
      const post = async (path: string, body: object) =>
        (
          await fetch(`${origin}/api/v1${path}`, {
            method: 'POST',
            headers,
            body: JSON.stringify(body),
          })
        ).json();
      write('slow.md', '- [ ] Slow (id: slow)\n- [ ] Token (id: token, needs: slow)\n');
      const choice = choose({ file: 'slow.md' });
      expect(
        await post('/runs', { ...choice, plan: (await post('/run-plans', choice)).plan }),
      ).toEqual({ run: '2' });
    } finally {
      process.kill(-server.pid!, 'SIGINT'); // as Ctrl-C does, to the console's whole process group
      await exited;
    }

    const diff = async () =>
      (await api.get('/runs/2/tasks/slow/attempts/1/live-diff', { as: 'viewer' })).body;
    const text = async () => JSON.stringify(await diff());
    await expect.poll(text, SLOWLY).toContain('key ***');
    expect(await text()).not.toContain(SECRET);

    // What an agent may leave in its clone.
    const clone = scene.clone('2', 'slow');
    const [trap, hidden] = [
      join(dirname(scene.top), 'trap'),
      join(dirname(scene.top), 'outside.md'),
    ];
    for (const key of ['core.fsmonitor', 'diff.external', 'filter.x.clean']) {
      git(clone, 'config', key, `touch ${trap}`);
    }
    const left = {
      '.gitattributes': '* filter=x\n',
      'big.txt': 'x\n'.repeat(300_000),
      'long.txt': 'y\n'.repeat(900),
      logo: '\0',
    };
    for (const [path, content] of Object.entries(left)) writeFileSync(join(clone, path), content);
    symlinkSync(hidden, join(clone, 'link'));
    rmSync(join(clone, 'tasks.md'));
    execFileSync('mkfifo', [join(clone, 'tasks.md')]);
    mkdirSync(join(clone, 'z'));
    for (let i = 0; i < 50; i++) writeFileSync(join(clone, `z/${i}`), '\0');
    const { files, more } = await diff();
    expect(
      Object.fromEntries(files.slice(0, 8).map(({ path, omitted }) => [path, omitted])),
    ).toEqual({
      '.gitattributes': null,
      'big.txt': 'this file is larger than 512 KiB',
      'key.txt': null,
      link: 'this is not a regular file, or it cannot be read',
      logo: 'this is a binary file',
      'long.txt': 'the rest of this long diff',
      'notes.txt': null,
      'tasks.md': 'this is not a regular file, or it cannot be read',
    });
    expect(files.length).toBe(50);
    expect(more).toBe(8);
    expect(existsSync(trap)).toBe(false);
    for (const path of [...Object.keys(left), 'link', 'z', 'tasks.md']) {
      rmSync(join(clone, path), { recursive: true });
    }

    scene.step('2', 'slow', 1);
    await expect.poll(text, SLOWLY).toContain('second line');
    expect((await diff()).files).toContainEqual(
      expect.objectContaining({ path: 'tasks.md', status: 'deleted' }),
    );
    scene.step('2', 'slow', 2);
    await scene.ends('2', 'landed', 'landed');
    expect(git(scene.top, 'show', 'skein/2')).toContain('+token: none');
    expect(await diff()).toEqual({ files: [], more: 0, note: 'run 2 is not running' });
  });

  it('resumes a run that stopped at its cost limit only once per request, and only up to the configured maximum', async () => {
    expect((await plan({ file: 'tasks.md' })).body.details.join()).toContain(
      'skipped, ready on skein/1',
    );
    write('more.md', '- [ ] Write three (id: three)\n- [ ] Write four (id: four, needs: three)\n');
    const choice = { file: 'more.md', costMax: 250_000 };
    expect((await start(choice, (await plan(choice)).body.plan, 'b')).body).toEqual({ run: '3' });
    await expect
      .poll(async () => (await api.get('/runs/3')).body.resume, SLOWLY)
      .toEqual({ session: 1, needsCostMax: true, costMin: 500_000 });
    await scene.ends('3', 'landed', 'ready');
    const resume = (body: object) => api.post('/runs/3/resume', { session: 1, ...body }, OPERATOR);
    expect((await resume({})).body.detail).toContain('so the limit must be at least 0.50 USD');
    expect((await resume({ costMax: 6_000_000 })).status).toBe(403);
    const answers = await Promise.all([
      resume({ costMax: 1_000_000 }),
      resume({ costMax: 1_000_000 }),
    ]);
    expect(answers.map(({ body }) => body)).toEqual(answers.map(() => ({ run: '3', session: 2 })));
    await scene.ends('3', 'landed', 'landed');
    expect((await resume({ costMax: 1_000_000 })).status).toBe(409);
    const resumed = (await scene.ledger('3')).filter((body) => body.resumed !== undefined);
    expect(resumed).toMatchObject([{ by: 'ada', limits: { costMax: 1_000_000 } }]);
    expect(await scene.runs.verify('3')).toMatchObject({ ok: true, value: { sound: true } });
  });
});

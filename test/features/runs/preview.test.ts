// `skein open --serve`, as a process.
import { once } from 'node:events';
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { afterEach, beforeAll, describe, expect, it } from 'vitest';
import { repositoryPlaces } from '../../../src/runtime/embedded/places.ts';
import { readEntryRange } from '../../../src/runtime/embedded/store/ledger/entries.ts';
import { canBeNobody, canConfine } from '../../runtime/supervisor/confined-machine.ts';
import { connectTo, previewProject, visit } from './preview-project.ts';

const KEY = 'dummy-0000-1111-2222';

describe.skipIf(!canConfine)('in a sandbox (full), a preview', { timeout: 120_000 }, () => {
  let project;
  const configure = (yaml) => writeFileSync(join(project.top, 'skein.yaml'), yaml);

  beforeAll(async () => {
    project = previewProject({ env: { API_KEY: KEY } });
    await project.run('--check=true', '--pass-env=API_KEY');
  }, 120_000);
  afterEach(() => rmSync(join(project.top, 'skein.yaml'), { force: true }));

  it('serves a ready change until Ctrl-C, with a masked log, and leaves nothing', async () => {
    const { url, child, ended } = await project.serve('title');
    expect(url).toMatch(/^http:\/\/preview-[0-9a-f]{24}\.localhost:\d+\/$/);
    expect((await visit(url)).body).toBe('<h1>New title</h1>');
    expect(JSON.parse((await visit(url, '/facts')).body).interfaces).toEqual(['lo']);

    const body = 'x'.repeat(3_000_000);
    const echoes = await Promise.all(
      Array.from({ length: 12 }, () => visit(url, '/echo', { method: 'POST', body })),
    );
    expect(echoes.every((echo) => echo.body === body)).toBe(true);
    const [, socket] = await once(
      connectTo(url, '/', { headers: { connection: 'upgrade', upgrade: 'echo' } }).end(),
      'upgrade',
    );
    socket.on('error', () => {}).write('ping');
    expect(String(await once(socket, 'data'))).toBe('ping');

    expect(
      (await visit(url, '/', { headers: { host: `localhost:${new URL(url).port}` } })).status,
    ).toBe(421);
    expect(
      (await visit(url, '/', { method: 'POST', headers: { origin: 'http://example.org' } })).status,
    ).toBe(403);

    child.kill('SIGINT');
    const { code, err } = await ended;
    expect(code).toBe(0);
    expect(err).toContain('\nserved /facts ***\n');
    expect(project.processes()).toEqual([]);
    expect(existsSync(join(project.top, '.skein/runs/preview-1'))).toBe(false);

    const { entries } = readEntryRange(repositoryPlaces(project.top).store('1'), 0, 10_000);
    const previews = entries
      .map((entry) => Buffer.from(entry.body ?? []).toString())
      .filter((text) => text.includes('"preview"'));
    expect(previews.map((text) => JSON.parse(text))).toMatchObject([
      { sent: 'preview', task: 'title' },
    ]);
    expect((await project.skein('verify', '1')).code).toBe(0);
  });

  it('serves a held change on a port that ignores $PORT, and ends when its parent is killed', async () => {
    configure('preview: node server.js 3000');
    const { url, child } = await project.serve('lock');
    expect((await visit(url)).body).toBe('<h1>Held title</h1>');
    expect(project.processes()).not.toEqual([]);
    child.kill('SIGKILL');
    await expect.poll(project.processes).toEqual([]);
  });

  it('stops when it is idle', async () => {
    configure('preview: { command: node server.js, idle-minutes: 0.005 }');
    const { code, err } = await project.skein('open', 'title', '--serve');
    expect(code).toBe(0);
    expect(err).toContain('without a request');
  });

  it('fails when the application crashes', async () => {
    configure('preview: node server.js');
    const { url, ended } = await project.serve('title');
    await visit(url, '/crash').catch(() => null);
    expect(await ended).toMatchObject({
      code: 1,
      err: expect.stringContaining('exited with code 7'),
    });
  });

  it('prints the log and no URL if the command fails', async () => {
    configure('preview: echo no database >&2; exit 2');
    const { code, out, err } = await project.skein('open', 'title', '--serve');
    expect(code).toBe(1);
    expect(err.split('\n')).toContain('no database');
    expect(JSON.parse(out).what).toBe(
      "the preview did not start: the preview's command exited with code 2",
    );
  });

  it('names a mistake in its settings', async () => {
    configure('preview: { prot: 1 }');
    expect((await project.skein('open', 'title', '--serve')).out).toContain(
      'unknown key \\"prot\\"',
    );
    configure('preview: { processes: [{ comand: ls }] }');
    expect((await project.skein('open', 'title', '--serve')).out).toContain(
      'unknown key \\"comand\\"',
    );
    configure('preview: { command: ls, processes: [{ command: ls }] }');
    expect((await project.skein('open', 'title', '--serve')).out).toContain(
      'has processes, and also a command',
    );
    configure('preview: { command: ls, directory: .. }');
    expect((await project.skein('open', 'title', '--serve')).out).toContain(
      'the change has no directory ..',
    );
  });

  it('stops on a halt, and does not start under one', async () => {
    const { ended } = await project.serve('title');
    expect((await project.skein('halt', 'run/1')).code).toBe(0);
    expect(await ended).toMatchObject({ code: 3, err: expect.stringContaining('halted') });
    expect(project.processes()).toEqual([]);
    expect((await project.skein('open', 'title', '--serve')).code).toBe(3);
  });
});

it.skipIf(!canBeNobody)(
  "in a sandbox of an unprivileged user, a preview runs a Procfile's release step",
  { timeout: 120_000 },
  async () => {
    const files = { Procfile: 'release: echo migrated >>title.txt\nweb: node server.js\n' };
    const project = previewProject({ files, asNobody: true });
    await project.run('--check=true');
    const { url, child, ended } = await project.serve('title');
    expect((await visit(url)).body).toBe('<h1>New title\nmigrated</h1>');
    child.kill('SIGTERM');
    expect((await ended).code).toBe(0);
  },
);

describe('without a sandbox, a preview', { timeout: 120_000 }, () => {
  let project;

  beforeAll(async () => {
    project = previewProject({
      files: {
        Procfile: 'release: echo migrated >>title.txt\nweb: node server.js\n',
        'manage.py': '',
      },
    });
    await project.run('--check=true', '--no-sandbox');
  }, 120_000);

  it("warns, runs no migration that could reach the user's database, and ends with its parent", async () => {
    const { url, child, output } = await project.serve('title');
    expect((await visit(url)).body).toBe('<h1>New title</h1>');
    expect(output.err).toContain('the run has no sandbox');
    expect(output.err).toContain('`echo migrated >>title.txt` is not run');
    // Beside a manage.py, the application is told that it is localhost.
    expect(JSON.parse((await visit(url, '/facts')).body).headers.host).toMatch(/^localhost:\d+$/);
    expect((await visit(url, '/away')).headers.location).toBe(`${url}facts`);
    child.kill('SIGKILL');
    await expect.poll(project.processes).toEqual([]);
  });

  it("does not show another program's port as the change", async () => {
    await using other = createServer().listen(0, '127.0.0.1');
    await once(other, 'listening');
    const { port } = other.address();
    writeFileSync(
      join(project.top, 'skein.yaml'),
      `preview: { command: node server.js ${port}, port: ${port} }`,
    );
    const { code, err } = await project.skein('open', 'title', '--serve');
    expect(code).toBe(1);
    expect(err).toContain(`port ${port} is in use by another program`);
  });
});

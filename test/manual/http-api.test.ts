import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { documentOf, jsonLines } from '../features/fleet/running-fleets.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/guides/http-api.md');
const example = (containing) => blockOf(page, { containing }).text;

describe.skipIf(spawnSync('curl', ['--version']).status !== 0)('with curl, the HTTP API', () => {
  it('is served by skein up, and by skein console in another directory without git', async () => {
    const project = scratchProject({ files: blocksOf('docs/guides/fleets.md') });
    const running = project.start(example('skein up').replace('4100', '0'));
    const [origin] = await running.waitFor(/http:[^"]+/);
    const curl = (containing) => documentOf(project, example(containing).replace('http://127.0.0.1:4100', origin));
    const { id } = await curl('Idempotency-Key');
    expect(await curl('Idempotency-Key')).toMatchObject({ id });
    expect((await curl('ce-type')).ids).toHaveLength(1);
    expect((await fetch(`${origin}/readyz`)).status).toBe(200);

    const elsewhere = scratchProject({ env: { SKEIN_API_TOKEN: 'sixteen-characters' } });
    const served = elsewhere.start(`exec skein console --home '${project.directory}/.skein'`);
    const [other] = await served.waitFor(/http:[^"#]+/);
    const read = (token, fleet = 'hello') =>
      fetch(`${other}api/v1/fleets/${fleet}/messages/${id}/result?wait=300`, { headers: { authorization: `Bearer ${token}` } });
    expect(await (await read('sixteen-characters')).json()).toEqual({ id, state: 'completed', result: 'Hello, Ada!' });
    const token = project.read('.skein/api.token').trim();
    expect((await read(token)).status).toBe(401);

    const { stdout } = await running.stop();
    expect(jsonLines(stdout)[0].url).toBe(origin);
    expect(stdout).not.toMatch(new RegExp(`#k=|${token}`));
    expect(await (await read('sixteen-characters')).json()).toMatchObject({ status: 503, code: 'not-running' });
    expect(await served.stop()).toMatchObject({ code: 0, stderr: '' });
    expect(existsSync(join(elsewhere.directory, '.skein'))).toBe(false);
  });
});

import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { documentOf, jsonLines } from '../features/fleet/running-fleets.ts';
import { scratchProject } from './examples.ts';

const CLOUD_EVENT = `curl -sS http://127.0.0.1:4100/api/v1/fleets/hello/events \
  -H "Authorization: Bearer $(cat .skein/api.token)" \
  -H 'Content-Type: application/json' \
  -H 'ce-specversion: 1.0' -H 'ce-type: greet' -H 'ce-source: /signup' -H 'ce-id: 42' \
  -d '{"name":"Grace"}'`;
const FLEET = `import { agent, defineContract, fleet, Type } from 'skein/fleet';
const Greet = defineContract('greet', Type.Object({ name: Type.String() }), { result: Type.String() });
export default fleet({ name: 'hello', agents: [agent('greeter', { offers: [Greet] }, ({ name }) => 'Hello, ' + name + '!')] });`;
const SEND = `curl -sS 'http://127.0.0.1:4100/api/v1/fleets/hello/messages?wait=60' -H "Authorization: Bearer $(cat .skein/api.token)" \
  -H 'Content-Type: application/json' -H 'Idempotency-Key: greeting-1' -d '{"contract":"greet","data":{"name":"Ada"}}'`;

describe.skipIf(spawnSync('curl', ['--version']).status !== 0)('with curl, the HTTP API', () => {
  it('is served by skein up, and by skein console in another directory without git', async () => {
    const project = scratchProject({ files: { 'fleet.ts': FLEET } });
    const running = project.start('skein up fleet.ts --listen 0');
    const [origin] = await running.waitFor(/http:[^"]+/);
    const curl = (command) => documentOf(project, command.replace('http://127.0.0.1:4100', origin));
    const { id } = await curl(SEND);
    expect(await curl(SEND)).toMatchObject({ id });
    expect((await curl(CLOUD_EVENT)).ids).toHaveLength(1);
    expect((await fetch(`${origin}/readyz`)).status).toBe(200);

    const elsewhere = scratchProject({ env: { SKEIN_API_TOKEN: 'sixteen-characters' } });
    const served = elsewhere.start(`exec skein console --home '${project.directory}/.skein'`);
    const [other] = await served.waitFor(/http:[^"#]+/);
    const read = (token, fleet = 'hello') =>
      fetch(`${other}api/v1/fleets/${fleet}/messages/${id}/result?wait=300`, {
        headers: { authorization: `Bearer ${token}` },
      });
    expect(await (await read('sixteen-characters')).json()).toEqual({
      id,
      state: 'completed',
      result: 'Hello, Ada!',
    });
    const token = project.read('.skein/api.token').trim();
    expect((await read(token)).status).toBe(401);

    const { stdout } = await running.stop();
    expect(jsonLines(stdout)[0].url).toBe(origin);
    expect(stdout).not.toMatch(new RegExp(`#k=|${token}`));
    expect(await (await read('sixteen-characters')).json()).toMatchObject({
      status: 503,
      code: 'not-running',
    });
    expect(await served.stop()).toMatchObject({ code: 0, stderr: '' });
    expect(existsSync(join(elsewhere.directory, '.skein'))).toBe(false);
  });
});

// A function member in workerd, the runtime of Cloudflare Workers, without its Node compatibility.
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { expect, onTestFinished, test } from 'vitest';
import { defineContract, fleet, Type } from '../../src/entry/fleet.ts';
import { useSecret } from '../features/fleet/mesh/functions.ts';
import { idle, outcomes, SAFE } from '../features/fleet/mesh/meshes.ts';
import { newHome, opened } from '../features/fleet/running-fleets.ts';

const Switch = defineContract('switch', Type.Object({ version: Type.Integer() }));
const Status = defineContract('status', Type.Object({ hangs: Type.Optional(Type.Boolean()) }), {
  result: Type.String(),
});
/** The mesh guide shows its first part. */
const WORKER = `
import { env } from 'cloudflare:workers';
import { functionMember } from 'skein/member';

export default {
  fetch: functionMember({
    name: 'cdn',
    fleetKey: env.FLEET_KEY,
    actions: ['app.event.switch.v1'],
    prepare: ({ version }) => 'routes-' + version,
    commit: (_payload, routes, { idempotencyKey }) => activate(routes, idempotencyKey),
    offers: ['app.event.status.v1'],
    answer: () => readStatus(),
  }),
};

let committed = 'nothing';
const activate = (routes, key) => void (committed = key + ' ' + routes);
const readStatus = () => navigator.userAgent + ': ' + committed;
async function spendAndRead({ hangs }, ctx) {
  ctx.spend({ usd: 1 });
  await scheduler.wait(hangs ? 600_000 : 1);
  return readStatus();
}
const now = Date.now;
Date.now = () => now() + 20_000; // a wrong clock, which the node has to allow for
`;
const CONFIG = `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [(name = "cdn", worker = (
    modules = [(name = "worker.js", esModule = embed "worker.js")],
    bindings = [(name = "FLEET_KEY", fromEnvironment = "FLEET_KEY")],
    compatibilityDate = "2025-06-01"))],
  sockets = [(name = "http", address = "127.0.0.1:0", http = (), service = "cdn")]);`;

test.skipIf(spawnSync('workerd', ['--version']).status !== 0)(
  'with workerd, a function member commits an action and answers a gather',
  async () => {
    useSecret();
    const app = await opened(fleet({ name: 'edge', agents: [idle], budget: { usd: 10 } }));
    const { mesh } = app;
    const cwd = newHome();
    await build({
      stdin: {
        contents: WORKER.replace('() => readStatus()', 'spendAndRead'),
        resolveDir: import.meta.dirname,
      },
      bundle: true,
      format: 'esm',
      external: ['cloudflare:workers'],
      outfile: join(cwd, 'worker.js'),
    });
    writeFileSync(join(cwd, 'config.capnp'), CONFIG);
    const env = { PATH: process.env.PATH, FLEET_KEY: await mesh.publicKey() };
    const workerd = spawn('workerd', ['serve', 'config.capnp', '--control-fd=3'], {
      cwd,
      env,
      stdio: ['ignore', 2, 2, 'pipe'],
    });
    onTestFinished(() => void workerd.kill('SIGKILL'));
    const url = `http://127.0.0.1:${JSON.parse((await once(workerd.stdio[3], 'data'))[0]).port}/`;

    expect((await fetch(url, { method: 'POST', body: '{}' })).status).toBe(401);
    await mesh.register('cdn', url);
    expect(
      outcomes(await mesh.act(Switch, { version: 2 }, { ...SAFE, idempotencyKey: 'v2' })),
    ).toEqual({ cdn: 'committed' });
    expect((await mesh.gather(Status, {})).answers).toMatchObject([
      { value: 'Cloudflare-Workers: v2 routes-2' },
    ]);
    const unanswered = mesh.gather(Status, { hangs: true });
    await expect
      .poll(async () => (await app.status()).budget, { timeout: 60_000 })
      .toMatchObject({ used: { usd: 2 } });
    workerd.kill('SIGKILL');
    await once(workerd, 'exit');
    expect((await unanswered).reached).toBe(false);
    expect(outcomes(await mesh.act(Switch, { version: 3 }, SAFE))).toEqual({ cdn: 'failed' });
  },
  120_000,
);

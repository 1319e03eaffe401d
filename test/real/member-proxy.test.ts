/** Remote members behind nginx, with the configuration of the manual. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { fleet } from '../../src/entry/index.ts';
import { openAccess } from '../../src/surfaces/http/index.ts';
import { hasOpenssl, issue } from '../cluster/security/certificates.ts';
import { idle, Switch } from '../features/fleet/mesh/meshes.ts';
import { LONG_LEASE } from '../features/fleet/mesh/remote-members.ts';
import { newHome } from '../features/fleet/running-fleets.ts';
import { blockOf, blocksOf } from '../manual/examples.ts';
import { freePort } from '../runtime/nats/server.ts';
import { startApi } from '../surfaces/http/fixture.ts';
import { hasRuntimes, openDevices } from './devices.ts';

const hasTools = spawnSync('nginx', ['-v']).status === 0 && hasOpenssl && hasRuntimes;

function startNginx(block) {
  const prefix = newHome();
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
    .map((kind) => `${kind}_temp_path ${kind};`)
    .join(' ');
  writeFileSync(
    join(prefix, 'nginx.conf'),
    `daemon off; master_process off; pid pid; events {} http { access_log off; ${paths}\n${block} }`,
  );
  const child = spawn('nginx', ['-p', prefix, '-c', 'nginx.conf', '-e', 'stderr'], {
    stdio: 'inherit',
  });
  const ended = once(child, 'close');
  const stop = async () => {
    child.kill('SIGKILL');
    await ended;
  };
  onTestFinished(stop);
  return stop;
}

test.skipIf(!hasTools)(
  'with nginx, the documented configuration admits members, and each client reports a missing WebSocket upgrade',
  async () => {
    const home = newHome();
    const devices = await openDevices();
    const { tlsCa, tlsCert, tlsKey } = issue(join(home, 'tls'), ['server'], {
      SERVER_NAMES: 'IP:127.0.0.1',
    });
    const address = `127.0.0.1:${await freePort()}`;
    const file = join(home, 'access.yaml');
    writeFileSync(file, `origins: [${devices.origin}]`);
    const url = `https://${address}`;
    const access = await openAccess({ home, env: {}, host: '127.0.0.1', publicUrl: url, file });
    const api = await startApi({ fleets: [fleet({ name: 'edge', agents: [idle] })], access });
    onTestFinished(() => api.close());
    const [app] = api.fleets;
    const { token } = await app.createMemberToken({ members: ['kiosk-*'], ...LONG_LEASE });
    const block = blockOf(blocksOf('docs/reference/console.md#tls'), { language: 'nginx' })
      .text.replace('listen 443', `listen ${address}`)
      .replace('127.0.0.1:8080', new URL(api.origin).host)
      .replace('/etc/ssl/fleet.pem', tlsCert)
      .replace('/etc/ssl/fleet.key', tlsKey);
    const outcomes = async (kiosks) => {
      await expect
        .poll(() => kiosks.map(({ outcome }) => outcome()), { timeout: 130_000 })
        .not.toContain(undefined);
      return kiosks.map(({ outcome }) => outcome());
    };

    const stop = startNginx(block.replaceAll(/proxy_set_header (?:Upgrade|Connection) .*/g, ''));
    const cause = expect.stringContaining(
      'a proxy must pass on the Upgrade and Connection headers',
    );
    expect(
      await outcomes(await devices.bootAll({ url, token, ca: tlsCa, timeoutMs: 12_000 })),
    ).toEqual([cause, cause, cause]);
    await stop();

    startNginx(block);
    const kiosks = await devices.bootAll({ url, token, ca: tlsCa });
    expect(await outcomes(kiosks)).toEqual(['joined', 'joined', 'joined']);
    expect(
      (await app.mesh.act(Switch, { version: 1 }, { marginMs: 3000, windowMs: 5000 })).counts
        .committed,
    ).toBe(3);
  },
  300_000,
);

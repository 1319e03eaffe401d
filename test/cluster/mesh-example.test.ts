/** `npm run start:switch`. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { hasCluster, useCluster } from './cluster.ts';

const MAIN = fileURLToPath(new URL('../../examples/config-switch/main.ts', import.meta.url));

async function demonstrate(variables = {}) {
  const { PATH, TMPDIR, NODE_COMPILE_CACHE } = process.env;
  const env = { PATH, TMPDIR, NODE_COMPILE_CACHE, ...variables };
  const { stdout } = await promisify(execFile)(process.execPath, [MAIN], { env });
  const [members, switched, refused, late, result] = stdout.split('\n\n');
  expect(switched).toContain('Decision: commit');
  expect(result).toMatch(
    /^Result: 4 gateways switched within [\d.]+ ms of each other, and 0 took the bad configuration/,
  );
  expect(refused).toMatch(
    /Decision: abort\. 0 of [^]*gateway-4: failed \(.*canary is unreachable[^]* 0 gateways switched/,
  );
  expect(late).toContain('it switched to version 2');
  return members.split('\n').at(-1);
}

it('the mesh example that switches a configuration runs without a database or message broker', async () => {
  expect(await demonstrate()).toBe('Members: gateway-1, gateway-2, gateway-3, gateway-4, monitor');
});

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, the mesh example that switches a configuration',
  () => {
    const servers = useCluster();

    it('runs on two nodes', async () => {
      const { store, nats } = await servers.create();
      expect(await demonstrate({ SKEIN_STORE: store, SKEIN_NATS: nats })).toMatch(
        /gateway-4, monitor@\S+, monitor@\S+$/,
      );
    });
  },
);

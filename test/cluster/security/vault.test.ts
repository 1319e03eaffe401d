/** A master key in a real Vault, behind a server that plays its standby. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { masterKey } from '../../../src/runtime/embedded/crypto/key-source.ts';
import { freePort } from '../../runtime/nats/server.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const hasVault = spawnSync('sh', ['-c', 'command -v vault']).status === 0;
const TOKEN = 'root-of-tests';
const DATA_KEY = Buffer.alloc(32, 7);
const key = masterKey('vault:transit/skein');

describe.skipIf(!hasVault)(
  'with Vault, a request to use the master key',
  { timeout: 60_000 },
  () => {
    let vault, active, unsealKey;
    const administer = (path, body = {}) =>
      fetch(`${active}/v1/sys/${path}`, {
        method: 'POST',
        headers: { 'x-vault-token': TOKEN },
        body: JSON.stringify(body),
      });

    beforeAll(async () => {
      const address = `127.0.0.1:${await freePort()}`;
      const flags = [
        '-dev',
        '-dev-no-store-token',
        `-dev-root-token-id=${TOKEN}`,
        `-dev-listen-address=${address}`,
      ];
      const env = { PATH: process.env.PATH, HOME: temporaryDirectory('vault') };
      vault = spawn('vault', ['server', ...flags], { env, stdio: ['ignore', 'pipe', 'ignore'] });
      let banner = '';
      vault.stdout.on('data', (data) => (banner += data));
      await vi.waitUntil(() => banner.includes('Root Token'), { timeout: 60_000 });
      active = `http://${address}`;
      unsealKey = /Unseal Key: (\S+)/.exec(banner)[1];
      await administer('mounts/transit', { type: 'transit' });
    }, 90_000);
    afterAll(() => void vault.kill('SIGKILL'));
    beforeEach(() => {
      vi.stubEnv('VAULT_ADDR', active).stubEnv('VAULT_TOKEN', TOKEN);
      return () => vi.unstubAllEnvs();
    });

    /** Redirects every request to `target`, after calling `onRequest` with its number. */
    async function useStandby(target, onRequest = (_count): unknown => undefined) {
      const standby = { requests: 0 };
      const redirect = async (request, response) => {
        await onRequest(++standby.requests);
        response.writeHead(307, { location: target + request.url }).end();
      };
      const server = createServer((request, response) => void redirect(request, response)).listen(
        0,
        '127.0.0.1',
      );
      onTestFinished(() => server.close().closeAllConnections());
      await once(server, 'listening');
      vi.stubEnv('VAULT_ADDR', `http://127.0.0.1:${server.address().port}`);
      return standby;
    }

    it('follows a redirect to the active node', async () => {
      await useStandby(active);
      expect(await key.unwrap(await key.wrap(DATA_KEY))).toEqual(DATA_KEY);
    });

    it('names a redirect that it may not follow', async () => {
      await useStandby(active);
      vi.stubEnv('VAULT_DISABLE_REDIRECTS', 'true');
      await expect(key.wrap(DATA_KEY)).rejects.toThrow(
        `307 (the redirect to ${active} is not followed`,
      );
    });

    it('follows no second redirect', async () => {
      const standby = await useStandby('');
      await expect(key.wrap(DATA_KEY)).rejects.toThrow('is not followed');
      expect(standby.requests).toBe(2);
    });

    it('does not retry a wrong token', async () => {
      const standby = await useStandby(active);
      vi.stubEnv('VAULT_TOKEN', 'wrong');
      await expect(key.wrap(DATA_KEY)).rejects.toThrow('403');
      expect(standby.requests).toBe(1);
    });

    it('is retried while Vault is sealed, at most VAULT_MAX_RETRIES times', async () => {
      await administer('seal');
      await useStandby(active, (count) => count === 4 && administer('unseal', { key: unsealKey }));
      vi.stubEnv('VAULT_MAX_RETRIES', '1');
      await expect(key.wrap(DATA_KEY)).rejects.toThrow('503 (Vault is sealed)');
      vi.stubEnv('VAULT_MAX_RETRIES', undefined);
      expect(await key.wrap(DATA_KEY)).toMatch(/^vault:v1:/);
    });
  },
);

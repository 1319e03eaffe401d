import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseEnv, promisify } from 'node:util';
import { nkeys } from '@nats-io/transport-node';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { checkCluster } from '../../../src/features/fleet/cluster/checks.ts';
import { readCredentials } from '../../../src/features/fleet/cluster/security/certificate.ts';
import { masterKey } from '../../../src/runtime/embedded/crypto/key-source.ts';
import { freePort, NatsServer } from '../../runtime/nats/server.ts';
import { PostgresServer } from '../../runtime/postgres/server.ts';
import { until } from '../../support/poll.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { hasCluster, TestCluster } from '../cluster.ts';
import { EXAMPLE, hasOpenssl, issue } from './certificates.ts';
import { withJournalText } from '../../features/fleet/erasure.ts';

const CARD = '4000-0566-5566-5556';
const hasVault = spawnSync('sh', ['-c', 'command -v vault']).status === 0;
const example = (name) => readFileSync(join(EXAMPLE, name), 'utf8');

describe.skipIf(!hasCluster || !hasOpenssl)(
  'with PostgreSQL and NATS, under mutual TLS',
  { timeout: 240_000 },
  () => {
    let directory, certs, postgres, nats, own;
    let databases = 0;
    const natsSettings = () => example('nats.conf').replaceAll('certs/', `${certs}/`);
    const libpqUrl = (name) =>
      `postgres://skein@127.0.0.1:${postgres.port}/${name}?sslmode=verify-full&sslrootcert=data/ca.pem&sslcert=data/a.pem&sslkey=data/a.key`;

    beforeAll(async () => {
      directory = temporaryDirectory('security');
      certs = join(directory, 'certs');
      own = issue(certs, ['server', 'b', 'a']);
      [postgres, nats] = await Promise.all([
        PostgresServer.start(['fsync = off']),
        NatsServer.configured(`NATS_PASSWORD: of-tests\n${natsSettings()}`),
      ]);
      await postgres.kill();
      for (const name of ['ca.pem', 'server.pem', 'server.key', 'a.pem', 'a.key']) {
        copyFileSync(join(certs, name), join(postgres.data, name));
        if (postgres.user !== null) {
          chownSync(join(postgres.data, name), postgres.user.uid, postgres.user.gid);
        }
      }
      writeFileSync(join(postgres.data, 'postgresql.conf'), example('postgresql.conf'), {
        flag: 'a',
      });
      writeFileSync(join(postgres.data, 'pg_hba.conf'), example('pg-hba.conf'));
      await postgres.run();
    }, 240_000);
    afterAll(async () => {
      await Promise.all([postgres?.stop(), nats?.stop()]);
    }, 120_000);

    async function create() {
      const name = `secure${(databases += 1)}`;
      await postgres.program('psql', libpqUrl('postgres'), '-Xc', `CREATE DATABASE ${name}`);
      const store = `postgres://skein@127.0.0.1:${postgres.port}/${name}?sslmode=require`;
      const cluster = new TestCluster({
        store,
        nats: `tls://skein:of-tests@127.0.0.1:${nats.port}`,
        leaseMs: 4000,
        partitions: 2,
      });
      onTestFinished(() => cluster.close(), 120_000);
      return Object.assign(cluster, {
        dump: async () => (await postgres.program('pg_dump', libpqUrl(name))).stdout,
      });
    }

    it('names what is wrong with a certificate', async () => {
      const { store, nats: servers, ...cluster } = await create();
      const faults = async (security, url = store) =>
        (await checkCluster({ store: url, nats: servers, security }))
          .flatMap(({ name, ok, detail }) => (ok ? [] : `${name}: ${detail}`))
          .join('\n');
      expect(await faults({ ...own, trustDomain: 'example.org' })).toBe('');
      const foreign = issue(join(cluster.directory, 'other'), ['x'], { TRUST_DOMAIN: 'other.org' });
      expect(await faults({ ...own, tlsKey: foreign.tlsKey })).toMatch(
        /private key .*x\.key does not match the certificate .*a\.pem/,
      );
      expect(await faults({ ...own, tlsCert: own.tlsKey })).toMatch(
        /cannot read the certificate .*a\.key: it holds no PEM/,
      );
      expect(await faults({ ...own, trustDomain: 'example.or' })).toMatch(
        /example\.or is required, but .* spiffe:\/\/example.org\/skein\/a/,
      );
      expect(await faults({ ...foreign, tlsCa: own.tlsCa })).toMatch(
        /^postgres: .*x\.pem is not trusted: its issuer \(CN=other.org authority\).*\nnats: .*certificate/,
      );
      expect(await faults({ ...foreign, tlsCa: own.tlsCa, trustDomain: 'other.org' })).toMatch(
        /^certificate: .*x\.pem is not trusted/,
      );
      expect(await faults({ ...own, tlsCa: foreign.tlsCa })).toMatch(
        /^postgres: .*over TLS.*\nnats: .*certificate/,
      );
      expect(await faults({ tlsCa: own.tlsCa })).toMatch(
        /^postgres: .*client certificate.*\nnats: /,
      );
      expect(await faults(own, `${store}&ssl=0`)).toMatch(/has the parameter ssl, which conflicts/);
      expect(() => readCredentials(own, Date.now() + 31 * 86_400_000)).toThrow(
        /the certificate .*a\.pem expired on \d{4}-/,
      );
      expect(() => readCredentials(own, Date.now() - 86_400_000)).toThrow(
        /a\.pem is not valid before/,
      );
    });

    it('refuses a NATS server without TLS or with a certificate for another name, and logs in with an NKey', async () => {
      const {
        store,
        directory: home,
        skein,
      } = await create().then((one) => ({
        store: one.store,
        directory: one.directory,
        skein: one.skein.bind(one),
      }));
      issue(certs, ['elsewhere']);
      const user = nkeys.createUser();
      const natsNkey = join(home, 'user.nk');
      writeFileSync(natsNkey, user.getSeed());
      const tls = natsSettings().split('authorization')[0];
      const settings = [
        '',
        tls.replaceAll('/server.', '/elsewhere.'),
        `${tls}authorization { users: [{ nkey: ${user.getPublicKey()} }] }`,
      ];
      const servers = await Promise.all(settings.map((one) => NatsServer.configured(one)));
      onTestFinished(() => Promise.all(servers.map((one) => one.stop())));
      const detailOf = async ({ port }, security) =>
        (await checkCluster({ store, nats: `127.0.0.1:${port}`, security })).find(
          ({ name }) => name === 'nats',
        ).detail;
      expect(await detailOf(servers[0], own)).toMatch(/does not support 'tls'/);
      expect(await detailOf(servers[1], own)).toMatch(/127\.0\.0\.1 is not in the cert's list/);
      expect(await detailOf(servers[2], own)).toMatch(/Authorization/i);
      expect(await detailOf(servers[2], { ...own, natsNkey })).toMatch(/answers$/);
      const embedded = await skein(['up', 'fleet.ts'], { SKEIN_NATS_NKEY: natsNkey });
      expect(embedded.stdout + embedded.stderr).toContain('SKEIN_NATS_NKEY is for a cluster');
    });

    it('reconnects with a renewed certificate, and requires the trust domain of every node', async () => {
      const cluster = await create();
      const security = issue(certs, ['renewed']);
      const node = await cluster.join('bank', {
        node: 'a',
        security: { ...security, trustDomain: 'example.org' },
      });
      expect((await node.nodes())[0].spiffeId).toBe('spiffe://example.org/skein/renewed');
      const outsider = issue(certs, ['outsider'], { TRUST_DOMAIN: 'other.org' });
      await expect(cluster.join('bank', { security: outsider })).rejects.toThrow(
        /trust domain example.org is required/,
      );

      const connection = async () =>
        (
          await node.database.query(
            'SELECT version, client_serial AS serial FROM pg_stat_ssl WHERE pid = pg_backend_pid()',
          )
        )[0];
      const before = await connection();
      expect(before.version).toBe('TLSv1.3');
      writeFileSync(security.tlsKey, 'half written');
      await until(() => node.degraded().some((one) => /cannot read the private key/.test(one)));
      issue(certs, ['renewed']);
      await nats.kill();
      await nats.run();
      await until(async () => {
        await node.database.query('SELECT pg_terminate_backend(pg_backend_pid())').catch(() => {});
        return (await connection()).serial !== before.serial;
      });
      const link = await cluster.link({ security: own });
      await until(() => link.ask({ node: 'a' }, { verb: 'ping' }).catch(() => null));
      await until(() => node.degraded().length === 0);
    });

    describe.skipIf(!hasVault)('with Vault', () => {
      it('runs the high-security example', async () => {
        const cluster = await create();
        const address = `127.0.0.1:${await freePort()}`;
        const root = {
          PATH: process.env.PATH,
          HOME: directory,
          VAULT_ADDR: `http://${address}`,
          VAULT_TOKEN: 'root-of-tests',
        };
        const flags = [
          '-dev',
          '-dev-no-store-token',
          `-dev-root-token-id=${root.VAULT_TOKEN}`,
          `-dev-listen-address=${address}`,
        ];
        const vault = spawn('vault', ['server', ...flags], {
          env: root,
          stdio: ['ignore', 'pipe', 'ignore'],
        });
        const ended = once(vault, 'exit');
        onTestFinished(async () => void (vi.unstubAllEnvs(), vault.kill('SIGKILL'), await ended));
        let banner = '';
        vault.stdout.on('data', (data) => (banner += data));
        await until(() => banner.includes('Root Token') || vault.exitCode !== null);
        const setUp = /```sh\n( *vault secrets[^`]*)```/.exec(example('README.md'))[1];
        const { stdout } = await promisify(execFile)('sh', ['-ec', setUp], {
          cwd: EXAMPLE,
          env: root,
        });

        const shared = {
          ...parseEnv(example('node.env')),
          VAULT_ADDR: root.VAULT_ADDR,
          VAULT_TOKEN: stdout.trim().split('\n').at(-1),
        };
        const envOf = (name) => ({
          ...shared,
          SKEIN_STORE: cluster.store,
          SKEIN_NATS: cluster.nats,
          SKEIN_TLS_CA: own.tlsCa,
          SKEIN_TLS_CERT: join(certs, `${name}.pem`),
          SKEIN_TLS_KEY: join(certs, `${name}.key`),
        });
        const skein = async (...args) => {
          const run = await cluster.skein(args, envOf('a'));
          expect(run.code, run.stdout + run.stderr).toBe(0);
          return JSON.parse(run.stdout);
        };
        const file = cluster.write('fleet.ts', example('fleet.ts'));
        const a = await cluster.up(file, { node: 'a', env: envOf('a') });
        const { token } = await skein('cluster', 'token');
        const b = await cluster.up(file, {
          node: 'b',
          env: { ...envOf('b'), SKEIN_JOIN_TOKEN: token },
        });
        expect((await skein('cluster', 'members')).members).toMatchObject(
          ['a', 'b'].map((name) => ({
            name,
            state: 'up',
            spiffeId: `spiffe://example.org/skein/${name}`,
          })),
        );
        await skein('cluster', 'revoke', 'b');
        expect(await b.ended).not.toBe(0);
        expect(b.output).toContain('the node b was revoked');
        expect((await skein('cluster', 'rotate-key')).dataKey).toBe(2);
        const payment = JSON.stringify({ customer: 'ada', cents: 1200, card: CARD });
        expect((await skein('send', 'payment', payment, '--wait')).result).toEqual({
          cents: 1200,
          ending: '5556',
        });

        const dump = withJournalText(await cluster.dump());
        expect(dump).toContain('vault:v1:');
        for (const secret of [CARD, token, shared.VAULT_TOKEN]) {
          expect(dump + a.output + b.output).not.toContain(secret);
          expect(dump).not.toContain(Buffer.from(secret).toString('hex'));
        }

        vi.stubEnv('VAULT_ADDR', root.VAULT_ADDR).stubEnv('VAULT_TOKEN', shared.VAULT_TOKEN);
        await expect(masterKey('vault:transit/other').wrap(new Uint8Array(32))).rejects.toThrow(
          /transit\/other: .*403.*permission denied/,
        );
        vault.kill('SIGKILL');
        await ended;
        vi.stubEnv('VAULT_MAX_RETRIES', '0');
        await expect(masterKey('vault:transit/skein').wrap(new Uint8Array(32))).rejects.toThrow(
          /Vault at .* cannot be reached/,
        );
      });
    });
  },
);

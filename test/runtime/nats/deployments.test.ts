/**
 * The coordination store on NATS as it is run in production: clustered, with account limits, and
 * with key-based logins.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { nkeys } from '@nats-io/transport-node';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { NatsClient, NatsRegister } from '../../../src/runtime/nats/index.ts';
import { read, swap } from '../../core/ports/register.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { crypto } from '../bus/terms.ts';
import { hasNats, NatsServer } from './server.ts';

const PATIENCE = { timeout: 90_000, interval: 250 };

async function openRegister(place, realm = 'shop') {
  const client = await NatsClient.open(place);
  onTestFinished(() => client.close());
  const register = await NatsRegister.open({
    client,
    realm,
    secret: new Uint8Array(32),
    owner: 'test',
    crypto,
  });
  onTestFinished(() => register.close());
  return Object.assign(register, { client });
}

async function serverWith(settings) {
  const server = await NatsServer.configured(settings);
  onTestFinished(() => server.stop());
  return `127.0.0.1:${server.port}`;
}

function fileWith(text) {
  const directory = temporaryDirectory('login');
  writeFileSync(join(directory, 'login'), text);
  return join(directory, 'login');
}

function jwt(issuer, subject, claims) {
  const part = (value) => Buffer.from(JSON.stringify(value)).toString('base64url');
  const body = {
    iat: 1,
    iss: issuer.getPublicKey(),
    sub: subject.getPublicKey(),
    nats: { version: 2, ...claims },
  };
  const signed = `${part({ typ: 'JWT', alg: 'ed25519-nkey' })}.${part(body)}`;
  return `${signed}.${Buffer.from(issuer.sign(Buffer.from(signed))).toString('base64url')}`;
}

const seedOf = (pair) => Buffer.from(pair.getSeed()).toString();

describe.skipIf(!hasNats)(
  'the coordination store over NATS (needs nats-server), on three servers',
  () => {
    let servers;
    beforeAll(async () => void (servers = await NatsServer.cluster(3)));
    afterAll(() => Promise.all(servers.map((server) => server.stop())));

    it(
      'has exactly one winner of each race, also beside writes to other keys',
      { timeout: 300_000 },
      async () => {
        const hosts = [];
        for (const { url } of servers) {
          hosts.push(await vi.waitFor(() => openRegister({ servers: url, copies: 3 }), PATIENCE));
        }
        const race = async (key) => {
          let revision = 0;
          for (let round = 0; round < 30; round++) {
            const answers = await Promise.all(
              hosts.map((host, index) => swap(host, key, revision, `${round}/${index}`)),
            );
            expect(answers.filter(({ ok }) => ok)).toHaveLength(1);
            const winner = answers.findIndex(({ ok }) => ok);
            ({ revision } = answers[winner]);
            expect(await read(hosts[0], key)).toEqual({
              key,
              value: `${round}/${winner}`,
              revision,
            });
          }
        };
        await Promise.all(['a', 'b'].map(race));
      },
    );
  },
);

describe.skipIf(!hasNats)(
  'the coordination store over NATS (needs nats-server), on one server',
  () => {
    it('retries a write that the server rejects because another one is in flight', async () => {
      const register = await openRegister(await serverWith(''));
      vi.spyOn(register.client.records, 'publish').mockRejectedValueOnce(
        Object.assign(new Error('in flight'), { code: 10164 }),
      );
      expect(await swap(register, 'key', 0, 'value')).toMatchObject({ ok: true });
    });

    it('reports that three replicas need three servers', async () => {
      await expect(openRegister({ servers: await serverWith(''), copies: 3 })).rejects.toThrow(
        /copies: 3 needs that many/,
      );
    });

    it('logs in with an NKey, in an account that requires and limits the size of a stream', async () => {
      const user = nkeys.createUser();
      const limits = 'max_bytes_required: true, max_file: 20MB, max_mem: 1MB';
      const servers = await serverWith(
        `accounts { A { jetstream { ${limits} }, users: [{ nkey: ${user.getPublicKey()} }] } }`,
      );
      const nkey = fileWith(`${seedOf(user)}\r\n`);
      expect(await swap(await openRegister({ servers, nkey }), 'key', 0, 'value')).toMatchObject({
        ok: true,
      });
      expect(await read(await openRegister({ servers, nkey }), 'key')).toMatchObject({
        value: 'value',
      });
      await expect(
        openRegister({ servers, nkey: fileWith(seedOf(nkeys.createUser())) }),
      ).rejects.toThrow(/Authorization/i);
      await expect(openRegister({ servers, nkey: fileWith('nonsense') })).rejects.toThrow(
        /cannot read an NKey seed from .*login/,
      );
    });

    it('logs in with a .creds file', async () => {
      const [operator, system, account, user] = ['Operator', 'Account', 'Account', 'User'].map(
        (kind) => nkeys[`create${kind}`](),
      );
      const unlimited = { subs: -1, data: -1, payload: -1 };
      const limits = { ...unlimited, conn: -1, imports: -1, exports: -1, wildcards: true };
      const storage = { mem_storage: -1, disk_storage: -1, streams: -1, consumer: -1 };
      const preload = [
        `${system.getPublicKey()}: ${jwt(operator, system, { type: 'account', limits })}`,
        `${account.getPublicKey()}: ${jwt(operator, account, { type: 'account', limits: { ...limits, ...storage } })}`,
      ];
      const servers = await serverWith(
        `operator: ${jwt(operator, operator, { type: 'operator' })}\nsystem_account: ${system.getPublicKey()}\n` +
          `resolver: MEMORY\nresolver_preload: {\n${preload.join('\n')}\n}`,
      );
      const block = (name, text) => `-----BEGIN ${name}-----\n${text}\n------END ${name}------\n\n`;
      const text =
        block('NATS USER JWT', jwt(account, user, { type: 'user', ...unlimited })) +
        block('USER NKEY SEED', seedOf(user));
      expect(
        await swap(await openRegister({ servers, creds: fileWith(text) }), 'key', 0, 'value'),
      ).toMatchObject({ ok: true });
      await expect(openRegister({ servers, creds: '/no/such.creds' })).rejects.toThrow(
        /NATS credentials from \/no\/such.creds/,
      );
    });
  },
);

import { randomBytes } from 'node:crypto';
import { cpSync, readFileSync, rmSync } from 'node:fs';
import { describe, expect, it, onTestFinished } from 'vitest';
import { checkCluster } from '../../../src/features/fleet/cluster/checks.ts';
import { writeNode } from '../../../src/features/fleet/cluster/roster.ts';
import { rotateKeys } from '../../../src/features/fleet/cluster/security/keyring.ts';
import {
  createToken,
  listMembers,
  revokeNode,
  unlockFleet,
} from '../../../src/features/fleet/cluster/security/members.ts';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/index.ts';
import { connectNats } from '../../../src/runtime/nats/client.ts';
import { NatsRequests } from '../../../src/runtime/nats/requests.ts';
import { until } from '../../support/poll.ts';
import { hasCluster, useCluster } from '../cluster.ts';
import { expectRefusedSignal } from '../../features/fleet/encrypted-signals.ts';
import { clusterPlace } from '../../features/fleet/places.ts';
import { withJournalText } from '../../features/fleet/erasure.ts';

const CARD = '4000-0566-5566-5556';
const NOTE = 'a-readable-note';
const schema = Type.Object({
  note: Type.String(),
  card: Type.String(),
  padding: Type.Optional(Type.String()),
});
const Payment = defineContract('payment', schema, { encrypted: ['card'] });
const Charged = defineContract('charged', schema);
const charge = agent(
  'charge',
  { inputs: [Payment], outputs: [Charged] },
  async ({ note, card, padding }, ctx) => {
    if (padding === 'fail') throw new NonRetryableError('declined');
    const stored = await ctx.step('look-up', () => ({ card }));
    await ctx.waitForSignal('go');
    ctx.emit(Charged, { note, card });
    return { ...stored, size: padding?.length ?? 0 };
  },
);
const bank = fleet({ name: 'bank', agents: [charge] });
const plain = fleet({
  name: 'bank',
  agents: [agent('echo', { inputs: [Charged] }, ({ note }) => note)],
});

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, the security of a cluster',
  { timeout: 240_000 },
  () => {
    const servers = useCluster();
    const newKey = (cluster, name) =>
      `file:${cluster.write(name, `${randomBytes(32).toString('base64')}\n`)}`;
    const dumpHas = async ({ store }) => {
      await servers.postgres.program('pg_dump', store, '-f', 'dump.sql');
      const dump = withJournalText(readFileSync(`${servers.postgres.directory}/dump.sql`, 'utf8'));
      return (text) => dump.includes(text) || dump.includes(Buffer.from(text).toString('hex'));
    };

    it('refuses a signal with an encrypted field without a key', async () => {
      const cluster = await servers.create();
      await expectRefusedSignal(clusterPlace(cluster), {}, 'the fleet has no key', async () =>
        (await dumpHas(cluster))('Quixobar'),
      );
    });

    it('refuses a signal with an encrypted field that is not among those which the nodes encrypt', async () => {
      const cluster = await servers.create();
      const place = clusterPlace(cluster, { keySource: newKey(cluster, 'key'), encrypt: 'fields' });
      const isStored = async () => (await dumpHas(cluster))('Quixobar');
      await expectRefusedSignal(place, { encrypted: ['card'] }, 'set SKEIN_ENCRYPT=all', isStored);
    });

    it('prevents a NATS client outside the cluster from reading, forging or replaying a request', async () => {
      const cluster = await servers.create();
      const node = await cluster.join('bank', { node: 'a' });
      const calls = [];
      node.serve({ pay: async ({ card }) => (calls.push(card), { ok: true, card }) });
      const { connection } = await connectNats(cluster.nats);
      const prefix = `skein.cluster.${node.fleet.id}`;
      const outsider = new NatsRequests(connection, prefix);
      onTestFinished(() => outsider.close());
      const seen = [];
      connection.subscribe(`${prefix}.>`, { callback: (_, message) => void seen.push(message) });
      await connection.flush();

      const link = await cluster.link();
      expect(await link.ask({ node: 'a' }, { verb: 'pay', card: CARD })).toEqual({
        ok: true,
        card: CARD,
      });
      await until(() => seen.some(({ subject }) => subject.includes('.reply.')));
      expect(seen.filter(({ data }) => Buffer.from(data).includes(CARD))).toEqual([]);
      const { data, reply } = seen.find(({ subject }) => subject.includes('.node.'));
      const send = async (id, bytes) =>
        Buffer.from(
          await outsider.request(node.session, id, bytes, new AbortController().signal),
        ).toString();
      expect(await send(reply.split('.').at(-1), data.subarray(12))).toContain('a repeat');
      expect(await send('other', data.subarray(12))).toContain('not sealed');
      expect(
        await send('forged', Buffer.from(JSON.stringify({ request: { verb: 'pay', card: 'x' } }))),
      ).toContain('not sealed');
      expect(calls).toEqual([CARD]);
    });

    it('admits one node for each join token, until the token expires', async () => {
      const cluster = await servers.create();
      const { database } = await cluster.join('bank', { node: 'a' });
      const { token, hasLocked } = await createToken(database, 'bank', 3_600_000);
      expect(hasLocked).toBe(true);
      const join = (node, joinToken) =>
        cluster.join('bank', { node, security: joinToken === undefined ? {} : { joinToken } });
      await expect(join('b')).rejects.toThrow(/is locked, so the new node b needs a join token/);
      await expect(join('b', 'nonsense')).rejects.toThrow(/token is not one of the fleet bank/);
      await expect(join('b', (await createToken(database, 'bank', 0)).token)).rejects.toThrow(
        /token expired on \d{4}/,
      );

      const race = await Promise.allSettled([join('b', token), join('c', token)]);
      const [winner] = race.flatMap(({ value }) => value ?? []);
      expect(race.flatMap(({ reason }) => reason?.message ?? [])).toEqual([
        expect.stringContaining(`used by the node ${winner.name}`),
      ]);
      cpSync(winner.home, cluster.homeOf('copy'), { recursive: true });
      await expect(join('copy')).rejects.toThrow(/needs a join token/);
      await winner.close();
      await join(winner.name);
      await unlockFleet(database, 'bank');
      await join('d');
    });

    it('takes the partitions from a revoked node, and keeps it out', async () => {
      const cluster = await servers.create({ partitions: 2 });
      await cluster.open(plain, { node: 'a' });
      const link = await cluster.link();
      const { database } = link;
      const [entry] = await link.nodes();
      const b = await cluster.open(plain, { node: 'b' });
      const unused = await createToken(database, 'bank', 3_600_000);
      const keyOf = async () =>
        (await database.query('SELECT message_key FROM skein.security_fleet'))[0].message_key;
      const key = await keyOf();
      await link.ask({ node: 'b' }, { verb: 'ping' });
      await expect(revokeNode(database, 'bank', 'z')).rejects.toThrow(/has no member z/);
      await revokeNode(database, 'bank', 'a');
      await expect(writeNode(database, link.fleet, entry)).rejects.toThrow(
        /the node a was revoked/,
      );
      await until(() =>
        cluster.events.some(
          ({ kind, detail }) => kind === 'crashed' && /the node a was revoked/.test(detail),
        ),
      );
      expect(new Set((await cluster.balanced(1)).map(({ node }) => node))).toEqual(new Set(['b']));
      expect(await b.result((await b.send(Charged, { note: 'n', card: '' })).id)).toBe('n');
      expect(await link.ask({ node: 'b' }, { verb: 'ping' })).toEqual({ ok: true });
      expect(await keyOf()).not.toBe(key);

      const again = (joinToken, node = 'a') =>
        cluster.join('bank', { node, home: cluster.homeOf('a'), security: { joinToken } });
      const { token } = await createToken(database, 'bank', 3_600_000);
      await until(() =>
        again(token, 'renamed').then(
          () => expect.unreachable(),
          ({ code }) => code === 'revoked',
        ),
      );
      rmSync(cluster.homeOf('a'), { recursive: true });
      await expect(again(unused.token)).rejects.toThrow(/expired/);
      await again(token);
      expect(
        (await listMembers(database, 'bank')).members.map(({ name, state }) => `${name} ${state}`),
      ).toEqual(['a revoked', 'a up', 'b up']);
    });

    it.each(['all', 'fields'])(
      'keeps a secret out of a dump, across key rotations and takeovers: %s',
      async (encrypt) => {
        const cluster = await servers.create({ partitions: 1 });
        const [first, second] = [newKey(cluster, 'first'), newKey(cluster, 'second')];
        const a = await cluster.open(bank, { node: 'a', security: { keySource: first, encrypt } });
        const { database } = await cluster.link();
        const send = async (more) =>
          (await a.send(Payment, { note: NOTE, card: CARD, ...more })).id;
        const ids = [
          await send({ padding: '"sealed.2.AAAA"' }),
          await send({ padding: CARD.repeat(5000) }),
        ];
        await expect(a.result(await send({ padding: 'fail' }))).rejects.toThrow(/declined/);
        expect(await rotateKeys(database, 'bank', first)).toBe(2);
        await until(
          async () =>
            (
              await database.query(
                'SELECT 1 FROM skein.security_fleet WHERE message_key IS NOT NULL',
              )
            ).length > 0,
        );
        ids.push(await send({}));
        await rotateKeys(database, 'bank', first, second);
        await expect(rotateKeys(database, 'bank', second)).rejects.toThrow(
          /still have the earlier master key.*: a\. Restart/,
        );
        await a.close();
        const waiting = await dumpHas(cluster);
        expect(waiting(CARD)).toBe(false);
        expect(waiting(NOTE)).toEqual(encrypt === 'fields');

        await expect(cluster.open(plain)).rejects.toThrow(
          /encrypted under the master key file:.*second, and no key was given/,
        );
        await expect(cluster.open(bank, { security: { keySource: first } })).rejects.toThrow(
          /the master key file:.*first is wrong/,
        );
        const checks = await checkCluster({ store: cluster.store, security: { keySource: first } });
        expect(checks.filter(({ ok }) => !ok)).toMatchObject([{ name: 'key' }]);
        const b = await cluster.open(bank, { node: 'b', security: { keySource: second, encrypt } });
        await expect((await cluster.link()).ask({ node: 'b' }, { verb: 'ping' })).rejects.toThrow(
          /no key was given/,
        );
        for (const id of ids) await b.signal(id, 'go', true);
        expect(await Promise.all(ids.map((id) => b.result(id)))).toEqual(
          [15, 5000 * CARD.length, 0].map((size) => ({ card: CARD, size })),
        );
        expect((await dumpHas(cluster))(CARD)).toBe(false);
        expect(await rotateKeys(database, 'bank', second)).toBe(3);
      },
    );

    it.each(['all', 'fields'])(
      'explains, verifies, lists and prunes an encrypted fleet, and hides its memory: %s',
      async (encrypt) => {
        const cluster = await servers.create({ partitions: 2 });
        const keySource = newKey(cluster, 'key');
        const file = agent('file', { inputs: [Payment] }, ({ card, padding }, ctx) => {
          if (padding === 'fail') throw new NonRetryableError('declined');
          ctx.learn(`the card is ${encrypt === 'all' ? card : 'known'}`);
        });
        const a = await cluster.open(fleet({ name: 'bank', agents: [file] }), {
          node: 'a',
          security: { keySource, encrypt },
        });
        const send = async (padding) =>
          (await a.send(Payment, { note: NOTE, card: CARD, padding })).id;
        const id = await send('x'.repeat(100_000));
        await a.result(id);
        await expect(a.result(await send('fail'))).rejects.toThrow(/declined/);
        const skein = async (...args) => {
          const run = await cluster.skein([...args, '--home', a.home]);
          expect(run.code, run.stdout + run.stderr).toBe(0);
          return run.stdout;
        };
        const outputs = await Promise.all([
          skein('explain', id),
          skein('dlq'),
          skein('status'),
          skein('verify', '--all'),
        ]);
        expect(outputs.slice(0, 3)).toEqual(
          [Payment.type, 'declined', 'file'].map((text) => expect.stringContaining(text)),
        );
        const { database } = await cluster.link();
        const data =
          encrypt === 'all'
            ? null
            : { note: NOTE, padding: 'fail', card: expect.stringMatching(/^sealed\./) };
        expect(await database.query('SELECT data FROM skein.dead_letters')).toEqual([{ data }]);
        for (const view of ['messages', 'costs', 'ledger']) {
          expect(JSON.stringify(await database.query(`SELECT * FROM skein.${view}`))).not.toContain(
            CARD,
          );
        }
        expect((await database.query('SELECT 1 FROM skein.memory_row')).length).toBeGreaterThan(0);
        expect((await dumpHas(cluster))(CARD)).toBe(false);
        await skein('prune', '--older-than', '1s');
        await skein('verify', '--all');
      },
    );

    it('refuses to store an encrypted field without a key, and warns of data from before the key', async () => {
      const cluster = await servers.create({ partitions: 1 });
      await expect(cluster.open(bank)).rejects.toThrow(
        /has encrypted fields \(card\), and no key was given/,
      );
      const short = `file:${cluster.write('short', 'hunter2')}`;
      await expect(cluster.open(bank, { security: { keySource: short } })).rejects.toThrow(
        /short: it is not 32 bytes/,
      );
      await expect(cluster.open(bank, { security: { keySource: 'hunter2' } })).rejects.toThrow(
        /^the key source must be env:NAME[^2]*$/,
      );
      const a = await cluster.open(plain, { node: 'a' });
      const { id } = await a.send(Charged, { note: NOTE, card: CARD });
      await a.result(id);
      const security = { keySource: newKey(cluster, 'key') };
      await expect(cluster.open(plain, { security })).rejects.toThrow(
        /stop all its nodes to turn it on/,
      );
      await a.close();
      expect((await dumpHas(cluster))(CARD)).toBe(true);
      expect(await (await cluster.open(plain, { security })).result(id)).toBe(NOTE);
      expect(
        cluster.events.some(({ detail }) => /encrypt what it has stored so far/.test(detail)),
      ).toBe(true);
    });
  },
);

describe('encrypted fields of a contract', () => {
  it("must exist in the schema, cannot be keys, and do not change the contract's hash", () => {
    expect(() => defineContract('payment', schema, { encrypted: ['crad'] })).toThrow(
      /crad is not a field/,
    );
    expect(() =>
      defineContract('payment', schema, { encrypted: ['card'], orderingKey: 'card' }),
    ).toThrow(/ordering or idempotency/);
    expect(Payment.hash).toBe(defineContract('payment', schema).hash);
  });
});

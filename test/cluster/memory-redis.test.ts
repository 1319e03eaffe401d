import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { committedRecords, openMemory } from '../../src/features/memory/index.ts';
import { RedisServer } from '../../src/runtime/redis/index.ts';
import { filesHolding } from '../features/memory/erased-text.ts';
import { freePort } from '../runtime/nats/server.ts';
import { hasRedis, startRedis } from '../runtime/redis/server.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const textsOf = (memory) =>
  memory
    .engrams()
    .map(({ text }) => text)
    .toSorted();

async function within(options, use) {
  const memory = await openMemory({ agent: 'agent:memory/support', ...options });
  try {
    return await use(memory);
  } finally {
    await memory.close();
  }
}

describe.skipIf(!hasRedis)(
  'with Redis, memory replicas that are never open at the same time',
  { timeout: 120_000 },
  () => {
    let server;
    let realms = 0;
    beforeAll(async () => void (server = await startRedis()));
    afterAll(() => server.stop());

    const replicas = (count, more = {}) => {
      const realm = `r${(realms += 1)}`;
      return Array.from({ length: count }, () => ({
        home: temporaryDirectory('replica'),
        realm,
        redis: server.url,
        ...more,
      }));
    };

    async function isInRedis(text) {
      const client = new RedisServer(server.url);
      const keys = await client.send(['KEYS', '*:rows']);
      const values = await Promise.all(keys.map((key) => client.send(['HVALS', key])));
      client.close();
      return values.flat().some((value) => value.includes(text));
    }

    it('reconnect after the idle timeout without failing a command', async () => {
      const [idle, admin] = [new RedisServer(server.url), new RedisServer(server.url)];
      onTestFinished(async () => {
        await admin.send(['CONFIG', 'SET', 'timeout', '0']);
        for (const client of [idle, admin]) client.close();
      });
      const id = await idle.send(['CLIENT', 'ID']);
      await admin.send(['CONFIG', 'SET', 'timeout', '1']);
      await expect
        .poll(() => admin.send(['CLIENT', 'LIST', 'ID', String(id)]), { timeout: 30_000 })
        .toHaveLength(0);
      await admin.send(['PING']);
      expect(await idle.send(['CLIENT', 'ID'])).toBeGreaterThan(id);
    });

    it('exchange entries, revisions and erasures, while a different agent gets only entries shared with everyone', async () => {
      const [a, b, c, other] = replicas(4);
      const [secret, note] = await within(a, async (memory) => {
        const ids = [
          await memory.learn({ text: 'the xylophone code' }),
          await memory.learn({ text: 'draft' }),
        ];
        await memory.syncStore();
        await memory.learn({ text: 'for everyone', scope: 'universal' });
        await memory.learn({ text: 'later' });
        return ids;
      });
      expect(await isInRedis('xylophone')).toBe(true);
      await within(b, async (memory) => {
        expect((await memory.recall({ text: 'xylophone' })).found).toMatchObject([
          { id: secret, author: 'agent:memory/support' },
        ]);
        await memory.revise(note, { text: 'final' });
        await memory.erase(secret);
        expect(await isInRedis('xylophone')).toBe(false);
      });
      for (const replica of [a, c]) {
        expect(await within(replica, textsOf)).toEqual(['final', 'for everyone', 'later']);
      }
      expect(filesHolding(a.home, 'xylophone')).toEqual([]);
      expect(await isInRedis('xylophone')).toBe(false);
      expect(await within({ ...other, agent: 'agent:memory/sales' }, textsOf)).toEqual([
        'for everyone',
      ]);
    });

    it('sync with a compacted replica and apply erasures to its snapshot', async () => {
      const [a, b, c] = replicas(3);
      const id = await within(
        { ...a, redis: undefined, config: { retention: -86_400_000 } },
        async (memory) => {
          const secret = await memory.learn({ text: 'the marimba code' });
          const counter = await memory.learn({ text: 'count' });
          for (let i = 0; i < 11; i++) {
            await Promise.all(
              Array.from({ length: 100 }, () => memory.revise(counter, { text: `count ${i}` })),
            );
          }
          await memory.settled({ cut: true });
          return secret;
        },
      );
      expect(
        committedRecords({ home: a.home, realm: a.realm }).some(({ key }) => key.includes('/cut.')),
      ).toBe(true);
      await within(b, (memory) => memory.learn({ text: 'young' }));
      await within(a, () => {});
      await within(b, async (memory) => {
        expect(textsOf(memory)).toEqual(['count 10', 'the marimba code', 'young']);
        await memory.erase(id);
      });
      for (const replica of [a, c]) {
        expect(await within(replica, textsOf)).toEqual(['count 10', 'young']);
      }
      expect(filesHolding(a.home, 'marimba')).toEqual([]);
      expect(await isInRedis('marimba')).toBe(false);
    });

    it('encrypt what they store with their passphrase', async () => {
      const [a, b, c] = replicas(3, { passphrase: 'correct horse' });
      await within(a, (memory) => memory.learn({ text: 'the vibraphone code' }));
      expect(await isInRedis('vibraphone')).toBe(false);
      expect(await within(b, textsOf)).toEqual(['the vibraphone code']);
      await expect(within({ ...c, passphrase: '' }, textsOf)).rejects.toThrow('is encrypted');
      await expect(within({ ...c, passphrase: 'wrong' }, textsOf)).rejects.toThrow(
        'cannot be decrypted',
      );
    });

    it('work through an outage, and fill a server that comes back empty', async () => {
      let own = await startRedis();
      onTestFinished(() => own.stop());
      const [a, b] = replicas(2, { redis: own.url });
      await within(a, async (memory) => {
        await memory.learn({ text: 'before' });
        await memory.syncStore();
        await own.stop();
        await memory.learn({ text: 'during' });
        await expect(memory.syncStore()).rejects.toThrow(
          `Redis at 127.0.0.1:${own.port} is unavailable`,
        );
        own = await startRedis(own.port);
        await memory.syncStore();
      });
      expect(await within(b, textsOf)).toEqual(['before', 'during']);
    });

    it('name the cause when the server cannot be used, without the password', async () => {
      const [a] = replicas(1);
      const failure = (redis) => within({ ...a, redis }, textsOf).catch(({ message }) => message);
      expect(await failure(`redis://:hunter2@127.0.0.1:${server.port}`)).toMatch(
        /^Redis at [\d.:]+ refused the request: WRONGPASS/,
      );
      expect(await failure(`redis://127.0.0.1:${await freePort()}`)).toMatch(
        /is unavailable: .*ECONNREFUSED/,
      );
      expect(await failure('http://:hunter2@127.0.0.1')).toBe(
        'openMemory: "redis" must be a redis:// or rediss:// URL',
      );
    });
  },
);

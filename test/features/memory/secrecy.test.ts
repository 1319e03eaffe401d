import { cpSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  type Card,
  type Memory,
  type MemoryOptions,
  openMemory,
  sharing,
} from '../../../src/entry/index.ts';
import { rekeyMemory } from '../../../src/features/memory/open.ts';
import { memory } from '../../../src/core/contracts/index.ts';
import { memoryIdentity } from '../../../src/features/memory/keys.ts';
import { personAgent } from '../../../src/features/memory/names.ts';
import { hex, utf8 } from '../../../src/core/kernel/index.ts';
import { openCrypto, verifyLedger } from '../../../src/runtime/embedded/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { readFiles } from '../../support/stored-files.ts';
import { filesContaining, syncReplicas } from './meet.ts';

const learned = async (opened: Memory, text: string): Promise<string> =>
  opened.learn({ text, tags: ['note'] });

describe('an erased memory', () => {
  it('is removed from every file without affecting other memories', async ({ annotate }) => {
    await annotate('opens a store several times');
    const home = temporaryDirectory('forget');
    let opened = await openMemory({ home });
    const id = await learned(opened, 'the anemone is at quay 4');
    await learned(opened, 'the urchin is at quay 5');
    // So that an index has it too.
    expect((await opened.recall({ text: 'anemone' })).found).toHaveLength(1);
    await opened.close();
    expect(filesContaining(home, 'anemone').length).toBeGreaterThan(0);
    opened = await openMemory({ home });
    expect((await opened.recall({ text: 'anemone' })).found).toHaveLength(1);
    await opened.erase(id);
    expect(filesContaining(home, 'anemone'), 'while it is open').toEqual([]);
    await opened.close();
    expect(filesContaining(home, 'anemone')).toEqual([]);
    opened = await openMemory({ home });
    expect((await opened.recall({ text: 'quay' })).found.map(({ text }) => text)).toEqual([
      'the urchin is at quay 5',
    ]);
    await opened.close();
  });
});

describe('text that was redacted from a shared memory', () => {
  it('is in no file once the original is erased', async ({ annotate }) => {
    await annotate('opens two stores');
    const [ann, ben] = ['ann', 'ben'].map((name) => ({
      home: temporaryDirectory(name),
      agent: `agent:memory/${name}`,
    }));
    await syncReplicas(ann!, ben!, [sharing(ann!), sharing(ben!)]);
    const opened = await openMemory(ann!);
    const id = await learned(opened, 'ring at the anemone, twice');
    await opened.share([id], ben!.agent, { transform: { redact: ['anemone'] } });
    await opened.erase(id);
    await opened.close();
    expect(filesContaining(ann!.home, 'anemone')).toEqual([]);
  });
});

describe('a shared memory that was not yet delivered', () => {
  it('is in no file once erased, while the memories shared along with it are delivered', async ({
    annotate,
  }) => {
    await annotate('opens two stores several times');
    const [ann, ben] = ['ann', 'ben'].map((name) => ({
      home: temporaryDirectory(name),
      agent: `agent:memory/${name}`,
    }));
    await syncReplicas(ann!, ben!, [sharing(ann!), sharing(ben!)]);
    let opened = await openMemory(ann!);
    const ids = [
      await learned(opened, 'the anemone is at quay 4'),
      await learned(opened, 'the urchin is at quay 5'),
    ];
    await opened.share(ids, ben!.agent);
    await opened.close();
    expect(filesContaining(ann!.home, 'anemone').length).toBeGreaterThan(0);
    opened = await openMemory(ann!);
    await opened.erase(ids[0]!);
    expect(filesContaining(ann!.home, 'anemone')).toEqual([]);
    await opened.close();
    expect(filesContaining(ann!.home, 'anemone')).toEqual([]);
    await syncReplicas(ann!, ben!, [sharing(ann!), sharing(ben!)]);
    opened = await openMemory(ben!);
    expect(
      (await opened.offers()).flatMap(({ engrams }) => engrams.map(({ text }) => text)),
    ).toEqual(['the urchin is at quay 5']);
    await opened.close();
  });
});

describe('a relay between two replicas that never connect directly', () => {
  it('forwards only their shared scope and stores no plaintext', async ({ annotate }) => {
    await annotate('opens three stores several times');
    const [laptop, desktop, server] = ['laptop', 'desktop', 'server'].map((name) => ({
      home: temporaryDirectory(name),
    })) as [MemoryOptions, MemoryOptions, MemoryOptions];
    const cardOf = async (plan: MemoryOptions): Promise<Card> => {
      const { address: host, keys, box } = await memoryIdentity(plan);
      return { agent: personAgent(), host, key: hex(keys.publicKey), box };
    };
    const [reader, relay] = [await cardOf(desktop), await cardOf(server)];
    let opened = await openMemory(laptop);
    const { id, scope } = await opened.federateEncrypted('reef');
    await opened.admit(id, reader);
    await opened.admit(id, relay, 'relay');
    await opened.learn({ text: 'the anemone is at quay 4', scope });
    await learned(opened, 'plankton is nobody else’s matter');
    await opened.close();
    for (const plan of [laptop, desktop]) {
      await syncReplicas(plan, server, [sharing(plan), sharing(server)], { pair: false });
    }
    opened = await openMemory(desktop);
    expect((await opened.recall({ text: 'anemone', scopes: [scope] })).found).toHaveLength(1);
    await opened.close();
    expect(filesContaining(desktop.home, 'anemone').length).toBeGreaterThan(0);
    for (const word of ['anemone', 'plankton']) {
      expect(filesContaining(server.home, word)).toEqual([]);
    }
    opened = await openMemory(server);
    expect(await opened.federations()).toMatchObject([{ id, sealed: true, readable: false }]);
    expect(await opened.scopes()).toEqual([scope, `control/${id}`]);
    await opened.close();
    // The key of the group is on no disk: its founder works it out, the others open a box.
    const { keys } = await memoryIdentity(laptop);
    const { crypto } = await openCrypto();
    const key = Buffer.from(
      crypto.derive(keys.secretKey, utf8(id), utf8('skein memory group key 1'), 32),
    );
    for (const { home } of [laptop, desktop, server]) {
      const bytes = readFiles(home)
        .map((file) => file.bytes.toString('latin1'))
        .join('\n');
      for (const form of ['latin1', 'hex', 'base64'] as const) {
        expect(bytes.includes(key.toString(form)), form).toBe(false);
      }
    }
  });
});

describe('an encrypted memory', () => {
  it('encrypts existing data, erases from backups too, and rotates its keys and passphrase', async ({
    annotate,
  }) => {
    await annotate('opens a store several times');
    const [home, backup] = [temporaryDirectory('sealed'), temporaryDirectory('backup')];
    const texts = (): readonly string[] => opened.engrams().map(({ text }) => text);
    let opened = await openMemory({ home });
    const id = await learned(opened, 'the anemone is at quay 4');
    await learned(opened, 'the urchin is at quay 5');
    const who = opened.identity.address + opened.card;
    await opened.govern(memory.EraseIntent, {
      id: await learned(opened, 'nothing'),
      reason: 'a lobster asked for it',
    });
    await opened.close();
    opened = await openMemory({ home, passphrase: 'one' });
    await opened.close();
    for (const word of ['anemone', 'lobster']) {
      expect(filesContaining(home, word), `${word}: sealed, or erased from the ledger`).toEqual([]);
    }
    const [host] = readdirSync(join(home, 'hosts'));
    expect(verifyLedger(join(home, 'hosts', host!, 'store.db'))).toMatchObject({
      sound: true,
      erasures: expect.arrayContaining([
        expect.stringMatching(/body erased by entry \d+$/),
      ]) as unknown,
    });
    cpSync(join(home, 'hosts'), backup, { recursive: true });
    opened = await openMemory({ home, passphrase: 'one' });
    expect(texts()).toHaveLength(2);
    await opened.govern(memory.EraseIntent, { id, reason: 'a lobster asked for it' });
    await opened.close();
    expect(filesContaining(home, 'lobster'), 'in the ledger').toEqual([]);
    const before = readFileSync(keysIn(home));
    await rekeyMemory({ home, passphrase: 'one' }, 'two');
    expect(readFileSync(keysIn(home)).equals(before)).toBe(false);
    await expect(openMemory({ home, passphrase: 'one' })).rejects.toThrow(
      'encrypted with a different key',
    );
    await expect(openMemory({ home })).rejects.toThrow('set SKEIN_MEMORY_KEY');
    opened = await openMemory({ home, passphrase: 'two' });
    expect(texts()).toEqual(['the urchin is at quay 5']);
    expect(opened.identity.address + opened.card).toBe(who);
    await opened.close();
    // What it signs with is on the disk under the same key.
    const seed = Buffer.from(opened.identity.keys.secretKey).toString('latin1');
    for (const name of readdirSync(join(home, 'memory'))) {
      expect(name.endsWith('.seed'), name).toBe(false);
      expect(readFileSync(join(home, 'memory', name), 'latin1').includes(seed), name).toBe(false);
    }
    // The old store with the keys that are left.
    cpSync(backup, join(home, 'hosts'), { recursive: true, force: true });
    opened = await openMemory({ home, passphrase: 'two' });
    expect(texts()).toEqual([]);
    await opened.close();
  });
});

function keysIn(home: string): string {
  return join(
    home,
    'memory',
    readdirSync(join(home, 'memory')).find((each) => each.endsWith('.keys'))!,
  );
}

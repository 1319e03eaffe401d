import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { memoryCheckpoint, memoryIdentity } from '../../../src/features/memory/index.ts';
import { decodeRecords, encodeRecord } from '../../../src/features/memory/storage/encoding.ts';
import { type Memory, type MemoryOptions, openMemory } from '../../../src/entry/index.ts';
import { canonicalJson } from '../../../src/core/kernel/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { engram } from './recall-index.ts';
import { countReads, withStore } from './storage-probes.ts';

const agent = 'agent:memory/ann';
const DAMAGED = 'skein_memory_damaged_records_total';
const note = (n: number): string => `note${n} `.padEnd(400, 'about the harbour ');

function learnAll(opened: Memory, from: number, to: number): Promise<string[]> {
  return Promise.all(
    Array.from({ length: to - from }, (_, n) => opened.learn({ text: note(from + n) })),
  );
}

async function filled(
  count: number,
  more: Partial<MemoryOptions> = {},
): Promise<{ options: MemoryOptions; ids: string[] }> {
  const options = { home: temporaryDirectory('scale'), agent, ...more };
  const opened = await openMemory(options);
  const ids = await learnAll(opened, 0, count);
  await opened.close();
  return { options, ids };
}

async function reopened(options: MemoryOptions): Promise<Memory> {
  const opened = await openMemory(options);
  onTestFinished(() => opened.close());
  return opened;
}

describe('a reopened memory', () => {
  it('recalls, gets and learns without its logs, also when it is old and has a replica', async ({
    annotate,
  }) => {
    await annotate('learns enough for compaction to be due');
    const { options, ids } = await filled(1100, { config: { retention: 1 } });
    const first = await openMemory(options);
    await first.replicate('agent', [
      await memoryIdentity({ home: temporaryDirectory('scale'), agent }),
    ]);
    await first.learn({ text: 'checked', sources: [ids[0]!] });
    // Waits for the search index, which closing may leave incomplete.
    await first.recall({ text: 'checked' });
    await first.close();

    const reads = countReads();
    const opened = await reopened({ ...options, config: { retention: 0, syncEvery: 1 } });
    expect((await opened.recall({ text: 'note7' })).found[0]?.id).toBe(ids[7]);
    expect(opened.get(ids[9]!)?.text).toBe(note(9));
    const id = await opened.learn({ text: 'the ferry leaves at ten' });
    expect((await opened.recall({ text: 'ferry' })).found.map((each) => each.id)).toEqual([id]);
    expect(await opened.troubles()).toEqual([]);
    expect(reads.log).toBe(0);
    expect(reads.engram).toBeLessThan(50);
  });

  it('opens, gets and learns without its logs when it is encrypted', async () => {
    const { options, ids } = await filled(50, { passphrase: 'correct horse' });
    const reads = countReads();
    const opened = await reopened(options);
    await opened.learn({ text: 'the ferry leaves at ten' });
    expect(opened.get(ids[3]!)?.text).toBe(note(3));
    expect(reads).toEqual({ log: 0, engram: 1 });
    await opened.revise(ids[3]!, { text: 'revised' });
    expect((await opened.recall({ text: 'revised' })).found[0]?.id).toBe(ids[3]);
  });

  it('keeps every acknowledged memory after kill -9, without reading its logs', async ({
    annotate,
  }) => {
    await annotate('starts and kills a process');
    const home = temporaryDirectory('scale');
    const child = spawn(process.execPath, [join(import.meta.dirname, 'learner.ts'), home], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    let output = '';
    child.stdout.on('data', (chunk: Buffer) => {
      output += chunk.toString();
      if (output.length > 4000) child.kill('SIGKILL');
    });
    await once(child, 'close');
    const acknowledged = output.split('\n').slice(0, -1);
    expect(acknowledged.length).toBeGreaterThan(100);
    const reads = countReads();
    const opened = await reopened({ home, agent });
    expect(opened.engrams().map(({ text }) => text)).toEqual(expect.arrayContaining(acknowledged));
    expect(reads.log).toBe(0);
    await opened.settled({ cut: true });
    expect(opened.metrics()[DAMAGED] ?? 0).toBe(0);
  });

  it('loads its logs while appended memories are still being committed', async ({ annotate }) => {
    await annotate('fills several logs');
    const { options, ids } = await filled(200);
    const opened = await openMemory(options);
    const [before, , after] = await Promise.all([
      learnAll(opened, 200, 600),
      opened.revise(ids[0]!, { text: 'revised' }),
      learnAll(opened, 600, 620),
    ]);
    const all = [...ids, ...before, ...after];
    expect(new Set(all).size).toBe(620);
    await Promise.all(all.map((id) => opened.archive(id)));
    await opened.close();
    const again = await reopened(options);
    await again.settled({ cut: true });
    await Promise.all(all.map((id) => again.archive(id, false)));
    expect(again.metrics()[DAMAGED] ?? 0).toBe(0);
    expect(all.map((id) => again.get(id)?.text)).toEqual(
      all.map((_, n) => (n === 0 ? 'revised' : note(n))),
    );
    expect(await memoryCheckpoint(options, 'agent/ann')).not.toBeNull();
  });

  it('detects a conflict with a fact from before it was reopened', async () => {
    const { options } = await filled(1);
    const fact = { text: 'as measured', subject: 'depth', relation: 'is' };
    const first = await openMemory(options);
    await first.learn({ ...fact, object: '4 m' });
    await first.close();
    const opened = await reopened(options);
    await opened.learn({ text: 'unrelated' });
    await opened.learn({ ...fact, object: '3 m', tags: ['chart'] });
    expect(await opened.conflicts()).toHaveLength(1);
  });

  it('counts writes from before it was reopened against the quota', async () => {
    const { options } = await filled(3, { config: { quota: { operations: 4, bytes: 1e6 } } });
    const opened = await reopened(options);
    await opened.learn({ text: 'the fourth' });
    await expect(opened.learn({ text: 'the fifth' })).rejects.toMatchObject({
      reason: 'over-quota',
    });
  });

  it('compacts on request although nothing has loaded its logs', async ({ annotate }) => {
    await annotate('writes enough for compaction to be due');
    const { options, ids } = await filled(1);
    const first = await openMemory(options);
    await Promise.all(
      Array.from({ length: 1100 }, (_, n) => first.revise(ids[0]!, { text: note(n) })),
    );
    const { bytes } = await first.stats();
    await first.close();
    const opened = await reopened({ ...options, config: { retention: 0 } });
    await opened.settled({ cut: true });
    expect((await opened.stats()).bytes).toBeLessThan(bytes / 10);
  });
});

describe('a damaged record', () => {
  const change = (home: string, table: string, value: string): void =>
    withStore(home, (store) => {
      expect(
        store.prepare(`UPDATE record SET value = ${value} WHERE "table" = ?`).run(table).changes,
      ).toBeGreaterThan(0);
    });
  const warnings = () => {
    const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
    onTestFinished(() => spy.mockRestore());
    return spy;
  };

  it('of a memory is reported, never returned, and derived again from the log', async () => {
    const { options, ids } = await filled(3);
    change(options.home, 'engram', `replace(value, 'note1', 'wrong')`);
    const warned = warnings();
    const opened = await reopened(options);
    expect(opened.get(ids[1]!)).toBeNull();
    expect(warned).toHaveBeenCalledWith(
      expect.stringContaining(`engram/${ids[1]}`),
      'SkeinWarning',
    );
    expect(opened.metrics()[DAMAGED]).toBe(1);
    await expect.poll(() => opened.get(ids[1]!)?.text, { timeout: 30_000 }).toBe(note(1));
  });

  it("of a log's operation count is rebuilt from the log, so the quota still applies", async () => {
    const { options } = await filled(3, { config: { quota: { operations: 3, bytes: 1e6 } } });
    change(options.home, 'summary', `replace(value, '"operations":3', '"operations":0')`);
    warnings();
    const opened = await reopened(options);
    await expect(opened.learn({ text: 'the fourth' })).rejects.toMatchObject({
      reason: 'over-quota',
    });
  });

  it('of a log is found when the log is loaded, and at every opening after that', async () => {
    const { options, ids } = await filled(1);
    change(options.home, 'log', `substr(value, 1, 200) || 'AAAA' || substr(value, 205)`);
    const first = await openMemory(options);
    await expect(first.revise(ids[0]!, { text: 'revised' })).rejects.toMatchObject({
      reason: 'not-found',
    });
    expect(first.metrics()[DAMAGED]).toBe(1);
    await first.close();
    const opened = await reopened(options);
    expect(opened.metrics()[DAMAGED]).toBe(1);
    expect((await opened.recall({ text: 'harbour' })).found).toEqual([]);
  });
});

describe('the encoding of records', () => {
  const answer = (value: object): string =>
    canonicalJson({ result: canonicalJson(value), until: 5 });
  const id = '0123456789abcdef.1';

  it.each([
    ['memory', 'engram', canonicalJson({ ...engram(1, 'plain'), id })],
    [
      'memory',
      'engram',
      canonicalJson({
        ...engram(1, '"},\n😀', { tags: ['a'], confidence: 0, changed: 7, archived: true }),
        id,
      }),
    ],
    ['host', 'seen', answer({ ok: true, id, scope: 'agent/änn', token: id })],
    ['host', 'seen', answer({ ok: true, id, scope: 'agent/"\\', token: id })],
    ['host', 'seen', answer({ ok: true, id, scope: 'agent/ann', token: `${id}0` })],
  ])('round-trips %s %s %s', (actor, table, value) => {
    const record = { actor, table, key: id, version: 2, value };
    expect(decodeRecords([{ ...record, value: encodeRecord(record).value! }])).toEqual([record]);
  });
});

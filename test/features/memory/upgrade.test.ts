import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { brotliDecompressSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import type { memory } from '../../../src/core/contracts/index.ts';
import { openMemory } from '../../../src/entry/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { countReads, withStore } from './storage-probes.ts';

interface Released {
  readonly engrams: readonly memory.EngramRecord[];
  readonly conflicts: readonly memory.Conflict[];
  /** The whole state directory, in hexadecimal. */
  readonly files: Record<string, string>;
}

/** Written by Skein 0.1.0, with what it reported before closing. */
const released = JSON.parse(
  brotliDecompressSync(
    readFileSync(new URL('../../fixtures/memory-0.1.0.json.br', import.meta.url)),
  ).toString(),
) as Record<'plain' | 'encrypted', Released>;

function restored({ files }: Released): string {
  const home = temporaryDirectory('upgrade');
  for (const [path, bytes] of Object.entries(files)) {
    mkdirSync(dirname(join(home, path)), { recursive: true, mode: 0o700 });
    writeFileSync(join(home, path), Buffer.from(bytes, 'hex'), { mode: 0o600 });
  }
  return home;
}

describe('a memory written by 0.1.0', () => {
  it.each([
    ['plain', {}],
    ['encrypted', { passphrase: 'test passphrase' }],
  ] as const)('opens completely, and later without reading its logs: %s', async (kind, more) => {
    const { engrams, conflicts } = released[kind];
    const options = { home: restored(released[kind]), agent: 'agent:memory/ann', ...more };
    const lasting = engrams
      .filter(({ expires }) => expires === null)
      .toSorted((a, b) => (a.id < b.id ? -1 : 1));
    const first = await openMemory(options);
    // The note has expired.
    await expect.poll(() => first.engrams(), { timeout: 30_000 }).toEqual(lasting);
    expect((await first.conflicts()).map(({ id }) => id)).toEqual(conflicts.map(({ id }) => id));
    await first.close();

    const reads = countReads();
    const second = await openMemory(options);
    const [ferry] = (await second.recall({ text: 'ferry' })).found;
    expect(ferry?.text).toBe('the ferry leaves at ten');
    expect(reads.log).toBe(0);
    await second.revise(ferry!.id, { text: 'the ferry leaves at noon' });
    expect(second.get(ferry!.id)).toMatchObject({
      text: 'the ferry leaves at noon',
      contested: false,
    });
    expect(second.engrams()).toHaveLength(lasting.length);
    await second.close();
  });
});

describe('a memory written by a later version', () => {
  it('is refused with the version that it needs', async () => {
    const home = temporaryDirectory('upgrade');
    const opened = await openMemory({ home });
    await opened.learn({ text: 'the ferry leaves at ten' });
    await opened.close();
    withStore(home, (store) => store.exec(`UPDATE record SET version = 3 WHERE room = 'memory'`));
    await expect(openMemory({ home })).rejects.toThrow(
      /has version 3, but this program reads up to version 2/,
    );
  });
});

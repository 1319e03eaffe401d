/** A search index over records in a map, for tests of recall that need no store. */
import type { memory } from '../../../src/core/contracts/index.ts';
import { MemoryIndex } from '../../../src/features/memory/io/recall/memory-index.ts';
import type { Rerank } from '../../../src/features/memory/io/recall/rerank.ts';
import { recall } from '../../../src/features/memory/io/recall/search.ts';
import type { Similar } from '../../../src/features/memory/io/recall/similar.ts';

export const NOW = 1_800_000_000_000;
export const HOUR = 3_600_000;

/** Learned `n` hours ago, in a log of its own. */
export function engram(
  n: number,
  text: string,
  more: Partial<memory.EngramRecord> = {},
): memory.EngramRecord {
  return {
    id: `${n.toString(16).padStart(16, '0')}.0`,
    scope: 'agent/ann',
    type: 'semantic',
    text,
    subject: null,
    relation: null,
    object: null,
    tags: [],
    author: 'agent:a/ann',
    status: 'observed',
    confidence: 800,
    authority: 1000,
    at: NOW - HOUR * n,
    changed: NOW - HOUR * n,
    validFrom: null,
    validTo: null,
    links: [],
    sources: [],
    contested: false,
    values: [],
    archived: false,
    proposed: false,
    origin: null,
    events: [],
    succeeded: 0,
    failed: 0,
    expires: null,
    document: null,
    ...more,
  };
}

/** Learned one after the other by one author. */
export function sequence(texts: readonly string[]): memory.EngramRecord[] {
  return texts.map((text, i) =>
    engram(1, text, { id: `${'f'.repeat(16)}.${(i + 1).toString(36)}`, changed: NOW - HOUR + i }),
  );
}

export function indexOf(
  engrams: readonly memory.EngramRecord[],
  path: string | null = null,
): MemoryIndex {
  const values = new Map(engrams.map((each) => [each.id, each as never]));
  const keys = [...values.keys()].toSorted();
  const index = new MemoryIndex({
    path,
    records: {
      get: (_table, key) => values.get(key) ?? null,
      scan(_table, { after, limit }) {
        const start = after === undefined ? 0 : keys.indexOf(after) + 1;
        return keys.slice(start, start + limit).map((key) => ({ key, value: values.get(key)! }));
      },
    },
  });
  index.opened('test');
  return index;
}

export function searchIn(engrams: readonly memory.EngramRecord[]) {
  const index = indexOf(engrams);
  return (
    request: memory.RecallRequest,
    more: Partial<memory.RecallSearch> = {},
    similar?: Similar,
    rerank?: Rerank,
  ) =>
    recall(
      index,
      { request, scopes: ['agent/ann'], trust: { '*': 1000 }, now: NOW, ...more },
      similar,
      rerank,
    );
}

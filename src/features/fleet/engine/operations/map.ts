/**
 * Implements `ctx.map`: checks the keys, runs the items within the concurrency limit, and collects
 * their results. `map-items.ts` identifies their operations.
 *
 * A map is itself an operation, which is stored before any item starts. Its value has its number
 * among the handler's maps, and a digest of the keys, which shows whether the list has changed
 * since.
 */
import {
  checkArgument,
  checkOptions,
  describeValue,
  InvalidOptionError,
  is,
  sha256Hex,
} from '../../../../core/kernel/index.ts';
import type { MapOptions } from '../definition/context.ts';
import { type EndedEntry, operationIdentity, pathOfMap } from '../core/index.ts';
import type { Execution } from '../execution/execution.ts';
import { asFinal } from '../failures.ts';
import { itemPath, type MapItem, runInItem } from './map-items.ts';
import { skeinPartRoot } from '../execution/call-sites.ts';
import { observe } from '../execution/operation-promise.ts';
import { guardMethod } from '../execution/unawaited.ts';
import { aLimit } from '../definition/retry-options.ts';

type ItemFunction = (value: unknown, item: MapItem) => unknown;

interface Entry {
  readonly index: number;
  readonly key: string;
  readonly path: string;
}

interface ItemFailure {
  readonly index: number;
  readonly error: unknown;
  readonly operations: readonly EndedEntry[];
}

const anIterable = is.rule(
  'an array or another iterable',
  (value) => typeof value === 'object' && value !== null && Symbol.iterator in value,
);

export function startMap(
  execution: Execution,
  iterable: Iterable<unknown>,
  options: MapOptions<unknown>,
  run: ItemFunction,
): Promise<unknown[]> {
  checkArgument('map', 'items', iterable, anIterable);
  checkOptions<MapOptions<unknown>>('map', options, {
    key: is.required(is.function),
    concurrency: aLimit,
  });

  const values = [...iterable];
  const keys = readKeys(values, options.key);
  const { concurrency = Infinity } = options;
  const { items } = execution;
  const parent = items.current;
  const digest = sha256Hex(JSON.stringify(keys)).slice(0, 16);

  const marker = execution.start(
    'map',
    '',
    async (operation) =>
      void execution.send({
        do: 'store',
        ...operation,
        value: [items.countMap(operation), digest],
      }),
    ({ value }) => value,
    { branch: null },
  );
  const mapPath = pathOfMap(execution.created.at(-1)!);

  const results = observe(marker, async (stored) => {
    const [number, storedDigest] = stored as [number, string];
    const entries = keys.map((key, index) => ({ index, key, path: itemPath(mapPath, key) }));
    const { queue, resumed } = planOrder(
      execution,
      entries,
      items.storedItems(mapPath),
      storedDigest === digest,
    );

    const start = (index: number, item: MapItem): unknown => {
      execution.guard.noteCaller();
      return run(values[index], item);
    };
    const collected = Array.from<unknown>({ length: values.length });
    const failures: ItemFailure[] = [];
    let next = 0;
    const work = async (): Promise<void> => {
      while (next < (failures.length === 0 ? queue.length : resumed)) {
        const { index, key, path } = queue[next++]!;
        const item = items.create(parent, number, key, path);
        items.countOpen(item, 0);
        try {
          collected[index] = await runInItem(item, () => skeinPartRoot(() => start(index, item)));
        } catch (error) {
          failures.push({ index, error, operations: item.failures });
        }
        item.isRunning = false;
        items.countOpen(item, 0);
        execution.review();
      }
    };

    if (parent !== undefined) items.countOpen(parent, 1);
    await Promise.all(Array.from({ length: Math.min(concurrency, queue.length) }, work));
    if (parent !== undefined) items.countOpen(parent, -1);
    if (failures.length === 0) return collected;

    failures.sort((a, b) => a.index - b.index);
    execution.adoptFailures(
      parent,
      failures.flatMap(({ operations }) => operations),
    );
    throw failures[0]!.error;
  });

  return guardMethod(execution, results as Promise<unknown[]>);
}

function readKeys(values: readonly unknown[], getKey: MapOptions<unknown>['key']): string[] {
  const indexes = new Map<string, number>();
  for (const [index, value] of values.entries()) {
    const key: unknown = getKey(value);
    if (typeof key !== 'string' && !Number.isFinite(key)) {
      throw asFinal(
        new InvalidOptionError(
          `map: the key of item ${index} must be a string or a number, not ${describeValue(key)}`,
        ),
      );
    }

    const earlier = indexes.get(String(key));
    if (earlier !== undefined) {
      throw asFinal(
        new InvalidOptionError(
          `map: items ${earlier} and ${index} have the same key, ${describeValue(key)}; each needs its own`,
        ),
      );
    }
    indexes.set(String(key), index);
  }
  return [...indexes.keys()];
}

/**
 * The order in which the items start. The first `resumed` of them had started in an earlier run, so
 * they continue even after a failure. If the list has changed, those come first, because they
 * already count against the concurrency limit.
 */
function planOrder(
  execution: Execution,
  entries: readonly Entry[],
  storedPaths: readonly string[],
  hasSameKeys: boolean,
): { readonly queue: readonly Entry[]; readonly resumed: number } {
  const byPath = new Map(entries.map((entry) => [entry.path, entry]));
  // The waits and calls of an item that has left the list end, so that they take no signal from the
  // others.
  const orphans = storedPaths.flatMap((path) =>
    byPath.has(path) ? [] : execution.items.drop(path),
  );
  for (const orphan of execution.isReplaying ? [] : orphans) {
    void execution.send({ do: 'abandon', ...operationIdentity(orphan) });
    void execution.send({ do: 'forget', at: orphan.at });
  }
  const stored = new Set(storedPaths.flatMap((path) => byPath.get(path) ?? []));
  if (hasSameKeys) {
    return { queue: entries, resumed: entries.findLastIndex((entry) => stored.has(entry)) + 1 };
  }
  return {
    queue: [...stored, ...entries.filter((entry) => !stored.has(entry))],
    resumed: stored.size,
  };
}

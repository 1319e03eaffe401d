/**
 * Decides what a retry from an earlier step (a *rewind*) discards of a step log: that step's first
 * entry and all later ones, except those of *independent* operations. These ran beside the step, in
 * another item of `ctx.map` or in the same `ctx.race`, and keep their results and idempotency keys.
 */
import { type Operation, pathOfMap, RACES, type StepEntry } from './steps.ts';

export type OperationEntry = Exclude<StepEntry, { is: 'wrote' }>;

export interface Rewind {
  readonly kept: OperationEntry[];
  readonly isIndependent: (operation: Operation) => boolean;
}

/** `first` is the index of the first entry to discard. */
export function planRewind(entries: readonly OperationEntry[], first: number): Rewind {
  const step = entries[first] as Operation;
  const operations = new Map<number, Operation>();
  for (const entry of entries) if ('kind' in entry) operations.set(entry.at, entry);
  const race = findRace(entries, step);
  const rivals = new Set(race?.contestants?.filter((at) => at !== step.at));
  const isBesideItem = besideItem(entries, operations, step);
  const isIndependent = (operation: Operation): boolean =>
    rivals.has(operation.at) || isBesideItem(operation);
  if (step.item === undefined && race === undefined) {
    return { kept: entries.slice(0, first), isIndependent };
  }

  // A race has no item of its own. It belongs to that of its contestants.
  const owners = new Map(operations);
  for (const entry of entries) {
    const contestant =
      entry.is === 'begun' ? entry.contestants?.find((at) => operations.has(at)) : undefined;
    if (contestant !== undefined) owners.set((entry as Operation).at, operations.get(contestant)!);
  }
  const isKept = (entry: OperationEntry, index: number): boolean => {
    if (index < first || entry === race || !('at' in entry)) return true;
    const owner = owners.get(entry.at);
    return entry.at !== race?.at && owner !== undefined && isIndependent(owner);
  };
  return { kept: entries.filter(isKept), isIndependent };
}

/**
 * The first entry of the race in which the step ran, unless the step had succeeded before that race
 * began.
 */
function findRace(
  entries: readonly OperationEntry[],
  step: Operation,
): Extract<StepEntry, { is: 'begun' }> | undefined {
  for (const entry of entries) {
    if (entry.is === 'ended' && entry.at === step.at && entry.error === undefined) break;
    if (entry.is === 'begun' && entry.contestants?.includes(step.at) === true) return entry;
  }
  return undefined;
}

/**
 * Returns a test for the operations that cannot depend on the item of `step`. For each map around
 * the step, those are its other items, and what the code around it started before its items had
 * ended.
 */
function besideItem(
  entries: readonly OperationEntry[],
  operations: ReadonlyMap<number, Operation>,
  step: Operation,
): (operation: Operation) => boolean {
  const maps = new Map(
    [...operations.values()].flatMap((one) =>
      one.kind === 'map' ? [[pathOfMap(one), one] as const] : [],
    ),
  );
  const mapOf = ({ item }: Operation): Operation | undefined =>
    item && maps.get(item.path.slice(0, item.path.lastIndexOf('.') + 1));
  const firstEntries = new Map<number, number>();
  for (const [index, entry] of entries.entries()) {
    if ('at' in entry && !firstEntries.has(entry.at)) firstEntries.set(entry.at, index);
  }
  /**
   * By the path of the item in which it runs: each map around the step, and the index of the last
   * entry of its items.
   */
  const around = new Map<string | undefined, { readonly map: Operation; readonly end: number }>();
  for (let map = mapOf(step); map !== undefined; map = mapOf(map)) {
    const path = pathOfMap(map);
    around.set(map.item?.path, {
      map,
      end: entries.findLastIndex(
        (one) => 'kind' in one && one.item?.path.startsWith(path) === true,
      ),
    });
  }
  const position = ({ at, item }: Operation): number => item?.index ?? at;
  return (operation) => {
    for (
      let one: Operation | undefined = operation;
      one !== undefined && one.item?.path !== step.item?.path;
      one = mapOf(one)
    ) {
      const level = around.get(one.item?.path);
      if (level === undefined) continue;
      return (
        position(one) <= position(level.map) ||
        (one.at < RACES && (firstEntries.get(one.at) ?? Infinity) < level.end)
      );
    }
    return false;
  };
}

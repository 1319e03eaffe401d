/** Sums and groups the items of a collection. */

/** Adds the items' amounts in order, so that the rounding is the same in every replay. */
export function sum(numbers: Iterable<number>): number;
export function sum<T>(items: Iterable<T>, amount: (item: T) => number): number;
export function sum<T>(items: Iterable<T>, amount: (item: T) => number = Number): number {
  let total = 0;
  for (const item of items) total += amount(item);
  return total;
}

/** Like `Map.groupBy`, which the ES2023 typings lack. */
export function groupBy<T, Key>(items: Iterable<T>, getKey: (item: T) => Key): Map<Key, T[]> {
  const groups = new Map<Key, T[]>();
  for (const item of items) {
    const key = getKey(item);
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [item]);
    else group.push(item);
  }
  return groups;
}

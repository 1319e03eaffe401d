/**
 * Shares one timer among all periodic tasks with the same period, so that many idle hosts wake the
 * process no more often than a single host would.
 */

interface Group {
  readonly members: Set<unknown>;
  readonly stop: () => void;
}

/**
 * Keyed by the `setInterval` function, because tests with fake timers replace it and must not share
 * groups with real timers.
 */
const groups = new WeakMap<object, Map<string, Group>>();

/**
 * Calls `run` every `ms`, the first time after at most `ms`. Does not keep the process alive.
 * Returns a function that cancels.
 */
export function sharedInterval(ms: number, run: () => void): () => void {
  const member = (): void => run();
  return joinGroup(`every ${ms}`, member, (members) => {
    const timer = setInterval(() => members.forEach((each) => each()), ms).unref();
    const clear = clearInterval;
    return () => clear(timer);
  });
}

/**
 * Adds `member` to the group named `key`, which has one timer for as long as it has members.
 * `start` is called once, when the group is created. It receives the live set of members, starts
 * the timer, and returns a function that stops it. Returns a function that leaves the group.
 */
export function joinGroup<M>(
  key: string,
  member: M,
  start: (members: ReadonlySet<M>) => () => void,
): () => void {
  const byKey = groups.get(setInterval) ?? new Map<string, Group>();
  groups.set(setInterval, byKey);
  let group = byKey.get(key);
  if (group === undefined) {
    const all = new Set<M>();
    byKey.set(key, (group = { members: all, stop: start(all) }));
  }
  const { members, stop } = group;
  members.add(member);
  return () => {
    if (!members.delete(member) || members.size > 0) return;
    byKey.delete(key);
    stop();
  };
}

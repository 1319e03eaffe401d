/** Periodic housekeeping on one timer for each period, so that many idle hosts wake their process no more often than one does. */

interface Group {
  readonly members: Set<unknown>;
  readonly stop: () => void;
}

/** By `setInterval` first: a test runner that fakes timers replaces it, and a timer of one clock never fires on another. */
const groups = new WeakMap<object, Map<string, Group>>();

/** The first call comes after at most `ms`. Does not keep the process alive. Returns the function that ends it. */
export function sharedInterval(ms: number, run: () => void): () => void {
  const member = (): void => run();
  return joinInterval(`every ${ms}`, ms, member, (members) => () => members.forEach((each) => each()));
}

/** Joins the group named `key`, which has one timer while it has members. `makeTick` is called for its first member. */
export function joinInterval<M>(
  key: string,
  ms: number,
  member: M,
  makeTick: (members: ReadonlySet<M>) => () => void,
): () => void {
  const byKey = groups.get(setInterval) ?? new Map<string, Group>();
  groups.set(setInterval, byKey);
  let group = byKey.get(key);
  if (group === undefined) {
    const all = new Set<M>();
    const [timer, clear] = [setInterval(makeTick(all), ms).unref(), clearInterval];
    byKey.set(key, (group = { members: all, stop: () => clear(timer) }));
  }
  const { members, stop } = group;
  members.add(member);
  return () => {
    if (!members.delete(member) || members.size > 0) return;
    byKey.delete(key);
    stop();
  };
}

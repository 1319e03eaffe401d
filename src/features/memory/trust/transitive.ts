/**
 * Trust in those whom one does not know, through those whom one does: the best single path, each further hop worth less. Paths are
 * never added up, because many of them may lead through the same liar. Whom no path reaches is not trusted at all.
 */
/** `from` trusts `to` directly, in thousandths. */
export interface Vouch {
  readonly from: string;
  readonly to: string;
  readonly trust: number;
}

/** In thousandths by name, the viewer at 1000. `decay` in thousandths for each hop after the first. O(hops x vouches). */
export function transitiveTrust(
  viewer: string,
  vouches: readonly Vouch[],
  { decay, hops }: { readonly decay: number; readonly hops: number },
): ReadonlyMap<string, number> {
  let reached = new Map([[viewer, 1]]);
  const best = new Map(reached);
  for (let hop = 0; hop < hops && reached.size > 0; hop++) {
    const next = new Map<string, number>();
    for (const { from, to, trust } of vouches) {
      const before = reached.get(from);
      if (before === undefined) continue;
      const through = (before * trust * (hop === 0 ? 1000 : decay)) / 1_000_000;
      if (through > (best.get(to) ?? 0)) {
        best.set(to, through);
        next.set(to, through);
      }
    }
    reached = next;
  }
  return new Map([...best].map(([name, trust]) => [name, Math.round(trust * 1000)]));
}

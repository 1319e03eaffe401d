/**
 * Computes an agent's trust in others through chains of direct trust. It uses the best single path,
 * discounted for each further hop. Paths are never summed, because many may pass through the same
 * dishonest agent. An agent that no path reaches gets no trust.
 */
/** `from` trusts `to` directly, in thousandths. */
export interface Vouch {
  readonly from: string;
  readonly to: string;
  readonly trust: number;
}

/**
 * Returns the viewer's trust in each reachable agent, in thousandths, with the viewer at 1000.
 * `decay`, in thousandths, applies to each hop after the first. Takes O(hops x vouches) time.
 */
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

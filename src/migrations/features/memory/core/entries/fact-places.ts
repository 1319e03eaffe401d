/** Places the facts that releases up to 0.3.0 signed on the timeline of `fact-order.ts`. */

/**
 * Those releases took the time of a statement as its date, so it must stay after the values that it
 * has ended there. Returns a function that gives the first such place on the timeline for a
 * statement without a date, or -1.
 */
export function placesAfterEndedValues(
  stated: readonly { readonly succession: unknown; readonly date: number | null }[],
): (statement: { readonly validFrom: number | null }) => number {
  const dates = stated.flatMap(({ succession, date }) => (succession === null ? (date ?? []) : []));
  return ({ validFrom }) =>
    validFrom === null
      ? -1
      : dates.reduce((place, date) => (date < validFrom ? Math.max(place, date + 0.5) : place), -1);
}

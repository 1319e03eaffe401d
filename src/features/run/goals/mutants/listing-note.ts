/** Explains why the lines that are listed are not simply the survivors of the measured sample. */

/** `survived`: in the sample. `listed`: those of them that are findings. `further`: findings from outside it. Null when they agree. */
export function listingNote(survived: number, listed: number, further: number): string | null {
  if (listed === survived && further === 0) return null;
  const sample = `mutants: the percentage comes from a random sample, in which ${survived} survived (${listed} listed)`;
  return further === 0
    ? `${sample}; only a few lines of the most changed files are listed`
    : `${sample}; the list has ${further} more from other mutants, tried in the most changed files`;
}

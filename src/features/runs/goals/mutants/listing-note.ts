/**
 * Builds a note for the `mutants` goal, which injects small faults ("mutants") into the code. A
 * mutant survives if the tests do not detect it. The mutation score comes from a random sample, and
 * the note explains why the mutants listed for the user differ from that sample's survivors.
 */

/**
 * `survived` counts the survivors in the sample, `listed` those of them reported as findings, and
 * `further` the findings from outside the sample. Returns null if the list matches the sample.
 */
export function listingNote(survived: number, listed: number, further: number): string | null {
  if (listed === survived && further === 0) return null;
  const sample = `mutants: the percentage comes from a random sample, in which ${survived} survived (${listed} listed)`;
  return further === 0
    ? `${sample}; only a few lines of the most changed files are listed`
    : `${sample}; the list has ${further} more from other mutants, tried in the most changed files`;
}

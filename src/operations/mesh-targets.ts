/** Parses the names that a user types for a part of a mesh of numbered agents: a sector, a cluster, an agent or a class. */

export function namesMesh(word: string | null | undefined): word is string {
  return /^(?:mesh$|sector|cluster|agent)/.test(word ?? '');
}

/** Normalizes a target, so that `7`, `sector-7` and `sector/7` are the same. Returns undefined for the whole mesh. */
export function targetWord(word: string | undefined): string | undefined {
  if (word === undefined || word === 'all') return undefined;
  return /^\d+$/.test(word)
    ? `sector/${word}`
    : word
        .toLowerCase()
        .replace(/^(sector|cluster|agent)-/, '$1/')
        .replace(/^class\/(.)$/, (_, letter: string) => `class/${letter.toUpperCase()}`);
}

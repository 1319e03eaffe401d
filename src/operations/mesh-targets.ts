/** The words by which a user names a part of the numbered mesh. */

export function namesMesh(word: string | null | undefined): word is string {
  return /^(?:mesh$|sector|cluster|agent)/.test(word ?? '');
}

/** `7` and `sector/7` mean the same. Undefined means the whole mesh. */
export function targetWord(word: string | undefined): string | undefined {
  if (word === undefined || word === 'all') return undefined;
  return /^\d+$/.test(word)
    ? `sector/${word}`
    : word
        .toLowerCase()
        .replace(/^(sector|cluster|agent)-/, '$1/')
        .replace(/^class\/(.)$/, (_, letter: string) => `class/${letter.toUpperCase()}`);
}

/**
 * Lists and describes the hunks that a task's resolutions have replaced or dropped, for people and
 * for the reviewer agent.
 */

/** The line of the result that now does a hunk's work, or why the agent has dropped it. */
export type HunkAnswer = { readonly replacement: string } | { readonly dropped: string };

/**
 * A hunk that a resolution lacks, and for which its agent's answer was accepted. `own` is the side
 * of that agent.
 */
export type AccountedHunk = HunkAnswer & {
  readonly path: string;
  readonly side: 'own' | 'other';
  readonly lines: readonly string[];
};

interface Attempt {
  readonly resolves?: number;
  readonly accounted?: readonly AccountedHunk[];
}

/** For each conflict, only its last resolution counts. */
export function accountedHunks(attempts: readonly Attempt[]): AccountedHunk[] {
  return [
    ...new Map(attempts.map(({ resolves, accounted = [] }) => [resolves, accounted])).values(),
  ].flat();
}

/** For example "names.js: this task's `return found;` is replaced by `return out;`". */
export function describeAccounted(hunk: AccountedHunk): string {
  const { path, side, lines } = hunk;
  const first = lines.find((line) => line.startsWith('+')) ?? lines[0] ?? '';
  const edit = `${first.startsWith('-') ? 'removal of ' : ''}\`${first.slice(1).trim()}\`${lines.length > 1 ? ' and more' : ''}`;
  const fate =
    'dropped' in hunk ? `dropped: ${hunk.dropped}` : `replaced by \`${hunk.replacement}\``;
  return `${path}: ${side === 'own' ? 'this task' : 'the other change'}'s ${edit} is ${fate}`;
}

/** Combines and describes the work of an agent that is not part of its change. */

/** The work of an agent that is not part of its change. */
export interface LeftOut {
  /**
   * The first new files that an ignore rule matches, apart from build output and wholly ignored
   * directories.
   */
  readonly ignored: readonly string[];
  readonly ignoredTotal: number;
  /**
   * The refs of its workspace that have other changes than the checked-out files, such as
   * `refs/heads/fix` or `refs/stash`.
   */
  readonly refs: readonly string[];
}

const STASH = 'refs/stash';

/** Combines the lists of several attempts or rounds, without the files that the change has. */
export function mergeLeftOut(
  parts: readonly (LeftOut | undefined)[],
  changed: readonly { readonly path: string }[],
): { ignored: string[]; ignoredTotal: number; refs: string[] } | undefined {
  const present = parts.filter((part) => part !== undefined);
  const named = new Set(present.flatMap((part) => part.ignored));
  const ignored = [...named].filter((name) => !changed.some(({ path }) => path === name));
  const unnamed = Math.max(0, ...present.map((part) => part.ignoredTotal - part.ignored.length));
  const refs = [...new Set(present.flatMap((part) => part.refs))];
  const ignoredTotal = ignored.length + unnamed;
  return ignoredTotal === 0 && refs.length === 0 ? undefined : { ignored, ignoredTotal, refs };
}

/** One line for each kind of work that was left out. */
export function describeLeftOut(leftOut: LeftOut | null | undefined): string[] {
  const { ignored = [], ignoredTotal = 0, refs = [] } = leftOut ?? {};
  const more = ignoredTotal > ignored.length ? ` and ${ignoredTotal - ignored.length} more` : '';
  const places = refs.map((ref) =>
    ref === STASH ? 'in the stash' : `on the branch ${ref.replace(/^refs\/heads\//, '')}`,
  );
  const elsewhere = `the agent left work ${places.join(' and ')}, which is not kept: only the checked-out files are taken`;
  return [
    ...(refs.length === 0 ? [] : [elsewhere]),
    ...(ignoredTotal === 0
      ? []
      : [`ignored by git, and left out without \`git add -f\`: ${ignored.join(', ')}${more}`]),
  ];
}

/** The `input` of a codemod task, which the probe writes and the agent and judge read. */
export interface CodemodJob {
  readonly kind: 'ast-grep' | 'jscodeshift';
  /**
   * The rule file or transform: a copy in the run's shared directory, or the repository path of a
   * tracked transform.
   */
  readonly file: string;
  readonly files: readonly string[];
  /**
   * For each path and rule, the number of matches in the base commit and how many of them the fix
   * removes.
   */
  readonly before: Readonly<
    Record<string, Readonly<Record<string, readonly [was: number, goes: number]>>>
  >;
}

/**
 * Returns the id of the n-th match of a rule in a file. The judge reports fixed matches by these
 * ids.
 */
export function codemodItemId(path: string, rule: string, n: number): string {
  return `codemod ${path} ${rule} ${n}`;
}

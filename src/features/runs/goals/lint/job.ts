/** The `input` of a lint task, which the probe writes and the agent and judge read. */
import type { LintCommand } from './command.ts';

export interface LintJob {
  readonly directory: string;
  readonly command: LintCommand;
  readonly files: readonly string[];
  /** Rules whose fixes must not be applied. */
  readonly without: readonly string[];
  /** The number of findings in the base commit, by path and rule. */
  readonly before: Readonly<Record<string, Readonly<Record<string, number>>>>;
}

/**
 * Returns the id of the n-th finding of a rule in a file. The judge reports fixed findings by these
 * ids, which agents are credited for.
 */
export function lintItemId(path: string, rule: string, n: number): string {
  return `lint ${path} ${rule} ${n}`;
}

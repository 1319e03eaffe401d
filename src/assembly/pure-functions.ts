/** What runs on a thread of its own, by the names of its exports: rules of rooms that read much and touch nothing. */
import type { work } from '../contracts/index.ts';
import { screen as screenChange } from '../work/screen.ts';

export interface ScreenQuestion {
  readonly files: readonly work.FileChange[];
  /** UTF-8. */
  readonly patch: Uint8Array;
  readonly task: work.TaskSpec;
}

export const screen = ({ files, patch, task }: ScreenQuestion): readonly work.Violation[] =>
  screenChange({ files, patch: new TextDecoder().decode(patch) }, task);

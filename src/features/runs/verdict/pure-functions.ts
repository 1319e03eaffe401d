/**
 * The module of a worker thread that runs the CPU-heavy, side-effect-free screening of diffs off
 * the host's event loop. The thread calls these functions by their export names.
 */
import type { work } from '../contracts/index.ts';
import type { AccountInput } from '../delivery/conflicts/account-for-hunks.ts';
import type { CheckUse } from './core/screening/check-scripts.ts';
import { type Change, screen as screenChange, type Screening } from './core/screening/screen.ts';

export interface ScreenInput extends Omit<Change, 'patch'> {
  /** The diff, encoded as UTF-8. */
  readonly patch: Uint8Array;
  readonly claims: readonly string[];
  readonly use: CheckUse | null;
}

export const screen = ({ patch, claims, use, ...change }: ScreenInput): Screening =>
  screenChange({ ...change, patch: new TextDecoder().decode(patch) }, claims, use);

/** Most runs have no conflict, so this is loaded on use. */
export const accountForHunks = async (input: AccountInput): Promise<work.LostWork[]> =>
  (await import('../delivery/conflicts/account-for-hunks.ts')).accountForHunks(input);

export { flagChange, screenNewCode } from './core/screening/screen.ts';
export { specialCases } from './core/screening/special-cases.ts';

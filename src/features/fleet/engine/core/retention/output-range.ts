/** The record of which outputs are stored. A status report reads it without loading the archive. */
import type { TableOf } from '../../../../../core/ports/index.ts';

/** Has a single record, the `OutputRange`. */
export const RANGE_TABLE: TableOf<'output-range', OutputRange> = 'output-range';

/** The numbers of the outputs that are stored. `first` is greater than `last` if there are none. */
export interface OutputRange {
  readonly first: number;
  readonly last: number;
}

export const NO_OUTPUTS: OutputRange = { first: 1, last: 0 };

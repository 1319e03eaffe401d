/**
 * Extracts cost, tokens, session id and errors from an agent program's output, one line at a time,
 * with its format's parser.
 */
import { stripVTControlCharacters } from 'node:util';
import type { work } from '../../contracts/index.ts';
import { CallTally, type Pricing } from './cost/call-tally.ts';
import { DecisionReader } from './decision-record.ts';
import { outputTraits } from './output-formats.ts';
import type { JournalReader, MutableUsage, Usage } from './usage-state.ts';

export type { JournalReader, Usage };

export interface UsageReader {
  feed(line: string): void;
  usage(): Usage;
  /** Has read the agent's messages, unless the format is `none`. */
  readonly decisions: DecisionReader;
  /**
   * Describes the agent's action in this line for loop detection, without ids or timestamps so that
   * repeats compare equal. Returns null if the line contains no action.
   */
  trajectory(line: string): string | null;
}

/**
 * Creates the reader for an output format. `session` is the id that was assigned to the program, if
 * any, and `given` has the texts that the program may echo.
 */
export function usageReader(
  kind: work.AgentSpec['usage'],
  {
    session,
    pricing,
    given,
  }: {
    readonly session?: string | undefined;
    readonly pricing?: Pricing;
    readonly given?: string;
  } = {},
): UsageReader {
  const state: MutableUsage = {
    cost: null,
    calls: new CallTally(pricing),
    tokens: null,
    session: session ?? null,
    saidDone: false,
    said: '',
    decisions: new DecisionReader(given),
    error: null,
  };
  const { usageParser, describeAction } = outputTraits(kind);
  const parseLine = usageParser(state);
  return {
    feed: (line) => parseLine(stripVTControlCharacters(line)),
    usage: () => {
      const { decisions: _decisions, ...usage } = state;
      return { ...usage, calls: state.calls.totals };
    },
    decisions: state.decisions,
    trajectory: (line) => describeAction(stripVTControlCharacters(line)),
  };
}

/**
 * Parses the events of one invocation of a runner. The check's own code can write to their file, so
 * each is validated.
 */
import type { RunnerEvent } from './protocol.ts';

export type Invocation = Extract<RunnerEvent, { type: 'start' }> & {
  readonly events: readonly RunnerEvent[];
};

const TEXT_FIELDS: Readonly<Record<RunnerEvent['type'], readonly string[]>> = {
  start: ['runner', 'directory'],
  test: ['file', 'name', 'state'],
  'skipped-group': ['file', 'reason'],
  'load-error': ['file'],
  error: ['file', 'message'],
  gap: ['what'],
  unsupported: [],
  end: [],
};

/**
 * Returns null if the log does not say which runner wrote it. A later line that is no event makes
 * it `unsupported`.
 */
export function parseInvocation(log: string): Invocation | null {
  // A runner that died may have left its last line unfinished.
  const [start, ...events] = log.split('\n').slice(0, -1).map(parseEvent);
  return start?.type === 'start' ? { ...start, events } : null;
}

export function hasEvent({ events }: Invocation, ...types: RunnerEvent['type'][]): boolean {
  return events.some(({ type }) => types.includes(type));
}

function parseEvent(line: string): RunnerEvent {
  try {
    const event = JSON.parse(line) as RunnerEvent & Record<string, unknown>;
    const hasFields = TEXT_FIELDS[event.type].every((field) => typeof event[field] === 'string');
    const hasState = event.type !== 'test' || /^(?:pass|fail|skip|unreached)$/.test(event.state);
    const hasReason = event.reason === undefined || typeof event.reason === 'string';
    return hasFields && hasState && hasReason ? event : { type: 'unsupported' };
  } catch {
    return { type: 'unsupported' };
  }
}

/** Formats a journaled input as one line of text for `skein explain`. */
import type { work } from '../../features/runs/contracts/index.ts';
import type { ExplanationLine } from '../../platform/types.ts';
import type { JournalInput } from '../../core/ports/index.ts';
import { formatFlowOutcome } from './flow-text.ts';

const FILES_MAX = 5; // files listed per change; the report has all of them
const CHECK_RESULTS: Readonly<Record<string, string>> = { green: 'passed', red: 'failed' };

export function inputLine({
  input,
  room: actor,
}: JournalInput): Pick<ExplanationLine, 'kind' | 'who' | 'what'> {
  if (input.kind === 'message') {
    const { type, id, source } = input.envelope;
    return { kind: 'observed', who: source, what: `${type} (message ${id}) reached ${actor}` };
  }
  if (input.kind === 'activity') {
    const { outcome } = input;
    const flowText = actor === 'flow' ? formatFlowOutcome(outcome) : null;
    if (flowText !== null) return { kind: 'observed', who: input.key, what: flowText };
    const detail =
      outcome.status === 'done'
        ? outcome.value === null && input.key.startsWith('take/')
          ? 'its workspace no longer existed'
          : formatActivityResult(outcome.value)
        : outcome.status === 'refused'
          ? outcome.refusal.detail
          : outcome.detail;
    return {
      kind: 'observed',
      who: input.key,
      what: `${outcome.status}${detail === '' ? '' : `: ${detail}`}`,
    };
  }
  return {
    kind: 'observed',
    who: 'clock',
    what: input.kind === 'timer' ? `timer ${input.key} fired` : 'loaded',
  };
}

/**
 * Summarizes the result of a run's activity: its exit code, changed files, check results,
 * violations and conflicts.
 */
export function formatActivityResult(value: unknown): string {
  if (typeof value !== 'object' || value === null) return '';
  const { exitCode, machine, files, verdicts, violations, failure, commit, conflicts, found } =
    value as {
      readonly exitCode?: number | null;
      readonly machine?: string;
      readonly files?: readonly {
        readonly path: string;
        readonly added: number;
        readonly removed: number;
      }[];
      readonly verdicts?: readonly {
        readonly check: string;
        readonly status: string;
        readonly cause: string;
      }[];
      readonly violations?: readonly work.Violation[];
      readonly failure?: string;
      readonly commit?: string | null;
      readonly conflicts?: readonly string[];
      readonly found?: string | null;
    };
  const parts = [
    typeof exitCode === 'number' ? `exit ${exitCode}` : '',
    machine === undefined ? '' : `on ${machine}`,
    ...(files ?? [])
      .slice(0, FILES_MAX)
      .map(({ path, added, removed }) => `${path} +${added} -${removed}`),
    (files?.length ?? 0) > FILES_MAX ? `and ${files!.length - FILES_MAX} more files` : '',
    ...(verdicts ?? []).map(
      ({ check, status, cause }) =>
        `${check} ${CHECK_RESULTS[status] ?? `is ${status}`}${cause === '' ? '' : ` (${cause})`}`,
    ),
    ...(violations ?? []).map(({ rule, detail }) => `${rule}: ${detail}`),
    // `failure` repeats the violations, with advice for the agent.
    violations === undefined || violations.length === 0 ? (failure ?? '') : '',
    typeof commit === 'string' ? `commit ${commit.slice(0, 12)}` : '',
    conflicts === undefined
      ? ''
      : conflicts.length === 0
        ? 'the branch already contains this change'
        : `conflict in ${conflicts.join(', ')}`,
    found === undefined ? '' : 'the branch had moved',
  ];
  return parts.filter((part) => part !== '').join(', ');
}

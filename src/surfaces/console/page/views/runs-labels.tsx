/** The words and colours that the views of runs share. */
import { Badge, formatDollars, formatDuration, link, path, plural, Table, type Tone, type View, visible } from '../ui.ts';

/** Phases of runs, states of tasks, outcomes of attempts and results of checks. Any other one is in progress. */
const LABELS: Readonly<Record<string, readonly [label: string, tone: Tone]>> = {
  finished: ['finished', 'ok'],
  stopped: ['stopped', 'idle'],
  interrupted: ['interrupted', 'bad'],
  unreadable: ['unreadable', 'bad'],
  baseline: ['checking the base', 'busy'],
  waiting: ['waiting', 'idle'],
  ready: ['ready', 'idle'],
  taking: ['collecting', 'busy'],
  vetting: ['evaluating', 'busy'],
  landed: ['landed', 'ok'],
  held: ['needs review', 'review'],
  'needs-input': ['needs input', 'review'],
  asked: ['needed input', 'review'],
  continued: ['continued', 'idle'],
  open: ['not done', 'bad'],
  failed: ['failed', 'bad'],
  blocked: ['blocked', 'idle'],
  cancelled: ['cancelled', 'idle'],
  refused: ['rejected', 'bad'],
  conflict: ['conflict', 'bad'],
  'agent-failed': ['agent failed', 'bad'],
  nothing: ['no change', 'idle'],
  outscored: ['outscored', 'idle'],
  green: ['passed', 'ok'],
  red: ['failed', 'bad'],
  'timed-out': ['timed out', 'bad'],
  unavailable: ['could not run', 'bad'],
};

export interface Verdict {
  readonly check: string;
  readonly status: string;
  readonly cause: string;
  readonly passed: number;
  readonly failed: number;
  readonly findings: number;
  readonly durationMs: number;
}

export const labelOf = (state: string): string => LABELS[state]?.[0] ?? state;
export const toneOf = (state: string): Tone => LABELS[state]?.[1] ?? 'busy';
export const badge = (state: string): View => <Badge tone={toneOf(state)}>{labelOf(state)}</Badge>;
export const formatCost = (micros: number | 'unknown'): string => (micros === 'unknown' ? micros : formatDollars(micros / 1e6));
export const taskLink = (run: string, task: string): string => link(path`/runs/${run}/tasks/${task}`);

export function Checks({ verdicts }: { readonly verdicts: readonly Verdict[] }): View {
  const details = ({ passed, failed, findings, cause }: Verdict): string =>
    [passed + failed > 0 && `${passed} passed, ${failed} failed`, findings > 0 && plural(findings, 'finding'), visible(cause)]
      .filter(Boolean)
      .join('; ');
  const columns = [
    { title: 'Result', cell: ({ status }: Verdict) => badge(status) },
    {
      title: 'Check',
      kind: 'wide',
      cell: (one: Verdict) => (
        <>
          <code>{visible(one.check)}</code> <span class="dim">{details(one)}</span>
        </>
      ),
    },
    { title: 'Time', kind: 'number', cell: ({ durationMs }: Verdict) => formatDuration(durationMs) },
  ];
  return <Table label="Checks" rows={verdicts} columns={columns} />;
}

/** The candidates of a task side by side, best first, with the reasons for their order. */
import { ruleName } from '../../../../../core/structures/plain-names.ts';
import {
  Empty,
  endpoint,
  escapeInvisible,
  Facts,
  formatDuration,
  Notice,
  type Schema,
  type View,
} from '../../ui.ts';
import { ReadOnlyDiff } from '../review/review-diff.tsx';
import { evidenceList, labelBadge } from './runs-evidence.tsx';
import { PickAttempt } from './runs-finish.tsx';
import { attemptBadge, Checks, formatCost, taskHref } from './runs-labels.tsx';
import { READY } from '../../../../../features/runs/contracts/stored-names.ts';

interface Props {
  readonly run: string;
  readonly task: Schema<'Task'>;
}

export function Candidates({ run, task }: Props): View {
  if (task.candidates === null) return <Empty title="This task has no candidates to compare" />;
  const { items, reasons, differences } = task.candidates;
  return (
    <>
      <Notice>
        <div class="said" role="group" aria-label="Ranking">
          {reasons.map((reason) => (
            <b>{reason}</b>
          ))}
          {differences.map((line) => (
            <span>{escapeInvisible(line)}</span>
          ))}
        </div>
      </Notice>
      <div class="candidates">
        {items.map(({ attempt, rank }) => (
          <Candidate
            key={attempt}
            run={run}
            task={task}
            rank={rank}
            shown={task.attempts.find((one) => one.attempt === attempt)!}
          />
        ))}
      </div>
    </>
  );
}

/** It always has four children, which line up with those of its neighbours. */
function Candidate(
  props: Props & { readonly rank: number | null; readonly shown: Schema<'TaskAttempt'> },
): View {
  const { run, task, rank, shown } = props;
  const { attempt, agent, cost, isEstimate, durationMs, change, verdicts, violations, evidence } =
    shown;
  const params = { run, task: shown.task, attempt };
  const facts = {
    Rank: rank ?? 'none',
    Agent: escapeInvisible(agent),
    Cost: formatCost(cost) + (isEstimate ? ' (estimated)' : ''),
    Time: durationMs !== null && formatDuration(durationMs),
  };
  return (
    <section class="panel candidate" aria-label={`Attempt ${attempt}`}>
      <div class="stack">
        <div class="row">
          <h2>
            <a href={taskHref({ run, task: task.id }, { attempt })}>Attempt {attempt}</a>
          </h2>
          {labelBadge({
            label: shown.label,
            place: shown.outcome === READY ? task.place : null,
          })}
          {attemptBadge(shown)}
          <PickAttempt run={run} task={task} shown={shown} />
        </div>
        <Facts of={facts} />
      </div>
      <div>
        {verdicts.length > 0 ? (
          <Checks verdicts={verdicts} label={`Checks of attempt ${attempt}`} />
        ) : (
          <p class="dim">No check results are recorded.</p>
        )}
      </div>
      <div>
        {violations.map(({ rule, detail }) => (
          <p class="tone-bad runs-text">
            <b class="toned">{ruleName(rule)}</b> {escapeInvisible(detail)}
          </p>
        ))}
        {evidenceList(evidence)}
      </div>
      <div class="stack">
        {change === null ? (
          <p class="dim">No diff</p>
        ) : (
          <ReadOnlyDiff
            name={`attempt-${attempt}`}
            task={{ run, task: task.id }}
            files={endpoint('/runs/{run}/tasks/{task}/attempts/{attempt}/files', params)}
            diffOf={(query) =>
              endpoint('/runs/{run}/tasks/{task}/attempts/{attempt}/diff', { ...params, ...query })
            }
          />
        )}
      </div>
    </section>
  );
}

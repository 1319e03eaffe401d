/**
 * The buttons that retry or drop all dead letters, or cancel all messages, that match a filter.
 *
 * Each gives `BulkAction` a `plan` function, which asks the server what matches and describes it
 * for a confirmation dialog. The dialog then calls the plan's `run` for each batch of targets.
 * `run` returns `Tally`s, each a count with the text that follows it.
 */
import { agentName, displayName } from '../../../../../core/structures/plain-names.ts';
import {
  Badge,
  endpoint,
  get,
  post,
  type Schema,
  type View,
  escapeInvisible,
  formatInteger,
} from '../../ui.ts';
import { BulkAction, type BulkPlan, type Tally } from './bulk-dialog.tsx';
import { badge } from './fleets-parts.tsx';
import type { LetterFilter, MessageFilter } from '../search/search-filters.tsx';

/**
 * The text for each outcome that the server reports for a dead letter. It follows a count, as in "3
 * dropped, ...".
 */
const OUTCOME_TEXTS = {
  'handed-in': 'resubmitted. One that fails again becomes a new dead letter.',
  noted: 'will be retried when their fleet or run is started again.',
  dropped: 'dropped, which the ledger records.',
} as const;

interface RetryOrDropProps {
  readonly action: 'retry' | 'drop';
  readonly label: string;
  readonly filter: LetterFilter;
  readonly kind?: 'primary';
}

export function DeadLetterActions({ action, filter, ...button }: RetryOrDropProps): View {
  const isRetry = action === 'retry';
  const run = async (letters: Schema<'DeadLetterAddress'>[]): Promise<Tally[]> => {
    const { settled, gone, failed } = await post(`/dead-letters/${action}`, {}, { letters });
    return [
      ...settled.map(({ done }): Tally => ({ text: OUTCOME_TEXTS[done], count: 1, tone: 'ok' })),
      {
        text: 'had already been retried, resumed by a caller, or dropped.',
        count: gone.length,
        tone: 'idle',
      },
      ...failed.map(({ key, error }) => failureTally(isRetry ? 'retried' : 'dropped', key, error)),
    ];
  };
  const plan = async (): Promise<BulkPlan<Schema<'DeadLetterAddress'>>> => {
    const { letters, effects, unreadable } = await get(endpoint('/dead-letters/plan', filter));
    const body = (
      <>
        {!isRetry && <p>They are deleted with their stored steps, and can never be retried.</p>}
        <ul class="bulk-effects" tabindex={0}>
          {effects.map(({ keys, place, agent, summary, repeats }) => (
            <li>
              <span class="row">
                <b>
                  {formatInteger(keys.length)} at {displayName(place)} / {agentName(agent)}
                </b>
                {isRetry && repeats && <Badge tone="bad">repeats finished steps</Badge>}
              </span>
              {isRetry &&
                escapeInvisible(keys.length === 1 ? summary : summary.replace(/^It /, 'Each '))}
            </li>
          ))}
        </ul>
        <p class="dim">
          Messages that fail from now on are not included.
          {isRetry && ' Policy, budgets and halts apply to each retry.'}
        </p>
      </>
    );
    const isDangerous = !isRetry || effects.some(({ repeats }) => repeats);
    return {
      verb: isRetry ? 'Retry' : 'Drop',
      noun: 'dead letter',
      targets: letters,
      body,
      warnings: unreadable,
      isDangerous,
      run,
    };
  };
  return <BulkAction {...button} plan={plan} />;
}

export function CancelMessages({
  fleet,
  filter,
  disabled,
}: {
  readonly fleet: string;
  readonly filter: MessageFilter;
  readonly disabled: string | false;
}): View {
  const run = async (ids: string[]): Promise<Tally[]> => {
    const { cancelled, gone, failed } = await post('/fleets/{fleet}/cancel', { fleet }, { ids });
    return [
      { text: 'cancelled.', count: cancelled.length, tone: 'ok' },
      { text: 'had already ended.', count: gone.length, tone: 'idle' },
      ...failed.map(({ id, error }) => failureTally('cancelled', id, error)),
    ];
  };
  const plan = async (): Promise<BulkPlan<string>> => {
    const { ids, groups, summary, notes } = await get(
      endpoint('/fleets/{fleet}/cancel-plan', { ...filter, fleet }),
    );
    const body = (
      <>
        <ul class="bulk-effects" tabindex={0}>
          {groups.map(({ agent, state, count }) => (
            <li class="row">
              <b>
                {formatInteger(count)} at {agentName(agent)}
              </b>
              {badge(state)}
            </li>
          ))}
        </ul>
        <p>{summary}</p>
        <p class="dim">Messages that arrive from now on are not included.</p>
      </>
    );
    return {
      verb: 'Cancel',
      noun: 'unfinished message',
      targets: ids,
      body,
      warnings: notes,
      isDangerous: true,
      run,
    };
  };
  return <BulkAction label="Cancel matching…" disabled={disabled} plan={plan} />;
}

/**
 * The tally of one failure. The id is removed from the error, so that failures of one kind are
 * counted together.
 */
function failureTally(done: string, id: string, error: string): Tally {
  return { text: `not ${done}: ${error.replaceAll(id, '…')}`, count: 1, tone: 'bad' };
}

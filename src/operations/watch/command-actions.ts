/** Decides what a `/skein` command does, and how it is answered. */
import type { Command } from './commands.ts';
import { MISSING_CHECK_MS } from './merge-rules.ts';
import type { Observation, Place, Remark } from './observation.ts';
import type { Action, Post, RoundAction, Rules } from './rules.ts';
import { isHandled, type TicketState } from './ticket-state.ts';
import { approveCommand, code, commentKey, helpText, skeinSays } from './ticket-text.ts';

/** Strangers get an answer too, but cannot make Skein flood a ticket. */
const STRANGERS_ANSWERED_MAX = 5;

/** A command's answer with its effect on the state, or with the round that it needs. */
type CommandEffect =
  | { readonly answer: string; readonly changes?: Partial<TicketState>; readonly isRetry?: boolean }
  | { readonly answer: string; readonly round: Pick<RoundAction, 'cause' | 'approve' | 'discard'> };

/**
 * The action for the oldest command without an answer, or null. Commands that need a round come
 * after all others.
 */
export function commandAction(
  state: TicketState,
  observation: Observation,
  rules: Rules,
  now: number,
): Action | null {
  // A ticket that Skein has never taken keeps its commands until it is labelled.
  if (state.task === null && observation.activation === null) return null;
  let round: RoundAction | null = null;
  for (const remark of observation.remarks) {
    if (remark.command === undefined || isHandled(state, remark.id)) continue;
    const outcome = outcomeOf(remark.command, remark, state, observation, rules, now);
    const post = reply(remark, commentKey('command', remark.id), outcome.answer);
    if ('round' in outcome) {
      round ??= { is: 'round', ...outcome.round, post, handles: { remarks: [remark.id] } };
    } else {
      // After a retry, a request that was already posted is posted again. `remarks` has that
      // effect.
      const handles =
        outcome.isRetry === true ? { remarks: [remark.id], ...FORGOTTEN } : { noted: [remark.id] };
      return {
        is: 'post',
        posts: [post],
        handles,
        ...(outcome.changes && { changes: outcome.changes }),
      };
    }
  }
  const strangers = [
    ...new Map(observation.refusedCommands.map((refused) => [`stranger/${refused.by}`, refused])),
  ];
  const [id, stranger] =
    strangers.slice(0, STRANGERS_ANSWERED_MAX).find(([key]) => !isHandled(state, key)) ?? [];
  if (stranger === undefined || !observation.isActive) return round;
  const answer = `commands of ${code(stranger.by || 'a deleted account')} are ignored, because that account is not in \`watch.people\`.`;
  return {
    is: 'post',
    posts: [reply(stranger, commentKey('command', id), answer)],
    handles: { noted: [id!] },
  };
}

/** What a retry tries again. */
const FORGOTTEN = {
  failedHead: null,
  optionalChecks: [],
  conflictHead: null,
  update: null,
} as const;

function outcomeOf(
  command: Command,
  { by }: Remark,
  state: TicketState,
  observation: Observation,
  rules: Rules,
  now: number,
): CommandEffect {
  const { verdict, seen } = state;
  if (command.name === 'help') return { answer: helpText(command.unknown, observation.account) };
  const spent = verdict?.costUsd ?? 0;
  const cost = (limitUsd: number): string =>
    `It has cost ${spent.toFixed(2)} USD of ${limitUsd.toFixed(2)} USD.`;
  if (!observation.isActive) {
    return {
      answer:
        'this ticket is not active. It continues when it is open and a named person adds its label again.',
    };
  }
  const retry = {
    failure: null,
    feedbackRounds: 0,
    mergeRefusals: 0,
    isRetried: true,
    ...(observation.pull?.mergeQueue === 'queued' ? {} : { enqueuedHead: null }),
    // CI that may still start is not given up.
    ...(seen && now >= seen.since + MISSING_CHECK_MS && { seen: { ...seen, expected: [] } }),
  };
  const isOverBudget =
    verdict?.isOverBudget === true &&
    (state.round === null || state.round.isSync === true) &&
    !state.isRetried;
  const hindrance = roundHindrance(state, observation);
  if (hindrance !== null && (command.name === 'approve' || command.name === 'reject')) {
    return {
      answer: `this command has no effect now, because ${hindrance}. Repeat it when that is resolved.`,
    };
  }
  switch (command.name) {
    case 'status':
      return {
        answer: `the status is: ${code(state.card?.summary ?? 'new')}. ${cost(state.budgetUsd ?? rules.maxCostUsd)}`,
      };
    case 'budget': {
      const changes = { budgetUsd: command.usd };
      const isContinued = isOverBudget && command.usd > spent;
      const when = state.round === null ? '' : ' The new limit applies from the next round.';
      const answer = `the limit of this ticket is set. ${cost(command.usd)}${isContinued ? ' Work continues.' : when}`;
      return isContinued
        ? { answer, changes: { ...changes, ...retry }, isRetry: true }
        : { answer, changes };
    }
    case 'retry': {
      const retried =
        state.task === null
          ? 'the ticket starts as soon as it can.'
          : 'trying again whatever has failed or is paused.';
      const answer = state.round === null ? retried : 'work is in progress.';
      const limit = isOverBudget
        ? ' The cost limit stays as it is; `/skein budget USD` raises it.'
        : '';
      return { answer: answer + limit, changes: retry, isRetry: true };
    }
    case 'approve': {
      const change = verdict?.heldChange;
      if (change == null) {
        return {
          answer: 'no change is held. To approve the pull request, submit an approving review.',
        };
      }
      if (command.change === undefined || !change.startsWith(command.change)) {
        return {
          answer: `an approval has to name the held change. Comment ${approveCommand(change)}.`,
        };
      }
      const round = { cause: `an approval by ${by}`, approve: { by, change } };
      return {
        answer: `${code(change.slice(0, 12))} is approved. It is checked again, and then pushed.`,
        round,
      };
    }
    case 'reject':
      if (verdict?.state !== 'held' && verdict?.state !== 'not-done') {
        return {
          answer: 'no change is held or unfinished. To decline the pull request, close it.',
        };
      }
      return {
        answer: 'the change is discarded.',
        round: { cause: `a rejection by ${by}`, discard: { by } },
      };
  }
}

/** Why no round can start until a person acts, or null. */
function roundHindrance(
  { failure }: TicketState,
  { pull, reopenedByStranger, problem }: Observation,
): string | null {
  if (pull?.state === 'closed') return 'the pull request is closed';
  if (reopenedByStranger !== null) {
    return 'someone who is not a named person has reopened the pull request';
  }
  if (failure !== null) return 'the ticket has failed, and needs `/skein retry`';
  return problem === undefined ? null : 'the ticket cannot be worked on as it is written';
}

function reply({ place, thread }: Place, key: string, answer: string): Post {
  return { place, ...(thread === undefined ? {} : { thread }), key, markdown: skeinSays(answer) };
}

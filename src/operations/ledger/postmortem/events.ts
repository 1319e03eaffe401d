/**
 * Recognizes the ledger entries that belong in a post-mortem, and describes each in one sentence
 * that states only what the entry records. Entry bodies have no type tag, so each function
 * recognizes its shapes by their fields. In a flow's entries, `took` is the type of the handled
 * message. `said` lists the messages that the handler emitted, and is present only when the handler
 * completed.
 */
import { ruleName } from '../../../core/structures/plain-names.ts';
import { formatDuration } from '../../../core/kernel/index.ts';
import type { HaltRecord } from '../../../core/ports/index.ts';
import { formatEntry } from '../entry-text.ts';
import { parsePolicyDecision } from '../policy-decisions.ts';
import type { ReadEntry } from '../search.ts';
import type { EventKind } from './types.ts';

type Body = Readonly<Record<string, unknown>>;

export interface LedgerEvent {
  readonly kind: EventKind;
  readonly text: string;
  /**
   * Events with the same kind and group may share a row of the timeline. An event without a group
   * always gets its own row.
   */
  readonly group?: string;
  /** The id of the dead letter or approval request that this event creates or resolves. */
  readonly subject?: string;
  readonly halt?: HaltRecord;
}

const DETAIL_CHARS_MAX = 300;
const COMPLETED: LedgerEvent = { kind: 'completed', text: '' };

/**
 * The event that an entry records, or null. `previousAt` is the time of the previous entry in its
 * ledger.
 */
export function toLedgerEvent(
  entry: ReadEntry,
  body: Body,
  previousAt: number | null,
): LedgerEvent | null {
  switch (entry.kind) {
    case 'host.started': {
      if (body['incarnation'] === 1) return { kind: 'start', text: 'The host started.' };
      const gap =
        previousAt === null
          ? ''
          : `, ${formatDuration(Math.max(0, entry.at - previousAt))} after its previous entry`;
      return {
        kind: 'restart',
        text: `The host started again (incarnation ${displayValue(body['incarnation'])})${gap}.`,
      };
    }
    case 'halt':
      return isHaltRecord(body) ? haltEvent(body) : null;
    case 'input.refused':
      return refusalEvent(body);
    case 'activity.outcome':
      return denialEvent(entry) ?? outcomeEvent(body);
    case 'effect':
      return typeof body['landed'] === 'string' ? COMPLETED : null;
    case 'checkpoint':
      if (typeof body['phase'] !== 'string') return null;
      return {
        kind: 'stop',
        text: `The run's session ended as ${body['phase']} (${displayValue(body['reason'])}).`,
      };
    case 'decision':
      return (
        flowEvent(body) ??
        denialEvent(entry) ??
        failureEvent(body) ??
        taskEvent(body) ??
        controlEvent(body)
      );
    case 'split-view':
      return {
        kind: 'alert',
        text: `The witness saw two histories of a ledger: ${displayValue(formatEntry(entry.kind, body))}`,
      };
    case 'clock.stepped':
      return {
        kind: 'alert',
        text: `The host's clock stepped by ${displayValue(body['by'])} ms.`,
        group: 'clock',
      };
    default:
      return null;
  }
}

export function isTime(value: unknown): boolean {
  return typeof value === 'number' && !Number.isNaN(new Date(value).getTime());
}

/**
 * Validates the shape, because a user's actor can write entries of any kind, and an unverified
 * ledger can contain anything.
 */
function isHaltRecord(body: Body): body is Body & HaltRecord {
  const hasTexts = ['state', 'scope', 'by', 'reason'].every(
    (field) => typeof body[field] === 'string',
  );
  const hasEpochs = [body['epoch'], body['ends'] ?? 0, body['clusterEpoch'] ?? 0].every(
    (one) => typeof one === 'number',
  );
  return hasTexts && hasEpochs && isTime(body['at']);
}

/**
 * Describes a halt or its lifting. The entry for a lifting has the state `RUNNING`, and `ends` is
 * the epoch of the lifted halt. Returns null for any other entry: a confirmation, a stage of a
 * gradual resume or a change of operators.
 */
function haltEvent(halt: HaltRecord): LedgerEvent | null {
  const { state, epoch, scope, by, reason, ends } = halt;
  // Operators know a cluster's halt by its epoch in the cluster, which differs from the local one.
  const id = `halt/${halt.clusterEpoch ?? ends ?? epoch}`;
  if (state !== 'RUNNING') {
    const what = scope === 'global' ? 'everything' : displayValue(scope);
    return {
      kind: 'halt',
      halt,
      text: `${displayValue(by)} ordered ${id}, ${state} for ${what}${reasonSuffix(reason)}`,
    };
  }
  if (ends === undefined) return null;
  return {
    kind: 'resume',
    halt,
    text: `${displayValue(by)} lifted ${id}${reasonSuffix(displayValue(reason).replace(/^halt\/\d+: /, ''))}`,
  };
}

function refusalEvent({ letter, type, reason, detail, error }: Body): LedgerEvent {
  if (typeof letter !== 'string') {
    return {
      kind: 'failure',
      text: `The host refused an input${reasonSuffix(detail ?? error)}`,
      group: 'input',
    };
  }
  const group = `${displayValue(type)} ${displayValue(reason)}`;
  if (typeof detail === 'string' && detail.startsWith('evicted ')) {
    return {
      kind: 'dead-letter-dropped',
      text: `A dead letter of ${displayValue(type)} was ${detail}.`,
      group,
      subject: letter,
    };
  }
  const text = `${displayValue(type ?? 'A message')} became a dead letter (${displayValue(reason)})${reasonSuffix(detail)}`;
  return { kind: 'dead-letter', text, group, subject: letter };
}

function denialEvent(entry: ReadEntry): LedgerEvent | null {
  const decision = parsePolicyDecision(entry);
  if (decision?.verdict !== 'denied') return null;
  const { action, agent, reason, rules } = decision;
  const by = rules.length === 0 ? '' : ` by the rule ${rules.join(', ')}`;
  const text = `The policy denied ${displayValue(action)}${agent === null ? '' : ` for ${displayValue(agent)}`} (${displayValue(reason + by)}).`;
  return { kind: 'denial', text, group: text };
}

/**
 * Describes a failed or interrupted activity. A flow's failed activities are skipped, because the
 * flow writes its own entries for failed attempts. It writes none for an attempt that a crash
 * interrupted (`unknown`).
 */
function outcomeEvent({ status, name, room: actor, key }: Body): LedgerEvent | null {
  const group = `${displayValue(name)} ${displayValue(status)}`;
  if (status === 'unknown') {
    return {
      kind: 'failure',
      text: `The host stopped during ${displayValue(name)} (${displayValue(key)}), so its outcome is unknown.`,
      group,
    };
  }
  return status === 'failed' && actor !== 'flow'
    ? { kind: 'failure', text: `${displayValue(name)} (${displayValue(key)}) failed.`, group }
    : null;
}

function flowEvent(body: Body): LedgerEvent | null {
  const { approval_id: subject, requested, decision, took, by, comment } = body;
  if (Array.isArray(body['said'])) return COMPLETED;
  if (typeof subject !== 'string') return null;
  if (typeof requested === 'string') {
    return {
      kind: 'approval-request',
      text: `${displayValue(took)} was held for approval${reasonSuffix(requested)}`,
      group: requested,
      subject,
    };
  }
  const [kind, pastTense] =
    decision === 'approve'
      ? (['approval', 'approved'] as const)
      : (['rejection', 'rejected'] as const);
  const text = `${displayValue(by)} ${pastTense} ${displayValue(took)}${reasonSuffix(comment)}`;
  return { kind, text, group: text, subject };
}

/**
 * Describes a failed attempt of an agent. A denied or halted message is not a failure; its dead
 * letter is a separate event.
 */
function failureEvent({
  agent,
  took,
  failed,
  gave_up: final,
  attempt,
  detail,
}: Body): LedgerEvent | null {
  if (
    typeof failed !== 'string' &&
    (typeof final !== 'string' || final === 'denied' || final === 'halted')
  ) {
    return null;
  }
  const what =
    typeof failed === 'string' ? `failed attempt ${displayValue(attempt)} at` : 'gave up on';
  return {
    kind: 'failure',
    text: `The agent ${displayValue(agent)} ${what} ${displayValue(took)}${reasonSuffix(detail)}`,
    group: `${displayValue(agent)} ${displayValue(took)} ${displayValue(failed ?? final)} ${typeof failed}`,
  };
}

/**
 * Describes the hold, approval or rejection of a change in a run. A change that was `refused` by a
 * person (`by`) is a rejection, and any other refused change is a failure.
 */
function taskEvent(body: Body): LedgerEvent | null {
  const { task, fence: attemptNumber, held, approved, refused, by, agent } = body;
  if (typeof task !== 'string' || typeof attemptNumber !== 'number') return null;
  const subject = `task ${task}`;
  const text = `Task ${displayValue(task)}, ${displayValue(formatEntry('decision', body))}.`;
  if (Array.isArray(held)) return { kind: 'approval-request', text, subject };
  if (Array.isArray(approved)) return { kind: 'approval', text, subject };
  if (!Array.isArray(refused)) return null;
  if (typeof by === 'string') return { kind: 'rejection', text, subject };
  const rules =
    refused.length === 0
      ? ''
      : ` (${displayValue(refused.map((rule) => ruleName(String(rule))).join(', '))})`;
  return {
    kind: 'failure',
    text: `Attempt ${attemptNumber} of ${displayValue(agent)} at task ${displayValue(task)} did not pass${rules}.`,
    group: subject,
  };
}

/**
 * Describes a change of a feature flag or a schedule, an operator's action on a dead letter, an
 * alert, an exhausted budget, the stop of a run, or a change of a canary (`release`).
 */
function controlEvent(body: Body): LedgerEvent | null {
  const { flag, letter, done, by, alert, release, stop, detail, budget_exhausted: account } = body;
  if (typeof flag === 'string') {
    const { value, percent, reason } = body;
    const share =
      typeof percent === 'number' && percent < 100 ? ` for ${percent} % of the messages` : '';
    const change =
      value === null
        ? `reset the flag ${displayValue(flag)}`
        : `set the flag ${displayValue(flag)} to ${displayValue(JSON.stringify(value))}${share}`;
    return { kind: 'flag', text: `${displayValue(by)} ${change}${reasonSuffix(reason)}` };
  }
  if (typeof body['schedule'] === 'string') {
    return {
      kind: 'schedule',
      text: `${displayValue(by)} ${displayValue(done)} the schedule ${displayValue(body['schedule'])}.`,
    };
  }
  if (typeof letter === 'string' && (done === 'retried' || done === 'dropped')) {
    return {
      kind: `dead-letter-${done}`,
      text: `${displayValue(by)} ${done} a dead letter.`,
      group: displayValue(by),
      subject: letter,
    };
  }
  if (typeof alert === 'string') {
    const group = `${displayValue(alert)} ${body['state'] === 'resolved' ? 'was resolved' : 'fired'}`;
    return { kind: 'alert', text: `The alert ${group}${reasonSuffix(detail)}`, group };
  }
  if (typeof account === 'string') {
    return {
      kind: 'alert',
      text: `The budget of ${displayValue(account)} was exhausted.`,
      group: account,
    };
  }
  if (typeof stop === 'string') {
    return {
      kind: 'stop',
      text: `The run began to stop (${displayValue(stop)})${reasonSuffix(detail)}`,
    };
  }
  if (typeof release !== 'object' || release === null) return null;
  const { edition: version, state, share, why } = release as Body;
  // `trying` means that the canary runs beside the stable version.
  const stateText =
    state === 'trying'
      ? `gets ${displayValue(share)} % of the messages`
      : `was ${displayValue(state).replace('-', ' ')}`;
  return {
    kind: 'canary',
    text: `Version ${displayValue(version)} of the agent ${displayValue(body['agent'])} ${stateText}${reasonSuffix(why)}`,
  };
}

/** Ends a sentence, with the recorded reason in quotes if there is one. */
function reasonSuffix(reason: unknown): string {
  return typeof reason === 'string' && reason !== '' ? `: "${displayValue(reason)}"` : '.';
}

function displayValue(value: unknown): string {
  const text = typeof value === 'string' ? value : (JSON.stringify(value) ?? 'unknown');
  return text.length <= DETAIL_CHARS_MAX
    ? text
    : `${Buffer.from(text.slice(0, DETAIL_CHARS_MAX)).toString()}… (${text.length} characters)`;
}

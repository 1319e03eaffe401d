/**
 * Formats the body of a ledger entry as one line of text for `skein explain`. Bodies have no type
 * tag, so each shape is recognized by its fields. An entry with `letter` is about a dead letter. An
 * entry with `fence` is about an attempt at a task of a run.
 */
import { isRecord } from '../../core/kernel/copy.ts';
import { formatFlowDecision } from './flow-text.ts';

type Body = Readonly<Record<string, unknown>>;

/**
 * Fields that are not shown: `run` is already in the heading, and the others are hashes for
 * `skein verify`.
 */
const HIDDEN_FIELDS: ReadonlySet<string> = new Set(['run', 'asked', 'records', 'planHash']);

/**
 * `body` is null if it was erased. Bodies of unknown shape, such as those of a user's own actor,
 * are listed field by field.
 */
export function formatEntry(kind: string, body: Body | null): string {
  if (body === null) return 'the body of this entry was erased';
  if (kind === 'activity.intent') {
    return `${String(body.key)} scheduled${body.attempt === 1 ? '' : ' again'}`;
  }
  if (kind === 'activity.outcome') return String(body.status);
  if (typeof body.letter === 'string') {
    const letterText = formatLetterEntry(kind, body.letter, body);
    if (letterText !== null) return letterText;
  }
  const flowText = kind === 'decision' ? formatFlowDecision(body) : null;
  if (flowText !== null) return flowText;
  if (kind === 'decision' && typeof body.pick === 'string') {
    return `${String(body.by)} asked to put ${body.pick.slice(0, 9)} on ${String(body.merge).slice(0, 9)}`;
  }
  const { fence: attemptNumber } = body;
  if (kind === 'decision' && Array.isArray(body.conflicting)) {
    const place =
      body.conflicting.length === 0 ? 'with newer work' : `in ${body.conflicting.join(', ')}`;
    return `attempt ${String(attemptNumber)} has a conflict ${place}`;
  }
  if (kind === 'decision' && typeof body.merge === 'string' && typeof body.task === 'string') {
    return `${String(body.by)} asked to merge ${body.merge.slice(0, 9)}`;
  }
  if (kind === 'decision' && typeof body.merging === 'string') {
    return `git merged ${body.merging.slice(0, 9)}; files in conflict: ${String(body.conflicts)}`;
  }
  if (kind === 'decision' && typeof body.reply === 'string' && typeof body.task === 'string') {
    return `reply by ${String(body.by)}${body.edit === null ? '' : ', with edits'}: ${formatValue(body.reply)}`;
  }
  if (kind === 'decision' && typeof body.dismissed === 'string') {
    return `dismissed by ${String(body.by)}`;
  }
  if (kind === 'decision' && typeof body.schedule === 'string') {
    return `schedule ${body.schedule} ${String(body.done)} by ${String(body.by)}`;
  }
  if (typeof body.lostCommits === 'string') {
    return `the node ${String(body.node)} found that ${body.lostCommits}`;
  }
  if (typeof body.lostCommitsDismissed === 'number') {
    return `the reports of lost commits were dismissed by ${String(body.by)}`;
  }
  if (kind === 'decision' && typeof body.pausedUntil === 'number') {
    return `${String(body.agent)} paused until ${new Date(body.pausedUntil).toJSON()}: ${String(body.detail)}`;
  }
  if (kind === 'decision' && Array.isArray(body.expired) && typeof body.idle_ms === 'number') {
    return `idle states of ${String(body.agent)} deleted: ${body.expired.length}`;
  }
  const isAttempt = typeof attemptNumber === 'number';
  const attemptText = isAttempt ? formatAttempt(kind, body) : null;
  if (attemptText !== null) return `attempt ${String(attemptNumber)} ${attemptText}`;
  // Leave out nested objects. They are configuration, which `skein status` shows.
  return formatFields(
    Object.entries(body).filter(([name, value]) => !HIDDEN_FIELDS.has(name) && !isRecord(value)),
  );
}

/**
 * The field `done` records what an operator did with a dead letter. This maps its less obvious
 * values to readable text.
 */
const LETTER_ACTIONS = new Map([
  ['noted', 'scheduled for a retry'],
  ['handed-in', 'retried'],
]);

function formatLetterEntry(
  kind: string,
  key: string,
  { type, reason, detail, done, by, from }: Body,
): string | null {
  if (kind === 'input.refused' && typeof detail === 'string') {
    return `dead letter ${key}${typeof type === 'string' ? ` of ${type}` : ''}: ${detail} (${String(reason)})`;
  }
  if (kind !== 'decision' || typeof done !== 'string') return null;
  const action = LETTER_ACTIONS.get(done) ?? done;
  return `dead letter ${key} ${action} by ${String(by)}${typeof from === 'string' && from !== '' ? `, from step "${from}"` : ''}`;
}

/**
 * Formats an entry about an attempt, or returns null for an unknown shape. `held`, `approved` and
 * `refused` are lists of reasons.
 */
export function formatAttempt(kind: string, body: Body): string | null {
  if (kind === 'cost') return formatCost(body);
  if (kind === 'effect' && typeof body.landed === 'string') return `committed as ${body.landed}`;
  if (kind !== 'decision') return null;
  const { held, approved, refused, reviewer, hold, by, comment } = body;
  const person = typeof by === 'string' ? ` by ${by}` : '';
  const remark = typeof comment === 'string' && comment !== '' ? ` ("${comment}")` : '';
  if (typeof body.routed === 'string') {
    return `assigned to ${String(body.agent)}: ${String(body.detail)}`;
  }
  if (typeof body.question === 'string') return `asked: ${formatValue(body.question)}`;
  if (typeof body.sentBack === 'string') {
    return `sent back${formatReasons([{ kind: body.sentBack, detail: body.detail }])}`;
  }
  if (Array.isArray(held)) return `held for review${formatReasons(held)}`;
  if (Array.isArray(approved)) return `approved${person}${remark}${formatReasons(approved)}`;
  if (Array.isArray(refused)) return `rejected${person}${remark}${formatReasons(refused)}`;
  if (typeof reviewer !== 'string') return null;
  return hold === null
    ? `passed by reviewer ${reviewer}`
    : `held by reviewer ${reviewer}: ${formatValue(hold)}`;
}

function formatReasons(reasons: readonly unknown[]): string {
  const texts = reasons.map((reason) =>
    isRecord(reason) && typeof reason.kind === 'string' && typeof reason.detail === 'string'
      ? `${reason.detail} (${reason.kind})`
      : formatValue(reason),
  );
  return texts.length === 0 ? '' : `: ${texts.join('; ')}`;
}

/**
 * `cost` is the reported cost and `declared` is the fallback if none was reported, both in
 * millionths of a USD.
 */
function formatCost({ cost, declared, tokens, durationMs }: Body): string {
  const paid = cost ?? declared;
  const price =
    typeof paid === 'number'
      ? `$${(paid / 1e6).toFixed(2)}${cost === null ? ' as declared' : ''}`
      : 'an unknown cost';
  const used = typeof tokens === 'number' ? ` and ${tokens} tokens` : '';
  // 0 means that the host died before it could measure the duration.
  const took = durationMs === 0 ? 'was interrupted' : `took ${String(durationMs)} ms`;
  return `${took}, ${price}${used}`;
}

function formatFields(fields: readonly (readonly [string, unknown])[]): string {
  return fields
    .filter(([, value]) => value !== null)
    .map(([name, value]) => `${name} ${formatValue(value)}`)
    .join(', ');
}

function formatValue(value: unknown): string {
  if (Array.isArray(value)) {
    return value.length === 0 ? 'none' : `(${value.map(formatValue).join('; ')})`;
  }
  return isRecord(value) ? formatFields(Object.entries(value)) : String(value);
}

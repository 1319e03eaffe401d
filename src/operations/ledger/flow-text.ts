/**
 * Formats what a flow records about a message for `skein explain`: its waits, steps, approvals,
 * usage and outputs. In the stored entries, `took` is the type of the handled message, `said` lists
 * what the handler emitted, and `edition` is the agent's version.
 */
import { estimateSuffix } from '../../core/kernel/cost-estimate.ts';
import type { ErrorInfo } from '../../core/kernel/index.ts';
import type { ActivityOutcome } from '../../core/ports/index.ts';
import { CALLBACK_STEP } from '../../features/fleet/engine/client/callbacks.ts';
import { isSharedResult } from '../../features/fleet/engine/storage/payloads.ts';
import { readableValue } from '../../features/fleet/engine/storage/values.ts';

type Body = Readonly<Record<string, unknown>>;

const VALUE_CHARS_MAX = 200;
const EMITTED_MAX = 5;

/**
 * Formats a flow's decision entry. Entries have no type tag, so each branch recognizes one shape by
 * its fields, and its text shows what the shape means. Returns null for a decision of another
 * shape.
 */
export function formatFlowDecision(body: Body): string | null {
  const { agent, took, message, approval_id: approval, decision, by, comment } = body;
  if (typeof approval === 'string' && typeof decision === 'string') {
    const remark = typeof comment === 'string' && comment !== '' ? `: ${comment}` : '';
    return `${String(by)} ${decision === 'approve' ? 'approved' : 'rejected'} ${String(took)} (approval ${approval})${remark}`;
  }
  if (typeof approval === 'string' && typeof body['requested'] === 'string') {
    return `${String(took)} for agent ${String(agent)} waits for approval ${approval}: ${body['requested']}`;
  }
  if (typeof body['budget_exhausted'] === 'string') {
    return `the budget of ${body['budget_exhausted']} is exhausted`;
  }
  // The next shapes come from the fleet's mesh: the spending of an operation's members, a model's
  // translation of a sentence, a sector's signed report, and the start or end of a gather.
  if (typeof body['members_of'] === 'string') {
    return `the members of ${body['members_of']} ${formatUsage(body['usage'])[0] ?? 'used nothing'}`;
  }
  if (typeof body['translation'] === 'string') {
    const started = body['part'] === 'begin' ? 'began' : 'was denied';
    const outcome =
      body['part'] === 'end' ? (formatUsage(body['usage'])[0] ?? 'used nothing') : started;
    return `the translation of a sentence of ${String(body['from'])} by ${String(body['model'])} ${outcome}`;
  }
  if ('sector_report' in body) {
    return `sector/${(body['node'] as string | null) ?? 'local'} signed the replies of its members`;
  }
  if (typeof body['gather'] === 'string') {
    return `the gather ${body['gather']} of ${String(body['type'])} ${body['part'] === 'begin' ? 'began' : `ended: ${preview(body['counts'])}`}`;
  }
  if (typeof body['retired'] === 'boolean') {
    return `shard ${String(agent)} ${body['retired'] ? 'retires' : 'returns to service'}: ${String(body['why'])}`;
  }
  if (typeof body['scale'] === 'string') {
    const role = typeof body['role'] === 'string' ? ` for ${body['role']}` : '';
    return `shard ${String(agent)} ${body['scale']}s the instance ${String(body['instance'])}${role}: ${String(body['why'])}`;
  }
  if (typeof message !== 'string') return null;
  if (typeof body['sent_by'] === 'string') {
    return `message ${message} was sent by ${body['sent_by']}`;
  }
  if (typeof body['signal'] === 'string') {
    return `message ${message} received the signal ${body['signal']}${typeof by === 'string' ? ` from ${by}` : ''}`;
  }
  if (typeof body['cancelled'] === 'number') {
    return `message ${message} was cancelled${typeof by === 'string' ? ` by ${by}` : ''}`;
  }
  if (typeof agent !== 'string') return null;
  if (typeof body['note'] === 'string') {
    return `agent ${agent} (message ${message}): ${body['note']}`;
  }
  if (typeof body['discarded'] === 'string') {
    return `agent ${agent} discarded a signal (message ${message}): ${body['discarded']}`;
  }
  if (typeof body['unawaited'] === 'string') {
    return `agent ${agent} (message ${message}): ${body['unawaited']}`;
  }
  if (Array.isArray(body['on'])) {
    return `agent ${agent} waits for ${body['on'].join(', ')} (message ${message})`;
  }
  if (typeof body['started'] === 'string') {
    return `agent ${agent} (message ${message}) started ${String(body['type'])}: skein explain ${body['started']}`;
  }
  if (typeof body['resumed'] === 'string') {
    return `agent ${agent} resumed message ${message} from ${String(body['at'])}`;
  }
  if (Array.isArray(body['compensated'])) {
    return `agent ${agent} compensated message ${message}: ${body['compensated'].join(', ')}`;
  }
  const subject = `${String(took)} (message ${message})`;
  const thrown = body['error'] === undefined ? [] : [formatError(body['error'] as ErrorInfo)];
  if (typeof body['failed'] === 'string' && thrown.length > 0) {
    return `agent ${agent} failed attempt ${String(body['attempt'])} of ${subject}: ${thrown[0]}`;
  }
  if (typeof body['gave_up'] === 'string') {
    return [
      `agent ${agent} gave up on ${subject}: ${String(body['detail'])} (${body['gave_up']})`,
      ...thrown,
      ...formatUsage(body['usage']),
    ].join('; ');
  }
  return Array.isArray(body['said'])
    ? [
        `agent ${agent} completed ${subject}${typeof body['instance'] === 'string' ? ` on the instance ${body['instance']}` : ''}`,
        ...formatCompletion(body, body['said']),
      ].join('; ')
    : null;
}

/**
 * Formats the outcome of a handler's activity. Returns null if the caller's generic text is
 * sufficient. A refusal that has the field `ask` means that the policy requires an approval.
 */
export function formatFlowOutcome(outcome: ActivityOutcome): string | null {
  if (outcome.status === 'refused' && 'ask' in outcome) return 'held for approval';
  if (outcome.status !== 'done' || typeof outcome.value !== 'object' || outcome.value === null) {
    return null;
  }
  const { said, waiting, interrupted, result } = outcome.value as Body;
  if (waiting !== undefined) return 'suspended';
  if (interrupted !== undefined) return 'interrupted';
  if (!Array.isArray(said)) return null;
  const parts = said
    .slice(0, EMITTED_MAX)
    .map(({ type, data }: Body) => `emitted ${String(type)} ${preview(data)}`);
  if (said.length > EMITTED_MAX) parts.push(`and ${said.length - EMITTED_MAX} more`);
  if (result !== undefined && result !== null) parts.push(`returned ${preview(result)}`);
  return parts.length === 0 ? 'done' : `done: ${parts.join(', ')}`;
}

/**
 * Formats a request that a running handler sent to the flow, such as `store` for a step's result.
 * Returns null for a request that needs no line. A wait, for example, already has a ledger entry.
 */
export function formatHandlerRequest({
  do: action,
  kind,
  name,
  value,
  error,
  spend,
}: Body): string | null {
  // Both requests report spending. This `checkpoint` is a handler's commit while it still runs, not
  // a ledger checkpoint.
  if (action === 'spend' || action === 'checkpoint') return formatUsage(spend)[0] ?? null;
  if (action === 'call') return `called ${String(name)}`;
  if (action === 'pause' && error !== undefined) {
    return `step ${String(name)} failed, and is retried: ${preview((error as Body)['message'])}`;
  }
  if (action !== 'store') return null;
  const operation = `${String(kind)} ${String(name)}`;
  if (error !== undefined) {
    return `${operation} failed: ${preview((error as Body | null)?.['message'] ?? error)}`;
  }
  if (kind === 'step' && isSharedResult(value)) {
    return `${operation} returned ${previewText(String((value as Body)['text']))}, with null for large values of earlier steps`;
  }
  // A step's result is stored as JSON text or as a blob reference. The result of `CALLBACK_STEP` is
  // hidden, because it is the secret with which anyone could complete the callback.
  return value === undefined || name === CALLBACK_STEP
    ? `${operation} ended`
    : `${operation} returned ${typeof value === 'string' ? previewText(value) : preview(readableValue(value))}`;
}

/**
 * A step's result from its stored JSON text, without type annotations. Undefined if it is no such
 * text, as for a blob.
 */
export function stepResult(stored: unknown): unknown {
  try {
    return typeof stored === 'string' ? readableValue(JSON.parse(stored)) : undefined;
  } catch {
    return undefined;
  }
}

function previewText(stored: string): string {
  const result = stored.startsWith('{') ? stepResult(stored) : undefined;
  return result === undefined ? clip(stored) : preview(result);
}

/** Formats an error and its causes, each with its first stack frame outside Node. */
function formatError({ name, message, stack = '', cause }: ErrorInfo): string {
  const frame = stack.split('\n').find((line) => /^\s+at /.test(line) && !/[( ]node:/.test(line));
  const text = `${name}: ${clip(message)}${frame === undefined ? '' : ` ${frame.trim()}`}`;
  return cause === undefined ? text : `${text}, caused by ${formatError(cause)}`;
}

/**
 * The file's name and the line of an error's first stack frame outside Node and installed packages.
 */
export function throwSite({ stack = '' }: ErrorInfo): string | undefined {
  const frame = stack
    .split('\n')
    .find((line) => /^\s+at /.test(line) && !/[( ]node:|\/node_modules\//.test(line));
  const [, file, line] = /\/([^/?]+)(?:\?[^/]*)?:(\d+):\d+\)?$/.exec(frame ?? '') ?? [];
  return file === undefined ? undefined : `${file}:${line}`;
}

function formatCompletion(
  { tries, edition: version, steps, results, usage, said_count: count }: Body,
  emitted: readonly unknown[],
): readonly string[] {
  const more = typeof count === 'number' ? ` and ${count - emitted.length} more` : '';
  return [
    ...(typeof tries === 'number' && tries > 1 ? [`attempt ${tries}`] : []),
    ...(typeof version === 'string' ? [`version ${version}`] : []),
    ...(Array.isArray(steps) && steps.length > 0 ? [`steps ${steps.join(', ')}`] : []),
    ...formatResults(results),
    ...formatUsage(usage),
    ...(emitted.length > 0 ? [`emitted ${emitted.join(', ')}${more}`] : []),
  ];
}

/**
 * Formats the step results that are in the ledger, such as the ids of recalled memories. Most steps
 * do not put their result there.
 */
function formatResults(results: unknown): readonly string[] {
  return Array.isArray(results)
    ? results.map(({ step, value }: Body) => `${String(step)} returned ${preview(value)}`)
    : [];
}

export function formatUsage(usage: unknown): readonly string[] {
  const { tokens, usd, isEstimate } = (usage ?? {}) as Body;
  const parts = [
    ...(typeof tokens === 'number' && tokens > 0 ? [`${tokens} tokens`] : []),
    ...(typeof usd === 'number' && usd > 0
      ? [`$${Number(usd.toFixed(6))}${estimateSuffix({ isEstimate })}`]
      : []),
  ];
  return parts.length === 0 ? [] : [`used ${parts.join(' and ')}`];
}

export function preview(value: unknown): string {
  return clip(JSON.stringify(value) ?? 'null');
}

function clip(text: string): string {
  // Copy through a buffer: a plain slice would keep the whole payload in memory.
  return text.length <= VALUE_CHARS_MAX
    ? text
    : `${Buffer.from(text.slice(0, VALUE_CHARS_MAX)).toString()}… (${text.length} characters)`;
}

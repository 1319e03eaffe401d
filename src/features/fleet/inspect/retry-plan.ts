/**
 * Previews the retry of a dead letter of a fleet or flow: which finished steps it will skip, and
 * which it will repeat.
 */
import { basename } from 'node:path';
import { type DeadLetter, findFutileRetry } from '../../../core/contracts/host.ts';
import { FLOW_ACTOR, StepLog } from '../engine/core/index.ts';
import { readSteps, type RecordReader } from '../engine/inspection/open-messages.ts';
import type { FleetSource } from './source.ts';

export interface RetryPlan {
  /** The finished steps and calls that keep their results. */
  readonly keeps: readonly string[];
  /**
   * The steps and calls that run again under new idempotency keys. Null if all do, because no
   * results were kept.
   */
  readonly repeats: readonly string[] | null;
  /** All of this as a sentence. */
  readonly summary: string;
}

const NAMES_MAX = 12;

/**
 * Plans a retry. `host` is the name of the ledger that recorded the dead letter. `from` is the name
 * of the step to restart from, the empty string to restart from the beginning, or undefined to
 * continue after the finished steps.
 *
 * Returns null if the dead letter did not come from a handler of a fleet or flow. Returns a string
 * with the reason if it cannot be retried from `from`.
 */
export async function planRetry(
  open: () => Promise<FleetSource | null>,
  host: string,
  letter: DeadLetter,
  from?: string,
): Promise<RetryPlan | string | null> {
  // The kind `own` marks a message that was sent within the host. Only such a dead letter can come
  // from a handler.
  const isOfHandler =
    host.startsWith('host/flow/') &&
    letter.kind === 'own' &&
    letter.audience.includes(`/${FLOW_ACTOR}/`);
  const partition = isOfHandler
    ? (await open())?.partitions.find(({ ledger }) => ledger === host)
    : undefined;
  if (partition !== undefined) return readRetryPlan(partition, letter, from);
  return from === undefined || from === '' ? null : `${letter.key} has no steps`;
}

/**
 * Computes the plan from the stored steps. A dead letter has `resume` only if its steps were kept.
 * `isCompensating` means that the cancelled handler was running its undo actions, and `isMismatch`
 * that the stored steps did not match the handler's code.
 */
async function readRetryPlan(
  store: RecordReader,
  letter: DeadLetter,
  from: string | undefined,
): Promise<RetryPlan | string> {
  const { resume, key } = letter;
  if (resume === undefined) {
    if (from !== undefined && from !== '') {
      return `${key} has no stored steps, so it can only start again`;
    }
    return {
      keeps: [],
      repeats: null,
      summary:
        'It starts again with new idempotency keys: no steps were kept, so any that finished will repeat.',
    };
  }
  if (from !== undefined && resume.isCompensating === true) {
    return `${key} was cancelled, so a retry only finishes its compensations`;
  }
  const log = new StepLog();
  for (const entry of await readSteps(store, `${basename(letter.audience)}/${resume.message}`)) {
    log.add(entry);
  }
  const finished = log.finished();
  const stored = finished.map(({ name }) => name);
  // Simulate the retry: a `resumed` entry makes the log forget the step `from` and what follows it.
  if (from !== undefined && from !== '') log.add({ is: 'resumed', from });
  if (log.ambiguity !== null) return `in ${key}, ${log.ambiguity}`;
  if (log.unknownStep !== null) {
    return `${key} has no step ${JSON.stringify(from)}: it has finished ${formatStepNames(stored)}`;
  }
  const remaining = new Set(from === '' ? [] : log.finished());
  const keeps = [...remaining].map(({ name }) => name);
  const repeats = finished.filter((one) => !remaining.has(one)).map(({ name }) => name);
  const kept = keeps.length === 0 ? '' : ` It keeps ${formatStepNames(keeps)}.`;
  if (from !== undefined) {
    const start = from === '' ? 'starts again' : `starts from ${JSON.stringify(from)}`;
    return {
      keeps,
      repeats,
      summary: `It ${start}, and repeats ${formatStepNames(repeats)} under new idempotency keys.${kept}`,
    };
  }
  const futile = findFutileRetry(letter, from);
  if (futile !== null) return { keeps, repeats, summary: `It is refused, because ${futile}.` };
  if (resume.isMismatch === true) {
    const summary = `Its steps did not match the handler. If they still do not, it starts again and repeats ${formatStepNames(stored)} under new idempotency keys.`;
    return { keeps: [], repeats: stored, summary };
  }
  const where =
    resume.step === undefined
      ? 'after its last finished step'
      : `at ${JSON.stringify(resume.step)}`;
  return {
    keeps,
    repeats,
    summary: `It continues ${where}, and repeats nothing that has finished.${kept}`,
  };
}

function formatStepNames(names: readonly string[]): string {
  if (names.length === 0) return 'no step';
  const more = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : '';
  return (
    names
      .slice(0, NAMES_MAX)
      .map((name) => JSON.stringify(name))
      .join(', ') + more
  );
}

/**
 * Reads from a flow's journal each run that completed a message, with everything that its handler
 * was given, for `replayFlow`.
 */
import type { CommitsPage, History } from '../../../../core/ports/history.ts';
import { fromHistory } from '../../../../runtime/embedded/store/history/history.ts';
import { type AgentPayload, FLOW_ACTOR, type Completed } from '../core/index.ts';
import { isCompletion, Recording } from './recording.ts';

const LOOK_BACK_MS_MIN = 1000;
const LOOK_BACK_GROWTH = 8;

/** A recorded run: its input (`payload`) and its outcome (`said`). */
export interface Completion {
  readonly agent: string;
  readonly payload: AgentPayload;
  readonly idempotencyKey: string;
  readonly said: Completed;
}

export interface CompletionQuery {
  readonly agents: ReadonlySet<string>;
  readonly from: number;
  readonly to: number;
  readonly prunedBefore: number;
}

/**
 * Yields the completions in a time range, and null for a run whose input is no longer in the
 * journal. The state and steps of a run may have been written long before the range, so the scan
 * starts earlier and earlier until it covers them all.
 */
export async function* readCompletions(
  history: History,
  query: CompletionQuery,
): AsyncGenerator<Completion | null> {
  let start = query.from;
  for (
    let lookBackMs = LOOK_BACK_MS_MIN;
    start > 0 && (await lacksInput(history, query, start));
    lookBackMs *= LOOK_BACK_GROWTH
  ) {
    start = start < query.prunedBefore ? 0 : Math.max(0, query.from - lookBackMs);
  }
  yield* scan(history, query, start);
}

async function lacksInput(
  history: History,
  query: CompletionQuery,
  start: number,
): Promise<boolean> {
  for await (const completion of scan(history, query, start)) if (completion === null) return true;
  return false;
}

/**
 * Reads the journal from `start`, and yields the completions between `from` and `to`. On the way, a
 * `Recording` collects the states and step logs from which each handler's input is rebuilt. The key
 * of a message starts with `<agent>/`.
 */
async function* scan(
  history: History,
  { agents, from, to, prunedBefore }: CompletionQuery,
  start: number,
): AsyncGenerator<Completion | null> {
  const isChosen = (key: string): boolean => agents.has(key.slice(0, key.indexOf('/')));
  /**
   * The stored intents of the running activities, by key. An intent has the handler's payload, and
   * is committed before the outcome.
   */
  const runningActivities = new Map<string, string>();
  let recording = new Recording();
  let last = { incarnation: 0, sequence: 0, at: 0 };

  for await (const { incarnation, sequence, inputs, writes } of readCommits(history, start, to)) {
    const isContiguous =
      incarnation === last.incarnation
        ? sequence === last.sequence + 1
        : sequence === 1 && last.at >= prunedBefore;
    if (!isContiguous) {
      // There is a gap in the journal, and the missing commits may have replaced what is known so
      // far.
      recording = new Recording();
      runningActivities.clear();
    }
    last = { incarnation, sequence, at: inputs.at(-1)?.at ?? last.at };

    for (const { room: actor, input, at } of inputs) {
      if (at >= to) return;
      if (at < from || actor !== FLOW_ACTOR || input.kind !== 'activity' || !isChosen(input.key)) {
        continue;
      }
      if (input.outcome.status !== 'done' || !isCompletion(input.outcome.value)) continue;
      const agent = input.key.slice(0, input.key.indexOf('/'));
      const outcome = input.outcome.value;
      const intent = JSON.parse(runningActivities.get(input.key) ?? 'null') as Pick<
        Completion,
        'payload' | 'idempotencyKey'
      > | null;
      // A compensating run only undoes finished steps.
      if (intent?.payload.compensating === true) continue;
      const payload =
        intent === null ? null : recording.rebuildInput(agent, intent.payload, outcome);
      yield payload === null
        ? null
        : { agent, payload, idempotencyKey: intent!.idempotencyKey, said: outcome };
    }

    for (const { actor, table, key, value } of writes) {
      const item = key.slice(FLOW_ACTOR.length + 1);
      if (actor !== 'host' || table !== 'activity' || !isChosen(item)) continue;
      if (value === null) runningActivities.delete(item);
      else runningActivities.set(item, value);
    }
    recording.feed(writes.filter(({ key }) => isChosen(key)));
  }
}

async function* readCommits(
  history: History,
  from: number,
  to: number,
): AsyncGenerator<CommitsPage['commits'][number]> {
  let cursor: string | null = null;
  do {
    const after: string | null = cursor;
    const page: CommitsPage = await fromHistory((done) =>
      history.commits({ from, to }, after, done),
    );
    yield* page.commits;
    cursor = page.cursor;
  } while (cursor !== null);
}

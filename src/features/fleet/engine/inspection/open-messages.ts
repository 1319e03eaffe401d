/**
 * Checks whether the unfinished messages of a stored flow can continue under new code. Each handler
 * is replayed through its stored steps, and starts no new operation.
 */
import { type Json, errorMessage } from '../../../../core/kernel/index.ts';
import type { StoreQuery } from '../../../../core/ports/index.ts';
import { recordValue } from '../../../../core/ports/tables.ts';
import type { Blobs } from '../../../../runtime/embedded/index.ts';
import { possibleOwners } from '../../../../migrations/features/fleet/engine/core/unhashed-states.ts';
import type { Agent } from '../definition/agent.ts';
import {
  type AgentPayload,
  FLOW_ACTOR,
  isSystemAgent,
  ITEM_TABLE,
  type ItemRecord,
  decodeMessageRecord,
  PAYLOAD_TABLE,
  shardRequestKey,
  STATE_TABLE,
  type StatePart,
  statePrefix,
  STEP_TABLE,
  type StepEntry,
} from '../core/index.ts';
import { offlineBlobs } from '../testing/offline.ts';
import type { RunIo } from '../execution/run-services.ts';
import { readStoredInput } from '../execution/stored-input.ts';

const PAGE = 1_000;
const CHECK_MS_MAX = 30_000;

type Row = { readonly key: string; readonly value: Json };

export interface RecordReader {
  records(query: StoreQuery): Promise<readonly Row[]>;
}

export interface OpenMessageStore extends RecordReader {
  /** `<realm>/<host>`, the prefix of the flow's idempotency keys. */
  readonly host: string;
  readonly blobs: Pick<Blobs, 'get'>;
}

/** An open message that would fail under the code that was tested. */
export interface OpenDifference {
  /** The agent's name. */
  readonly agent: string;
  /** The type of the message. */
  readonly type: string;
  /** The id of the message. */
  readonly message: string;
  /** Why it would fail. */
  readonly error: string;
}

export interface OpenMessagesChecked {
  readonly open: number;
  readonly failing: readonly OpenDifference[];
}

type Services = Pick<RunIo, 'services' | 'systemOutputs' | 'strictReplay'>;

/**
 * Checks every open (unfinished) message. `hasAllAgents` decides what happens to a message for an
 * agent that is not in `agents`. If true, the message counts as a failure, because it would keep
 * the flow from opening. If false, it is skipped.
 */
export async function checkOpenMessages(
  store: OpenMessageStore,
  agents: readonly Agent[],
  services: Services,
  hasAllAgents: boolean,
): Promise<OpenMessagesChecked> {
  const known = new Map(agents.map((agent) => [agent.plan.name, agent]));
  const failing: OpenDifference[] = [];
  let open = 0;
  for await (const { key, value } of scanTable(store, ITEM_TABLE, '')) {
    const record = recordValue(ITEM_TABLE, value);
    const agent = known.get(record.agent);
    // `remote` marks a placeholder for a message that another partition handles.
    if (
      isSystemAgent(record.agent) ||
      record.remote !== undefined ||
      (agent === undefined && !hasAllAgents)
    ) {
      continue;
    }
    open += 1;
    const error = await findProblem(store, key, record, agent, services);
    if (error !== null) {
      failing.push({
        agent: record.agent,
        type: record.type,
        message: key.slice(key.indexOf('/') + 1),
        error,
      });
    }
  }
  return { open, failing };
}

export async function readSteps(store: RecordReader, itemKey: string): Promise<StepEntry[]> {
  return (await readValues(store, STEP_TABLE, `${itemKey}/`)) as unknown as StepEntry[];
}

/**
 * Replays one message, and returns why it would fail, or null. A message without stored steps
 * (`log`), or of an at-most-once agent, is only parsed.
 */
async function findProblem(
  store: OpenMessageStore,
  key: string,
  record: ItemRecord,
  agent: Agent | undefined,
  services: Services,
): Promise<string | null> {
  // Version 1 of the record format, whose messages have no steps.
  if (record.type === undefined) return null;
  if (agent === undefined) return `the code has no agent ${record.agent}`;
  if (!agent.plan.inputs.some(({ type }) => type === record.type)) {
    return `${record.agent} no longer receives ${record.type}`;
  }
  const payload = await readPayload(store, key, record, agent);
  if (payload === null) return null;
  const isReplayed = record.log !== undefined && agent.plan.kind !== 'once';
  const stop = new AbortController();
  const io = {
    ...services,
    idempotencyKey: `${store.host}/${FLOW_ACTOR}/${key}/1`,
    signal: stop.signal,
    blobs: offlineBlobs(store.blobs),
    isCheck: true,
  };
  const { promise: timedOut, reject } = Promise.withResolvers<never>();
  const timer = setTimeout(
    reject,
    CHECK_MS_MAX,
    new Error(`the handler did not reach its stored steps within ${CHECK_MS_MAX / 1000} s`),
  );
  try {
    await readStoredInput(agent.plan, payload.message, store.blobs);
    if (isReplayed) await Promise.race([agent.run(payload, io), timedOut]);
    return null;
  } catch (error) {
    // A running flow may have finished the message while its records were being read.
    return (await readMessage(store, key)) === undefined ? null : errorMessage(error);
  } finally {
    clearTimeout(timer);
    stop.abort();
  }
}

/**
 * Rebuilds the handler's input from the stored records: the message, the state of its ordering key,
 * and its steps. Returns null if the message has finished meanwhile.
 */
async function readPayload(
  store: RecordReader,
  key: string,
  record: ItemRecord,
  { plan }: Agent,
): Promise<AgentPayload | null> {
  const stored = await readMessage(store, key);
  if (stored === undefined) return null;
  // `named`, `restart` and `repeat` determine the idempotency keys of the steps.
  const { now = record.from, run = 1, edition: version, named, restart, repeat } = record;
  const lane = plan.order === 'all' ? 'all' : record.orderingKey;
  let state: Json[] = [];
  for (const owner of lane === undefined ? [] : possibleOwners(plan.name, lane)) {
    if (state.length === 0) state = await readValues(store, STATE_TABLE, statePrefix(owner));
  }
  const message = decodeMessageRecord(stored);
  const requestKey =
    plan.isShard === true
      ? shardRequestKey(record.caller?.key ?? record.owner, message)
      : undefined;
  const optional = Object.entries({
    edition: version && plan.canary?.version,
    named,
    restart,
    repeat,
    requestKey,
  }).filter(([, one]) => one !== undefined);
  // `unlisted` counts the failed attempts that were dropped from `tries`.
  const attempt = record.tries.length + (record.unlisted ?? 0) + 1;
  const steps = await readSteps(store, key);
  return {
    message,
    now,
    attempt,
    run,
    stateParts: state as unknown as StatePart[],
    steps,
    ...Object.fromEntries(optional),
  };
}

async function readMessage(store: RecordReader, key: string): Promise<Json | undefined> {
  return (await store.records({ actor: FLOW_ACTOR, table: PAYLOAD_TABLE, keys: [key] }))[0]?.value;
}

async function readValues(store: RecordReader, table: string, prefix: string): Promise<Json[]> {
  const values: Json[] = [];
  for await (const { value } of scanTable(store, table, prefix)) values.push(value);
  return values;
}

async function* scanTable(store: RecordReader, table: string, prefix: string): AsyncGenerator<Row> {
  for (let position = {}; ;) {
    const page = await store.records({
      actor: FLOW_ACTOR,
      table,
      prefix,
      limit: PAGE,
      ...position,
    });
    yield* page;
    if (page.length < PAGE) return;
    position = { after: page.at(-1)!.key };
  }
}

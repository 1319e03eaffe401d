/** Turns the stored data of a user's export into plain sections that the user can read. */
import { parseJson } from '../../../core/kernel/parse-json.ts';
import { DEAD_TABLE } from '../../../core/contracts/host.ts';
import { canonicalJson, getField, isPlainObject, type Json } from '../../../core/kernel/index.ts';
import { recordValue, type TableValue } from '../../../core/ports/tables.ts';
import { CALLBACK_STEP } from '../engine/client/callbacks.ts';
import * as flow from '../engine/core/index.ts';
import { readableValue } from '../engine/storage/values.ts';
import type { StoredSchedule } from '../schedules/stored-schedules.ts';
import type { MessageOutcome, UserReport } from './report-types.ts';
import type { ExportedRecord, UserExport, ExportedSignal } from './types.ts';

type Stored = Omit<UserExport, 'user' | 'report' | 'unreached'>;
type Fields = Readonly<Record<string, Json | undefined>>;

const MODEL_STEPS: ReadonlySet<string> = new Set(['model', 'embedding', 'image']);

export function buildReport(stored: Stored, signals: readonly ExportedSignal[]): UserReport {
  const values = <Table extends string>(table: Table): TableValue<Table>[] =>
    (stored.records[table] ?? []).map(({ value }) => recordValue(table, value));
  const entries = stored.entries as unknown as readonly {
    readonly time: number;
    readonly body: Fields;
  }[];
  const states = stored.states.map(({ key, value }) => ({
    agent: key.split('/')[0]!,
    value: readableValue(value) as Json,
  }));
  return {
    messages: describeMessages(stored),
    signals: distinctSignals(signals).map(({ time, message, name, data }) => ({
      time: time === null ? null : iso(time),
      message,
      name: name.startsWith(flow.CALLBACK_PREFIX) ? 'callback' : name,
      data: readableValue(data) as Json,
    })),
    searches: (stored.inputs as readonly Fields[]).flatMap(({ do: action, name, key, input }) =>
      action === 'note' && name === 'recall' && typeof input === 'string'
        ? [{ message: (key as string).slice(-32), query: parseText(input) }]
        : [],
    ),
    outputs: values(flow.OUTPUT_TABLE).map(({ message: { time, type, data } }) => ({
      time: iso(time),
      type,
      data,
    })),
    failures: values(DEAD_TABLE).map(({ at, type, detail }) => ({
      time: iso(at),
      type,
      error: detail,
    })),
    states: states.filter(({ agent }) => agent !== flow.SCHEDULES_AGENT),
    schedules: states
      .flatMap(({ agent, value }) =>
        agent === flow.SCHEDULES_AGENT ? [value as unknown as StoredSchedule] : [],
      )
      .map(({ name, cron, timeZone, paused, type, data }) => ({
        name,
        cron,
        timeZone,
        paused,
        type,
        data,
      }))
      .toSorted((a, b) => (a.name < b.name ? -1 : 1)),
    memories: stored.memories.map(({ at, text, status, tags }) => ({
      time: iso(at),
      text,
      status,
      tags,
    })),
    approvals: entries.flatMap(
      ({ time, body: { approval_id: id, message, decision = 'requested', comment } }) =>
        id === undefined
          ? []
          : [
              {
                time: iso(time),
                message: message as string,
                decision: decision as string,
                ...(typeof comment === 'string' && comment !== '' && { comment }),
              },
            ],
    ),
    spending: sumSpending(values(flow.USER_SPENDING_TABLE), entries),
    queued: (stored.queued as readonly Fields[]).map(({ type, data = null }) => ({
      type: type as string,
      data,
    })),
  };
}

/**
 * The ledger has the cost of a message only once it has ended, but may reach back further than the
 * daily records.
 */
function sumSpending(
  days: readonly flow.SpendingRecord[],
  entries: readonly { readonly body: Fields }[],
): UserReport['spending'] {
  const usages = entries.flatMap(({ body }) =>
    'said' in body || 'gave_up' in body || 'caller' in body ? [body['usage']] : [],
  );
  const ended = (field: string): number =>
    usages.reduce<number>((sum, one) => sum + Number(getField(one, field) ?? 0), 0);
  const daily = (field: 'tokens' | 'nanoUsd'): number =>
    days.reduce((sum, day) => sum + day[field], 0);
  return {
    tokens: Math.max(daily('tokens'), ended('tokens')),
    usd: Math.max(daily('nanoUsd'), Math.round(ended('usd') * 1e9)) / 1e9,
  };
}

function describeMessages({ messages, records }: Stored): UserReport['messages'] {
  // The key of a result starts with its message's id. The other keys start with the agent.
  const byMessage = (table: string, segment: number): Map<string, ExportedRecord[]> =>
    Map.groupBy(records[table] ?? [], ({ key }) => key.split('/')[segment]!);
  const steps = byMessage('step', 1);
  const chunks = byMessage('chunk', 1);
  const results = byMessage('result', 0);
  // The turns of a chat outlive the history that has their messages. Their streams have both the
  // question and the answer.
  const known = new Set<string>(messages.map(({ id }) => id));
  const turns = [...byMessage(flow.VIEW_TABLE, 0)].flatMap(([id, views]) => {
    const view = views
      .map(({ value }) => recordValue(flow.VIEW_TABLE, value))
      .find((value) => typeof value !== 'string');
    return view === undefined || known.has(id) || !chunks.has(id)
      ? []
      : [{ id, time: view.time, type: view.type, data: null }];
  });
  return [...turns.toSorted((a, b) => a.time - b.time), ...messages]
    .filter(({ type }) => type !== 'skein.intent.learn.v1')
    .map(({ id, time, type, data }) => {
      const sections = {
        steps: (steps.get(id) ?? []).flatMap(describeStep),
        // An entry of a stream's batch is the position of its operation, followed by the chunk if
        // it has one.
        stream: (chunks.get(id) ?? []).flatMap(({ value }) =>
          (parseText(value) as Json[][]).flatMap((entry) => entry.slice(1)),
        ),
        answers: (results.get(id) ?? []).map(({ value }) =>
          describeEnding(recordValue(flow.RESULT_TABLE, value)),
        ),
      };
      return {
        id,
        time: iso(time),
        type,
        data,
        ...Object.fromEntries(Object.entries(sections).filter(([, list]) => list.length > 0)),
      };
    });
}

function describeStep({
  key,
  value,
}: ExportedRecord): (MessageOutcome & { readonly name: string })[] {
  const step = recordValue(flow.STEP_TABLE, value);
  if (step.is === 'part') return [{ name: 'callAll', ...describeEnding(step) }];
  if (
    step.is !== 'ended' ||
    flow.isSystemAgent(key.split('/')[0]!) ||
    (step.kind !== 'step' && step.kind !== 'call')
  ) {
    return [];
  }
  if (step.kind === 'call') return [{ name: step.name, ...describeEnding(step) }];
  // These two store only a secret and the ids of memories.
  if (step.name === CALLBACK_STEP || step.name === 'recall') return [];
  const outcome = describeEnding({ ...step, value: parseText(step.value ?? null) });
  return [{ name: step.name, ...(MODEL_STEPS.has(step.name) ? withoutHeaders(outcome) : outcome) }];
}

/**
 * A provider's HTTP headers describe the operator's account, such as its organization and rate
 * limits, and not the user.
 */
function withoutHeaders(outcome: MessageOutcome): MessageOutcome {
  const response = getField(outcome.result, 'response');
  if (!isPlainObject(response)) return outcome;
  const { headers: _, ...metadata } = response;
  return { result: { ...(outcome.result as object), response: metadata as Json } };
}

function describeEnding({ value = null, error }: flow.Ending): MessageOutcome {
  return error === undefined ? { result: readableValue(value) as Json } : { error: error.message };
}

/** Keeps each sending once, and a later copy only if pruning has removed the sending. */
function distinctSignals(signals: readonly ExportedSignal[]): ExportedSignal[] {
  const sent = new Map(
    signals.flatMap((one) => (one.origin === null ? [] : [[one.origin, one] as const])),
  );
  const known = new Set(Array.from(sent.values(), ({ data }) => canonicalJson(data)));
  const copies = signals.filter(
    ({ origin, data }) => origin === null && !known.has(canonicalJson(data)),
  );
  const orphans = new Map(copies.map((one) => [canonicalJson([one.message, one.data]), one]));
  return [...orphans.values(), ...sent.values()].toSorted((a, b) => (a.time ?? 0) - (b.time ?? 0));
}

/** Step results and batches are stored as JSON text. Any other value is returned as it is. */
function parseText(text: Json): Json {
  return typeof text === 'string' ? (parseJson(text, text) as Json) : text;
}

function iso(time: number): string {
  return new Date(time).toISOString();
}

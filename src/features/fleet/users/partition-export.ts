/**
 * Collects a user's data in one partition for `exportUser`, with large payloads and agent states
 * loaded from their blobs. `UserData` finds the data in the journal (`rows`), the current records
 * and the ledger (`entries`). Only data with the relation `own` or `signal` is exported.
 * `unreached` lists notes about what is left out.
 */
import { canonicalJson, getField, isPlainObject, type Json } from '../../../core/kernel/index.ts';
import type { RecordWrite } from '../../../core/ports/index.ts';
import { parseRecordValue } from '../../../core/ports/tables.ts';
import { decodeLedgerHeader } from '../../../core/protocol/ledger.ts';
import { referencedBlob } from '../../../core/protocol/stored-payload.ts';
import type { ErasableStore } from '../../../runtime/embedded/store/erasable.ts';
import {
  type JournalPartContent,
  partContents,
} from '../../../runtime/embedded/store/history/journal-parts.ts';
import {
  decodeMessageRecord,
  isSharedResult,
  parseStepKey,
  PAYLOAD_TABLE,
  SharedValuesByItem,
  STATE_TABLE,
  STEP_TABLE,
} from '../engine/core/index.ts';
import { loadPayload } from '../engine/storage/payloads.ts';
import { readState } from '../engine/storage/state-text.ts';
import { findEnvelope } from './ownership.ts';
import { findSignal } from './signals.ts';
import { findMessageTable, MESSAGE_TABLES } from './tables.ts';
import { loadSignal } from './traces.ts';
import type { ExportedRecord, UserExport, PartitionExport, ExportedSignal } from './types.ts';
import { UNINDEXED, type UserData } from './user-data.ts';

const PAYLOAD_FIELDS = [
  'data',
  'value',
  'result',
  'text',
  'message',
  'input',
  'envelope',
  'outcome',
];

/**
 * The order of the passes matters. The journal comes first, because scanning it finds the ids of
 * unindexed messages, which the later passes need. The current records then replace the journal's
 * older versions of them.
 */
export async function exportPartition(
  store: ErasableStore,
  data: UserData,
): Promise<PartitionExport> {
  const collector = new Collector(store, data);
  for await (const row of data.rows()) {
    let time: number | null = null;
    for (const content of partContents(row, store.cipher)) {
      if ('input' in content) time = content.input.at;
      await collector.add(content, time);
    }
  }
  for await (const [write] of data.records(MESSAGE_TABLES)) {
    await collector.add({ write, index: 0 }, null);
  }
  for await (const write of data.keyedRecords()) collector.addRecord(write);
  const { messages, records } = await collector.loadRecords();
  const entries: Json[] = [];
  for await (const { header, body, relation } of data.entries()) {
    const { kind, time } = decodeLedgerHeader(header)!;
    if (relation === 'own') entries.push({ kind, time, body });
  }
  const { states, unreached } = await exportStates(store, data);
  return {
    messages,
    records,
    inputs: collector.readableInputs(),
    entries,
    signals: collector.signals,
    states,
    unreached: (await data.everHadUnindexed()) ? [...unreached, UNINDEXED] : unreached,
  };
}

/** Accumulates the user's records, actor inputs and signals over the passes of an export. */
class Collector {
  readonly signals: ExportedSignal[] = [];
  readonly #store: ErasableStore;
  readonly #data: UserData;
  readonly #inputs: Json[] = [];
  /** The last value seen of each record, by `<table>/<key>`. */
  readonly #writes = new Map<string, RecordWrite>();
  readonly #sharedValues = new SharedValuesByItem();
  /**
   * The readable form of each result that refers to earlier steps, by `resultName`. The journal's
   * inputs repeat those results.
   */
  readonly #results = new Map<string, unknown>();

  constructor(store: ErasableStore, data: UserData) {
    this.#store = store;
    this.#data = data;
  }

  /**
   * Adds the content if it is the user's. It is a record's `write`, an actor's `input`, or one
   * `element` of an input's batch.
   */
  async add(content: JournalPartContent, time: number | null): Promise<void> {
    const relation = this.#data.relationToUser(content);
    if (relation !== 'own' && relation !== 'signal') return;
    const copy = findSignal(content);
    if (copy !== null) {
      const signal = await loadSignal(this.#store, copy);
      // The copy is stored with the message whose handler sends it.
      const isOutgoing = signal.stage === 'sending';
      // Another user's signal to one of their messages is that user's.
      if (!isOutgoing && this.#data.signals.isOfOther(signal)) return;
      const origin = findEnvelope(content)?.id ?? (isOutgoing ? operationName(content) : null);
      this.signals.push({
        origin,
        time,
        message: signal.message,
        name: signal.name,
        data: signal.data,
      });
    }
    if (relation === 'signal') return;
    if ('write' in content) return this.addRecord(content.write);
    const input = 'input' in content ? content.input.input : content.element;
    this.#inputs.push(await inlineBlobs(this.#store, withoutState(input)));
  }

  addRecord(write: RecordWrite): void {
    const { table, key, value } = write;
    if (
      value === null ||
      table === STATE_TABLE ||
      findMessageTable(write)?.isExported === false ||
      isStepMarker(write)
    ) {
      return;
    }
    if (table !== STEP_TABLE) return void this.#writes.set(`${table}/${key}`, write);
    const [item, index] = parseStepKey(key);
    const stored = parseRecordValue(STEP_TABLE, value);
    const step = this.#sharedValues.restoreReadably(item, index, stored);
    if (step !== stored) this.#results.set(resultName(item, stored), getField(step, 'value'));
    this.#writes.set(`${write.table}/${key}`, { ...write, value: JSON.stringify(step) });
  }

  /** Loads the blobs of the collected records, and separates the messages from the rest. */
  async loadRecords(): Promise<Pick<UserExport, 'messages' | 'records'>> {
    const messages: UserExport['messages'][number][] = [];
    const records: Record<string, ExportedRecord[]> = {};
    for (const { table, key, value } of this.#writes.values()) {
      const stored = JSON.parse(value!) as Json;
      const whole = await inlineBlobs(
        this.#store,
        table === PAYLOAD_TABLE ? decodeMessageRecord(stored) : stored,
      );
      const { id, type, time, data: payload } = whole as unknown as UserExport['messages'][number];
      if (table === PAYLOAD_TABLE) messages.push({ id, type, time, data: payload });
      else (records[table] ??= []).push({ key, value: whole });
    }
    return { messages, records };
  }

  /**
   * The inputs, with step results in their readable form. Call it after adding all records, which
   * supply that form.
   */
  readableInputs(): Json[] {
    return this.#inputs.map((input) => {
      const [action, kind, key, value] = ['do', 'kind', 'key', 'value'].map((field) =>
        getField(input, field),
      );
      if (action !== 'store' || kind !== 'step' || !isSharedResult(value)) return input;
      // A result that came too late has no entry in the log.
      return {
        ...(input as object),
        value: this.#results.get(resultName(String(key), input)) ?? getField(value, 'text'),
      } as Json;
    });
  }
}

/** Identifies a handler's operation by the key of its item and its position in the handler. */
function operationName(content: JournalPartContent): string | null {
  return 'element' in content
    ? JSON.stringify([content.element['key'], content.element['at']])
    : null;
}

function resultName(item: string, step: unknown): string {
  return `${item} ${canonicalJson(getField(step, 'value'))}`;
}

async function exportStates(
  store: ErasableStore,
  data: UserData,
): Promise<Pick<UserExport, 'states' | 'unreached'>> {
  const states: ExportedRecord[] = [];
  const unreached: string[] = [];
  for (const state of await data.states()) {
    const { owner, parts } = state;
    if (!(await data.isOwnState(state))) {
      unreached.push(
        `a state of the agent ${owner.split('/')[0]} is left out, because it is an entity, or messages of others have written it too`,
      );
    } else {
      const { text } = await readState(
        store.blobs,
        parts.map(({ value }) => parseRecordValue(STATE_TABLE, value)),
        `the state of ${owner}`,
      );
      states.push({ key: owner, value: JSON.parse(text ?? 'null') as Json });
    }
  }
  return { states, unreached };
}

/**
 * Whether a record is an entry of a step log that only marks progress, and has no result or error.
 */
function isStepMarker({ table, value }: RecordWrite): boolean {
  return (
    table === 'step' &&
    !['ended', 'part', 'paused'].includes((JSON.parse(value!) as { readonly is: string }).is)
  );
}

/**
 * Removes the agent's new state from a handler's outcome, since that state may be shared with other
 * users.
 */
function withoutState(input: object): unknown {
  const {
    state: _,
    outcome,
    ...others
  } = input as { readonly state?: unknown; readonly outcome?: { readonly value?: object } };
  if (outcome === undefined) return others;
  return {
    ...others,
    outcome: outcome.value == null ? outcome : { ...outcome, value: withoutState(outcome.value) },
  };
}

/**
 * Replaces blob references with their content. It follows only Skein's own fields and stops at a
 * payload, so that a user's data cannot refer to another user's blob.
 */
async function inlineBlobs(
  store: ErasableStore,
  stored: unknown,
  isPayload = false,
): Promise<Json> {
  const value = stored as Json;
  if (referencedBlob(value) !== null) {
    return loadPayload(store.blobs, value, 'a payload of the user');
  }
  if (isPayload || !isPlainObject(value)) return value;
  const whole = { ...value } as Record<string, Json>;
  for (const field of PAYLOAD_FIELDS.filter((name) => Object.hasOwn(whole, name))) {
    // Next to a `status`, `value` is a handler's outcome, which has Skein's own fields, and not a
    // user's payload.
    const isOutcome = field === 'value' && 'status' in whole;
    whole[field] = await inlineBlobs(
      store,
      whole[field],
      ['data', 'value', 'result', 'text'].includes(field) && !isOutcome,
    );
  }
  return whole;
}

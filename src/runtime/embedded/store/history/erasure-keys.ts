/**
 * The keys under which the history index lists a fleet's journal rows, so that an erasure or an
 * export reads only the blocks that can concern its user. A row's keys are:
 *
 * - the ids of the messages that its inputs and writes are about
 * - the hashes of the users and agent states that they name
 * - `SIGNAL_KEY`, if it may have a signal. Only a signal's contract tells whose it is, and that may
 *   be declared later.
 * - `unlinkedKey(type)`, if it has an envelope that the commit has linked to no user. Its contract
 *   may name one later.
 *
 * Only Skein's own fields are read, because the index outlives an erasure and must have no hash of
 * a payload. The keys must cover everything by which `src/features/fleet/users/user-data.ts`
 * relates data to a user. They are part of the stored format: to add a kind of key, change
 * `COMPLETE_MARKS` too.
 */
import { getField } from '../../../../core/kernel/copy.ts';
import { hashStateOwner } from '../../../../core/kernel/hash.ts';
import { isId } from '../../../../core/kernel/id.ts';
import type { JournalInput } from '../../../../core/ports/index.ts';
import type { StoreCipher } from '../../crypto/store-cipher.ts';
import { eachPackedWrite } from '../packing.ts';
import { asBuffer } from './history-blocks.ts';
import { type Inputs, type JournalRow, parseInputs } from './journal-rows.ts';

/**
 * A block that is indexed under both of these has all of its erasure keys. Any other block must be
 * read. There are two, because one hash could be in a block by chance.
 */
export const COMPLETE_MARKS: readonly [string, string] = ['#erasure keys 1a', '#erasure keys 1b'];
export const SIGNAL_KEY = '#signal';
/** Stands for the type of an unlinked envelope whose session names its user. */
export const ANY_TYPE = '*';
/** The tables whose records name their message in the value. */
export const VALUE_TABLES: ReadonlySet<string> = new Set([
  'breaker',
  'event',
  'outbound',
  'output',
  'outbox',
  'dead',
]);

const ID_CHARS = 32;
const HASH_CHARS = 40;
const HEX_RUNS = /[0-9a-f]{32,}/g;
const LEDGER_USERS = /(?<="user":")[0-9a-f]{40}(?=")/g;
const LINK_KEY = /^user\/\w+\/message\//;

export function unlinkedKey(type: string): string {
  return `#unlinked ${type}`;
}

/** Adds the keys of a whole row, whose inputs are decrypted. Throws if the row is damaged. */
export function addErasureKeys(
  row: JournalRow,
  keys: Set<string>,
  cipher?: StoreCipher | null,
  { inputs }: Inputs = parseInputs(row),
): void {
  if (asBuffer(row.inputs).includes('signal') || asBuffer(row.writes).includes('signal')) {
    keys.add(SIGNAL_KEY);
  }

  const envelopes: unknown[] = [];
  for (const { input } of inputs) addInput(input, keys, envelopes);

  const linked = new Set<unknown>();
  eachPackedWrite(row.writes, (table, key, readValue) => {
    if (table === 'seen') return; // hashes of idempotency keys, which would only enlarge the index
    if (table === 'user' && LINK_KEY.test(key)) linked.add(key.slice(-ID_CHARS));
    const text = VALUE_TABLES.has(table) ? readValue() : null;
    const value: unknown = text === null ? null : JSON.parse(cipher?.decrypt(text) ?? text);
    addRecord(table, key, value, keys);
    const letter = table === 'dead' ? getField(value, 'bytes') : null;
    if (typeof letter === 'string') envelopes.push(JSON.parse(letter));
  });

  for (const envelope of envelopes) {
    if (linked.has(getField(envelope, 'id'))) continue;
    keys.add(unlinkedKey(String(getField(envelope, 'type'))));
    // A session has its user as a JSON string.
    if (String(getField(envelope, 'session')).includes('"')) keys.add(unlinkedKey(ANY_TYPE));
  }
}

/** Adds the hashes of the users that ledger entries name. `addEntryKeys` has their other keys. */
export function addEntryUsers(bodies: Uint8Array | null, keys: Set<string>): void {
  if (bodies === null || !asBuffer(bodies).includes('"user":"')) return;
  for (const user of asBuffer(bodies).toString('latin1').match(LEDGER_USERS) ?? []) keys.add(user);
}

/**
 * Yields those of these unindexed rows that have one of the keys, which may grow meanwhile. An
 * erasure thus finds the same rows before and after they are indexed.
 */
export function* rowsWithKeys(
  rows: readonly JournalRow[],
  wanted: ReadonlySet<string>,
  cipher?: StoreCipher | null,
): Generator<readonly JournalRow[]> {
  for (const row of rows) if (mayHaveKey(row, wanted, cipher)) yield [row];
}

function mayHaveKey(
  row: JournalRow,
  wanted: ReadonlySet<string>,
  cipher?: StoreCipher | null,
): boolean {
  const keys = new Set<string>();
  try {
    addErasureKeys(row, keys, cipher);
  } catch {
    return true; // the caller reports the damage, if the row concerns it
  }
  return [...keys].some((key) => wanted.has(key));
}

function addInput(input: JournalInput['input'], keys: Set<string>, envelopes: unknown[]): void {
  if ('key' in input) addNames(input.key, keys);
  if (input.kind === 'message') {
    addEnvelope(input.envelope, keys);
    envelopes.push(input.envelope);
  } else if (input.kind === 'records') {
    for (const record of input.records) addRecord(record.table, record.key, record.value, keys);
  } else if (input.kind === 'local') {
    for (const request of input.requests) {
      addFields(request, keys);
      const user = getField(request, 'user');
      if (typeof user === 'string') addHash(user, keys);
      for (const state of listIn(request, 'idleStates')) {
        keys.add(hashStateOwner((state as [owner: string])[0]));
      }
    }
  }
}

function addRecord(table: string, key: string, value: unknown, keys: Set<string>): void {
  if (table === 'state') return void keys.add(hashStateOwner(key.slice(0, key.lastIndexOf('\n'))));
  addNames(key, keys);
  if (table === 'outbox') addEnvelope(value, keys);
  else if (VALUE_TABLES.has(table)) addFields(value, keys);
}

/** The data of Skein's own intents names the message that they are for. */
function addEnvelope(envelope: unknown, keys: Set<string>): void {
  addId(getField(envelope, 'id'), keys);
  if (!/^(?:flow|skein)\.intent\./.test(String(getField(envelope, 'type')))) return;
  const data = getField(envelope, 'data');
  addFields(data, keys);
  addId(getField(getField(data, 'entry'), 'caller'), keys);
  for (const transfer of listIn(data, 'transfers')) addFields(transfer, keys);
}

/** Adds the ids in a request, a transfer or the value of a record. */
function addFields(fields: unknown, keys: Set<string>): void {
  for (const name of ['id', 'key']) {
    const text = getField(fields, name);
    if (typeof text === 'string') addNames(text, keys);
  }
  const stored = getField(fields, 'message');
  // A transfer has its message as an object or as JSON text.
  const message: unknown =
    typeof stored === 'string' && getField(fields, 'is') !== undefined
      ? JSON.parse(stored)
      : stored;
  addId(getField(message, 'id') ?? message, keys);
  addId(getField(getField(fields, 'resume'), 'message'), keys);
}

/** Adds the ids and hashes in a key. An id may directly follow the digits of a time. */
function addNames(key: string, keys: Set<string>): void {
  for (const run of key.match(HEX_RUNS) ?? []) {
    keys.add(run.length === HASH_CHARS ? run : run.slice(-ID_CHARS));
  }
}

function addId(id: unknown, keys: Set<string>): void {
  if (typeof id === 'string' && isId(id)) keys.add(id);
}

function addHash(text: string, keys: Set<string>): void {
  if (/^[0-9a-f]{32,64}$/.test(text)) keys.add(text);
}

function listIn(fields: unknown, name: string): readonly unknown[] {
  const list = getField(fields, name);
  return Array.isArray(list) ? list : [];
}

/**
 * Splits a journaled commit into parts (its inputs and writes), each with a salted hash, called its
 * leaf. The ledger stores one digest of those hashes, so a part can be shown to an auditor without
 * the others, or erased without changing the digest. design/formats/ledger.md describes the format.
 */
import { createHash, hash, randomUUID } from 'node:crypto';
import type { JournalInput, RecordWrite } from '../../../../core/ports/index.ts';
import type { StoreCipher } from '../../crypto/store-cipher.ts';
import { type Inputs, type JournalRow, parseInputs } from './journal-rows.ts';
import { packWrites, unpackWrites } from '../packing.ts';

const SALT_CHARS = 24;
/** Takes the place of an erased write, so that the others keep their indexes. */
const ERASED_WRITE: RecordWrite = { actor: '', table: '', key: '', version: 0, value: null };

/**
 * The content of a part. Some inputs contain a list whose elements concern different messages. Such
 * an input becomes one part without the list, followed by one part for each element, so that
 * elements can be erased separately.
 */
export type JournalPartContent =
  | { readonly input: JournalInput; readonly hasList: boolean }
  | { readonly element: Readonly<Record<string, unknown>> }
  | { readonly write: RecordWrite; readonly index: number };

export interface Part {
  /** Null if it was erased. */
  readonly content: JournalPartContent | null;
  readonly salt: string;
  /** JSON, or empty if it was erased. */
  readonly text: string;
  readonly leaf: string;
}

/**
 * The erased parts as a ledger entry lists them. Each item identifies a journal row (`kind` is its
 * `class` column), followed by the indexes of the erased parts within that row.
 */
export type ErasedParts = readonly (readonly [
  incarnation: number,
  sequence: number,
  kind: number,
  ...parts: number[],
])[];

type List = readonly Readonly<Record<string, unknown>>[];

/**
 * Returns the JSON for the `inputs` column of a new journal row, and the row's digest. The JSON
 * includes a random seed, from which the salts of all parts are derived.
 */
export function digestedRow(
  { inputs, ...fields }: Inputs,
  writes: readonly RecordWrite[],
): { readonly text: string; readonly digest: string } {
  const texts: string[] = [];
  // Each value is serialized only once, and the text is used both for its part and for the stored
  // input.
  const stored = inputs.map((input) => {
    const list = embeddedList(input);
    const head = JSON.stringify(list === null ? input : withList(input, []));
    texts.push(`{"input":${head}}`);
    if (list === null) return head;
    const elements = list.elements.map((element) => JSON.stringify(element));
    for (const element of elements) texts.push(`{"element":${element}}`);
    return head.replace(`"${list.name}":[]`, () => `"${list.name}":[${elements.join()}]`);
  });
  for (let index = 0; index < writes.length; index++) texts.push(writeText(writes[index]!, index));
  const seed = randomUUID();
  const salts = deriveSalts(seed, texts.length);
  return {
    text: `{"inputs":[${stored.join()}],${JSON.stringify({ ...fields, seed }).slice(1)}`,
    digest: digestOfLeaves(texts.map((text, i) => hashPart(salts(i), text))),
  };
}

/**
 * Returns the contents of the parts that are not erased, in order. `cipher` decrypts the values of
 * the writes.
 */
export function partContents(
  row: JournalRow,
  cipher?: StoreCipher | null,
  { inputs }: Inputs = parseInputs(row),
): JournalPartContent[] {
  const contents: JournalPartContent[] = [];
  for (const input of inputs) {
    const list = embeddedList(input);
    contents.push({ input: list === null ? input : withList(input, []), hasList: list !== null });
    for (const element of list?.elements ?? []) contents.push({ element });
  }
  for (const [index, write] of unpackWrites(row.writes, cipher).entries()) {
    if (write.actor !== '') contents.push({ write, index });
  }
  return contents;
}

/**
 * Returns all parts, with erased ones in their original positions. Throws if the row cannot be
 * decoded.
 */
export function journalParts(row: JournalRow, cipher?: StoreCipher | null): Part[] {
  const parsed = parseInputs(row);
  const contents = partContents(row, cipher, parsed);
  const saltAt =
    parsed.salts === undefined
      ? deriveSalts(parsed.seed ?? '', contents.length)
      : (i: number) => parsed.salts![i] ?? '';
  const parts = contents.map((content, i): Part => {
    const salt = saltAt(i);
    const text = serializeContent(content);
    return { content, salt, text, leaf: hashPart(salt, text) };
  });
  for (const [position, leaf] of parsed.erased ?? []) {
    parts.splice(position, 0, { content: null, salt: '', text: '', leaf });
  }
  return parts;
}

/**
 * Returns the row with the parts at these positions erased, keeping only their leaves. An input
 * that contains a list is never erased itself, only its elements are.
 *
 * The seed would yield the salts of the erased parts, with which anyone could confirm a guess at
 * their content. So it is replaced by the salts of the remaining parts. The row's `inputs` is
 * unencrypted in both the argument and the result.
 */
export function withoutParts(
  row: JournalRow,
  positions: readonly number[],
  cipher?: StoreCipher | null,
): JournalRow {
  const { seed: _, ...fields } = parseInputs(row);
  const erasedPositions = new Set(positions);
  const writes = [...unpackWrites(row.writes)];
  const inputs: { readonly input: JournalInput; readonly list: List[number][] | null }[] = [];
  const salts: string[] = [];
  const erased: [number, string][] = [];
  for (const [position, { content, salt, leaf }] of journalParts(row, cipher).entries()) {
    if (
      content === null ||
      (erasedPositions.has(position) && !('input' in content && content.hasList))
    ) {
      erased.push([position, leaf]);
      if (content !== null && 'write' in content) writes[content.index] = ERASED_WRITE;
      continue;
    }
    salts.push(salt);
    if ('input' in content) {
      inputs.push({ input: content.input, list: content.hasList ? [] : null });
    } else if ('element' in content) {
      inputs.at(-1)!.list!.push(content.element);
    }
  }
  const remainingInputs = inputs.map(({ input, list }) =>
    list === null ? input : withList(input, list),
  );
  return {
    ...row,
    inputs: Buffer.from(JSON.stringify({ ...fields, inputs: remainingInputs, salts, erased })),
    writes: packWrites(writes),
  };
}

export function hashPart(salt: string, text: string): string {
  return hash('sha256', salt + text, 'base64');
}

export function digestOfLeaves(leaves: readonly string[]): string {
  return hash('sha256', leaves.join(''));
}

/**
 * Returns the id of the ledger entry that holds a commit's digest. That entry also uses the id as
 * its causation id, because the history index finds entries by causation. Ordinary ids end in a
 * counter. The hexadecimal digit `e` puts this id beyond any value that the counter reaches, so
 * they cannot collide.
 */
export function digestId(host: string, incarnation: number, sequence: number): string {
  return `${host}${incarnation.toString(16).padStart(8, '0')}e${sequence.toString(16).padStart(11, '0')}`;
}

export function writeText(
  { actor, table, key, version, value }: RecordWrite,
  index: number,
): string {
  return `{"write":${JSON.stringify([actor, table, key, version, index])},"value":${value}}`;
}

function serializeContent(content: JournalPartContent): string {
  if ('write' in content) return writeText(content.write, content.index);
  return JSON.stringify('input' in content ? { input: content.input } : content);
}

function deriveSalts(seed: string, count: number): (index: number) => string {
  const all = createHash('shake256', { outputLength: (count * SALT_CHARS * 3) / 4 })
    .update(seed)
    .digest('base64');
  return (index) => all.slice(index * SALT_CHARS, (index + 1) * SALT_CHARS);
}

/**
 * Some inputs contain a list whose elements concern different messages. Returns that list and the
 * name of its field, or null for any other input. The lists are: requests from running handlers,
 * records read from disk, and transfers from another partition.
 */
function embeddedList({
  input,
}: JournalInput): { readonly name: string; readonly elements: List } | null {
  if (input.kind === 'local') {
    return { name: 'requests', elements: input.requests as unknown as List };
  }
  if (input.kind === 'records') {
    return { name: 'records', elements: input.records as unknown as List };
  }
  if (input.kind !== 'message' || input.envelope.type !== 'flow.intent.transfer.v1') return null;
  return {
    name: 'transfers',
    elements: (input.envelope.data as { readonly transfers: List }).transfers,
  };
}

/** Returns the input with its embedded list replaced by `elements`. */
function withList(journaled: JournalInput, elements: List): JournalInput {
  const { input } = journaled;
  const list = { [embeddedList(journaled)!.name]: elements };
  if (input.kind !== 'message') return { ...journaled, input: { ...input, ...list } };
  return {
    ...journaled,
    input: {
      ...input,
      envelope: { ...input.envelope, data: { ...(input.envelope.data as object), ...list } },
    },
  };
}

/**
 * Turns a source's record into the data of a message. Also packs a record into a dead letter, so
 * that a retry can decode it.
 */
import { isUtf8 } from 'node:buffer';
import { parseExactJson } from '../../../core/kernel/exact-json.ts';
import { placeOf } from '../names.ts';
import type { Decoder, RawRecord, Source } from './types.ts';

type Packed = Omit<RawRecord, 'key' | 'value' | 'headers'> & {
  readonly source: string;
  readonly key: string | null;
  readonly value: string | null;
  readonly headers: readonly (readonly [string, string])[];
};

/** Resolves with undefined if the record is to be skipped. */
export async function decodeRecord(source: Source, record: RawRecord): Promise<unknown> {
  const json = (): unknown => {
    const text = recordText(record);
    if (text === '') throw new TypeError('it is empty or not UTF-8');
    return parseExactJson(text);
  };
  if (hasDecoder(source)) return await source.decode({ ...record, json });
  return record.value === null ? undefined : json();
}

export function hasDecoder(source: Source): source is Source & { readonly decode: Decoder } {
  return 'decode' in source && source.decode !== undefined;
}

/** The record's value as text, or an empty string if it is not UTF-8. */
export function recordText({ value }: RawRecord): string {
  return value !== null && isUtf8(value) ? new TextDecoder().decode(value) : '';
}

export function packRecord(source: Source, { key, value, headers, ...others }: RawRecord): string {
  const packed: Packed = {
    ...others,
    source: identity(source),
    key: key && toBase64(key),
    value: value && toBase64(value),
    headers: Object.entries(headers).map(([name, bytes]) => [name, toBase64(bytes)]),
  };
  return JSON.stringify(packed);
}

/**
 * Decodes a packed record with the present code of its source. `text` is the record's value, unless
 * it is empty.
 */
export function decodePacked(
  sources: readonly Source[],
  packed: string,
  text: string,
): Promise<unknown> {
  const { source: name, key, value, headers, ...others } = JSON.parse(packed) as Packed;
  const source = sources.find((one) => identity(one) === name);
  // This throws for a record that needs the `decode` of a source that the fleet no longer has.
  if (source === undefined) return Promise.resolve(parseExactJson(text));
  return decodeRecord(source, {
    ...others,
    key: key === null ? null : Buffer.from(key, 'base64'),
    value: text !== '' ? Buffer.from(text) : value === null ? null : Buffer.from(value, 'base64'),
    headers: Object.fromEntries(
      headers.map(([header, bytes]) => [header, Buffer.from(bytes, 'base64')]),
    ),
  });
}

function identity(source: Source): string {
  return `${placeOf(source)} ${source.contract.type} ${source.name ?? ''}`;
}

function toBase64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64');
}

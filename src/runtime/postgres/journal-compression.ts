/**
 * Compresses one journal row. Its inputs and writes are compressed together, so a payload that
 * several of them contain is stored once. A row depends on no other row, so erasure and pruning
 * treat it like a plain one.
 *
 *   row      u8 format, then the content in that format
 *   content  u32 length of the inputs (little endian), the inputs, the packed writes
 *
 * Format 1 is raw DEFLATE (RFC 1951) with the dictionary below, and format 2 is Zstandard (RFC
 * 8878).
 */
import {
  constants,
  deflateRawSync,
  inflateRawSync,
  zstdCompressSync,
  zstdDecompressSync,
} from 'node:zlib';
import { runZlib } from './run-zlib.ts';

const DEFLATE = 1;
const ZSTANDARD = 2;
const HEAD_BYTES = 4;
/**
 * A short row has too little repetition of its own and needs a dictionary, which Node 22.18 offers
 * only for DEFLATE.
 */
const SHORT_BYTES_MAX = 8192;
const CHUNK_BYTES = { short: 2048, long: 16 * 1024 } as const;
const ZSTANDARD_PARAMS = {
  [constants.ZSTD_c_compressionLevel]: 1,
  [constants.ZSTD_c_windowLog]: 24,
};

/**
 * The field names that the rows of a fleet repeat. Stored rows refer to these bytes, so any change
 * needs a new format number.
 */
const DICTIONARY = Buffer.from(
  '{"kind":"timer","key":"{"kind":"records","records":[{"room":"flow","table":""skipped":{"erased":[["salts":["' +
    '"status":"failed","retryable":true,"detail":""error":{"message":"","name":"Error""usage":{"tokens":,"usd":' +
    '"orderingKey":""user":""attributes":{"waiting":[{"wait":"suspended""caller":{"$skein:blob":{"bytes":,"sha256":"' +
    '{"inputs":[{"n":1,"room":"flow","input":{"kind":"message","envelope":{"type":"app.event..v1","dataschema":"","data":{"id":"' +
    '"},"correlation":"","causation":null,"idempotencyKey":"","ttl":86400000,"priority":1,"place":null,"routing":"direct",' +
    '"keyId":"","session":"","sequence":0,"haltEpoch":0,"approvals":[],"traceparent":"","coordination":null,"dependsOn":0,"id":"' +
    '","source":"host:flow/","time":1,"subject":"","audience":"host:flow/"}},"at":1,"causation":"' +
    String.raw`flowpayload"{\"id\":\"\",\"type\":\"app.event..v1\",\"data\":{\"\"},\"source\":\"host:flow/\",\"time\":1,` +
    String.raw`\"correlation\":\"\",\"causation\":null,\"approvals\":[]}"hostseen{"result":"\"\"","until":1` +
    'hostactivityflow/{"attempt":1,"causation":"","deadline":1,"fence":1,"idempotencyKey":"flow//1","key":"",' +
    '"kind":"idempotent","name":"flow.","payload":{"attempt":1,"hasResult":true,"message":{"approvals":[],"causation":null,' +
    '"correlation":"","data":{"},"id":"","source":"host:flow/","time":1,"type":"app.event..v1"},"named":true,"now":1,"run":1},' +
    '"room":"flow","scopes":["agent/","agent/"]}' +
    '{"n":2,"room":"flow","input":{"kind":"activity","key":"","fence":1,"attempt":1,"outcome":{"status":"done","value":{"said":[],' +
    '"result":{"},"steps":["]}}},"at":1,"causation":"","ids":["' +
    'flowresult{"isLast":true,"isOffered":true,"isOnly":true,"value":{"flowresult-age001true' +
    'flowcount{"done":,"failed":0,"given_up":0,"p50":,"p95":' +
    '{"inputs":[{"n":1,"room":"flow","input":{"kind":"local","requests":[{"valueIn":0,"key":"","run":1,"do":"store","at":0,' +
    '"kind":"step","name":"","tookMs":0}]},"at":1,"causation":null,"ids":[]}],"at":1,"seed":"' +
    String.raw`flowstep/00000000{"at":0,"is":"ended","kind":"step","name":"","value":"{\"\"}"}` +
    'flowitem{"agent":"","at":1,"correlation":"","from":1,"inputKey":"","log":1,"named":true,"now":1,"order":,"resultId":"",' +
    '"run":1,"running":true,"tries":[],"type":"app.event..v1"}',
);

interface RowContent {
  readonly inputs: Uint8Array;
  readonly writes: Uint8Array;
}

export function compressRow({ inputs, writes }: RowContent): Buffer {
  const head = Buffer.allocUnsafe(HEAD_BYTES);
  head.writeUInt32LE(inputs.length);
  const content = Buffer.concat([head, inputs, writes]);
  return Buffer.concat(
    content.length <= SHORT_BYTES_MAX
      ? [
          Uint8Array.of(DEFLATE),
          runZlib(deflateRawSync, content, {
            dictionary: DICTIONARY,
            memLevel: 5,
            chunkSize: CHUNK_BYTES.short,
          }),
        ]
      : [
          Uint8Array.of(ZSTANDARD),
          runZlib(zstdCompressSync, content, {
            params: ZSTANDARD_PARAMS,
            chunkSize: CHUNK_BYTES.long,
          }),
        ],
  );
}

/** Whether the bytes are a compressed row, rather than JSON. */
export function isCompressedRow(stored: Uint8Array): boolean {
  return stored[0] === DEFLATE || stored[0] === ZSTANDARD;
}

/**
 * Returns null if the row is damaged or not compressed. Callers then pass the stored bytes on,
 * which fail to parse like those of any other damaged row.
 */
export function decompressRow(stored: Uint8Array): RowContent | null {
  if (!isCompressedRow(stored)) return null;
  try {
    const content =
      stored[0] === DEFLATE
        ? runZlib(inflateRawSync, stored.subarray(1), {
            dictionary: DICTIONARY,
            chunkSize: CHUNK_BYTES.short,
          })
        : runZlib(zstdDecompressSync, stored.subarray(1), { chunkSize: CHUNK_BYTES.long });
    const end = HEAD_BYTES + content.readUInt32LE(0);
    return end > content.length
      ? null
      : { inputs: content.subarray(HEAD_BYTES, end), writes: content.subarray(end) };
  } catch {
    return null;
  }
}

/**
 * Checkpoints: signed statements of a Merkle log's origin, size, root and time, in a standard text
 * format that other tools can read. A witness that has verified that the log only grew countersigns
 * the same text. The caller supplies the keys and the signing and verification functions.
 *
 * The formats are C2SP tlog-checkpoint, signed-note (Ed25519, signature type 0x01) and
 * tlog-cosignature (Ed25519, type 0x04):
 *
 *   skein/default/0123456789ab                        origin, also the key's name
 *   20000                                             number of entries
 *   CsUYapGGPo4dkMgIAUqom/Xajj7h2fB2MPA3j2jxq2I=      Merkle root
 *   at 1766000000000                                  host time in ms; an extension line, absent in older checkpoints
 *
 *   — skein/default/0123456789ab Az3grlgtzPICa5OS8npVmf1Myq/5IZniMp+ZJurmRDeOoRDe4URYN7u5/Zhcyv2q1gGzGku9nTo+zyWE+xeMcTOAYQ8=
 */
import { assert } from '../kernel/assert.ts';
import { base64, concat, equalBytes, fromBase64, fromHex, hex, utf8 } from '../kernel/bytes.ts';
import type { Millis } from '../kernel/time.ts';
import type { Hash } from './ledger.ts';

/** The state of a log at one time. `origin` names the log, and `size` is its number of entries. */
export interface Checkpoint {
  readonly origin: string;
  readonly size: number;
  /** The Merkle root of the log's entries, 32 bytes. */
  readonly root: Uint8Array;
  /** When it was signed. Strictly later than every earlier checkpoint of this log. */
  readonly at?: Millis;
}

/** A public key and the name it signs under. */
export interface NoteKey {
  readonly name: string;
  /** The 32-byte Ed25519 public key. */
  readonly publicKey: Uint8Array;
  /**
   * Marks a witness's key. Its signatures include a timestamp, and never count as the log's own
   * signature.
   */
  readonly witness?: true;
}

export interface NoteSigner extends NoteKey {
  /** Returns the 64-byte Ed25519 signature of these bytes. */
  sign(bytes: Uint8Array): Uint8Array;
}

/** A parsed signed note, whose signatures have not been verified. */
export interface Note {
  readonly checkpoint: Checkpoint;
  /** The text that the signatures cover. */
  readonly text: string;
  readonly signatures: readonly {
    readonly name: string;
    readonly keyHash: Uint8Array;
    readonly signature: Uint8Array;
  }[];
}

/** A witness, and the time of its signature with a precision of one second. */
export interface Countersignature {
  readonly name: string;
  readonly at: Millis;
}

export type OpenedNote =
  | {
      readonly ok: true;
      readonly checkpoint: Checkpoint;
      readonly key: NoteKey;
      readonly witnesses: readonly Countersignature[];
    }
  | { readonly ok: false; readonly detail: string };

const NOTE_CHARACTERS_MAX = 16 * 1024; // enough for a checkpoint with a hundred witnesses
const SIGNATURES_MAX = 100;
const ED25519 = 0x01;
const COSIGNATURE = 0x04;
const TIME_BYTES = 8;
const NAME = /^[^\s+]+$/;

export function checkpointText({ origin, size, root, at }: Checkpoint): string {
  return `${origin}\n${size}\n${base64(root)}\n${at === undefined ? '' : `at ${at}\n`}`;
}

/** Returns a signed note: `text`, a blank line, and one signature line. */
export function signNote(text: string, signer: NoteSigner, hash: Hash): string {
  assert(
    NAME.test(signer.name),
    `invalid signer name "${signer.name}": it must not contain spaces or +`,
  );
  const signature = base64(concat(keyHash(signer, hash), signer.sign(utf8(text))));
  return `${text}\n— ${signer.name} ${signature}\n`;
}

/**
 * Appends a witness's signature to a note. The caller must have verified the checkpoint first (see
 * `witness.ts`).
 */
export function countersign(note: string, witness: NoteSigner, at: Millis, hash: Hash): string {
  assert(
    NAME.test(witness.name) && witness.witness === true,
    `"${witness.name}" is not a valid witness`,
  );
  const seconds = Math.floor(at / 1000);
  const text = note.slice(0, note.lastIndexOf('\n\n') + 1);
  const time = new Uint8Array(TIME_BYTES);
  new DataView(time.buffer).setBigUint64(0, BigInt(seconds));
  const signature = base64(
    concat(keyHash(witness, hash), time, witness.sign(cosignatureMessage(text, seconds))),
  );
  return `${note}— ${witness.name} ${signature}\n`;
}

function cosignatureMessage(text: string, seconds: number): Uint8Array {
  return utf8(`cosignature/v1\ntime ${seconds}\n${text}`);
}

/**
 * Parses a signed note without verifying it. Returns null if the text is not a checkpoint in that
 * format.
 */
export function parseNote(note: string): Note | null {
  if (note.length > NOTE_CHARACTERS_MAX || !note.endsWith('\n')) return null;
  const end = note.lastIndexOf('\n\n');
  if (end < 0) return null;
  const text = note.slice(0, end + 1);
  const [origin = '', size = '', root = '', extension = ''] = text.split('\n');
  const rootBytes = fromBase64(root);
  const entries = Number(size);
  if (
    origin === '' ||
    !/^(0|[1-9]\d*)$/.test(size) ||
    !Number.isSafeInteger(entries) ||
    rootBytes?.length !== 32
  ) {
    return null;
  }
  const lines = note.slice(end + 2, -1).split('\n');
  if (lines.length > SIGNATURES_MAX) return null;
  const signatures: { name: string; keyHash: Uint8Array; signature: Uint8Array }[] = [];
  for (const line of lines) {
    const [, name, encoded] = /^— (\S+) (\S+)$/.exec(line) ?? [];
    const bytes = fromBase64(encoded ?? '');
    if (name === undefined || bytes === null || bytes.length < 5) return null;
    signatures.push({ name, keyHash: bytes.subarray(0, 4), signature: bytes.subarray(4) });
  }
  const at = Number(/^at (0|[1-9]\d*)$/.exec(extension)?.[1] ?? Number.NaN);
  const checkpoint = {
    origin,
    size: entries,
    root: rootBytes,
    ...(Number.isSafeInteger(at) ? { at } : {}),
  };
  return { checkpoint, text, signatures };
}

/** Splits concatenated notes. */
export function splitNotes(text: string): readonly string[] {
  return text
    .split(/(?<=^— .*\n)(?!— )/m)
    .map((note) => note.replace(/^\n+/, ''))
    .filter((note) => note !== '');
}

/**
 * Verifies that one of `keys` signed the note, and lists the witnesses among them that
 * countersigned it. Signatures by unknown keys are ignored, but an invalid signature by a known key
 * rejects the note.
 */
export function openNote(
  note: string,
  keys: readonly NoteKey[],
  verify: (publicKey: Uint8Array, bytes: Uint8Array, signature: Uint8Array) => boolean,
  hash: Hash,
): OpenedNote {
  const parsed = parseNote(note);
  if (parsed === null) return { ok: false, detail: 'it is not a checkpoint in signed-note format' };
  const { checkpoint, text, signatures } = parsed;
  let signedBy: NoteKey | null = null;
  const witnesses: Countersignature[] = [];
  for (const { name, keyHash: statedHash, signature } of signatures) {
    const key = keys.find(
      (candidate) => candidate.name === name && equalBytes(keyHash(candidate, hash), statedHash),
    );
    if (key === undefined) continue;
    const seconds = key.witness === true ? cosignatureSeconds(signature) : 0;
    const [signed, tag] =
      key.witness === true
        ? [cosignatureMessage(text, seconds), signature.subarray(TIME_BYTES)]
        : [utf8(text), signature];
    if (!verify(key.publicKey, signed, tag)) {
      return { ok: false, detail: `the signature of ${name} does not match the text` };
    }
    if (key.witness === true) witnesses.push({ name, at: seconds * 1000 });
    else signedBy ??= key;
  }
  if (signedBy !== null) return { ok: true, checkpoint, key: signedBy, witnesses };
  const names = signatures.map(({ name }) => name).join(', ');
  return { ok: false, detail: `no known key signed it (signed by ${names})` };
}

/**
 * Reads the signing time, in seconds since the Unix epoch, from the first bytes of a witness's
 * signature.
 */
function cosignatureSeconds(signature: Uint8Array): number {
  if (signature.length < TIME_BYTES) return 0; // a truncated signature fails verification anyway
  return Number(
    new DataView(signature.buffer, signature.byteOffset, signature.byteLength).getBigUint64(0),
  );
}

/** Whether the note has a signature line for this key. The signature is not verified. */
export function isSignedBy({ signatures }: Note, key: NoteKey, hash: Hash): boolean {
  return signatures.some(
    (candidate) => candidate.name === key.name && equalBytes(candidate.keyHash, keyHash(key, hash)),
  );
}

/** Formats a verifier key as `<name>+<key hash>+<type and public key in base64>`. */
export function noteKey(key: NoteKey, hash: Hash): string {
  return `${key.name}+${hex(keyHash(key, hash))}+${base64(typedKey(key))}`;
}

export function parseNoteKey(line: string, hash: Hash): NoteKey | null {
  const [, name = '', statedHash = '', encoded = ''] =
    /^([^\s+]+)\+([0-9a-f]{8})\+([A-Za-z0-9+/=]+)$/.exec(line.trim()) ?? [];
  const bytes = fromBase64(encoded);
  if (bytes?.length !== 33 || (bytes[0] !== ED25519 && bytes[0] !== COSIGNATURE)) return null;
  const key = {
    name,
    publicKey: bytes.subarray(1),
    ...(bytes[0] === COSIGNATURE ? { witness: true as const } : {}),
  };
  return equalBytes(keyHash(key, hash), fromHex(statedHash) ?? new Uint8Array(0)) ? key : null;
}

/** The first four bytes of SHA-256(name || newline || type || public key). */
function keyHash(key: NoteKey, hash: Hash): Uint8Array {
  return hash(concat(utf8(`${key.name}\n`), typedKey(key))).subarray(0, 4);
}

function typedKey({ publicKey, witness }: NoteKey): Uint8Array {
  return concat(Uint8Array.of(witness === true ? COSIGNATURE : ED25519), publicKey);
}

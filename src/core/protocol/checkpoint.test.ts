import { createPrivateKey, createPublicKey, sign, verify } from 'node:crypto';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { sha256, utf8 } from '../kernel/index.ts';
import {
  checkpointText,
  countersign,
  noteKey,
  openNote,
  parseNote,
  parseNoteKey,
  signNote,
  splitNotes,
} from './checkpoint.ts';

const der = (prefix: string, bytes: Uint8Array): Buffer =>
  Buffer.concat([Buffer.from(prefix, 'hex'), bytes]);
const secret = createPrivateKey({
  key: der('302e020100300506032b657004220420', new Uint8Array(32).fill(7)),
  format: 'der',
  type: 'pkcs8',
});
const publicKey = new Uint8Array(
  createPublicKey(secret).export({ format: 'der', type: 'spki' }).subarray(-32),
);
const name = 'skein/test/0123456789ab';
const signer = {
  name,
  publicKey,
  sign: (bytes: Uint8Array) => new Uint8Array(sign(null, bytes, secret)),
};
const verifies = (key: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean =>
  verify(
    null,
    bytes,
    { key: der('302a300506032b6570032100', key), format: 'der', type: 'spki' },
    signature,
  );
const checkpoint = { origin: name, size: 20_000, root: sha256(utf8('root')) };
const note = signNote(checkpointText(checkpoint), signer, sha256);

describe('a signed checkpoint', () => {
  it("contains the origin, log size and root, and verifies with the signer's key", () => {
    expect(note.split('\n').slice(0, 4)).toEqual([
      name,
      '20000',
      expect.stringMatching(/^[\w+/]{43}=$/),
      '',
    ]);
    expect(openNote(note, [signer], verifies, sha256)).toMatchObject({ ok: true, checkpoint });
    expect(parseNoteKey(noteKey(signer, sha256), sha256)).toEqual({ name, publicKey });
  });

  it('fails verification if any character changes', () => {
    fc.assert(
      fc.property(
        fc.nat({ max: note.length - 1 }),
        fc.constantFrom('x', '0', '\n', ' ', '—'),
        (at, character) => {
          fc.pre(note[at] !== character);
          const changed = note.slice(0, at) + character + note.slice(at + 1);
          expect(openNote(changed, [signer], verifies, sha256).ok).toBe(false);
        },
      ),
      { seed: 1 },
    );
  });

  it('names its witness and the countersigning time, and fails verification if they change', () => {
    const witness = { ...signer, name: 'skein/witness', witness: true as const };
    const both = countersign(note, witness, 1_679_315_147_900, sha256);
    const known = parseNoteKey(noteKey(witness, sha256), sha256)!;
    const witnesses = [{ name: 'skein/witness', at: 1_679_315_147_000 }];
    expect(openNote(both, [signer, known], verifies, sha256)).toMatchObject({
      ok: true,
      checkpoint,
      witnesses,
    });
    expect(openNote(both, [signer], verifies, sha256)).toMatchObject({ ok: true, witnesses: [] });
    // A witness never stands for the log.
    expect(openNote(both, [known], verifies, sha256).ok).toBe(false);
    const at = both.lastIndexOf(' ') + 12; // of the time that is signed with it
    const later = both.slice(0, at) + (both[at] === 'A' ? 'B' : 'A') + both.slice(at + 1);
    expect(openNote(later, [signer, known], verifies, sha256).ok).toBe(false);
    expect(splitNotes(`${both}\n${note}${both}`)).toEqual([both, note, both]);
  });

  it('fails verification with another key of the same name, and can carry a witness signature', () => {
    const other = { name, publicKey: publicKey.map((byte) => byte ^ 1) };
    expect(openNote(note, [other], verifies, sha256)).toMatchObject({
      detail: expect.stringContaining('no known key signed it'),
    });
    const witnessed = `${note}— witness ${Buffer.alloc(68).toString('base64')}\n`;
    expect(openNote(witnessed, [signer], verifies, sha256)).toMatchObject({ ok: true, checkpoint });
    expect(parseNote(witnessed)?.signatures).toHaveLength(2);
  });

  it.each([
    '',
    '\n',
    note.trimEnd(),
    note.replace('20000', '020000'),
    note.replace('20000', '1e3'),
    'x\n1\nx\n\n— a b\n',
  ])('cannot be parsed from %j', (text) => expect(parseNote(text)).toBe(null));

  it.each(['', 'name', `${name}+00000000+AQ==`, noteKey(signer, sha256).replace('+', '+0')])(
    'rejects the malformed verification key %j',
    (line) => expect(parseNoteKey(line, sha256)).toBe(null),
  );
});

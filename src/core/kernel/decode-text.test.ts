import { expect, it } from 'vitest';
import { chunkDecoder, decodeText } from './decode-text.ts';

const TEXT = 'Größe\r\n潮 🌊 \uFFFD\n';
const utf16 = (text) => Buffer.from(`\uFEFF${text}`, 'utf16le');
const join = (...parts) => Buffer.concat(parts.map((part) => Buffer.from(part)));

function byteByByte(bytes, file) {
  const append = chunkDecoder(bytes, file);
  const text = [...bytes].reduce((before, byte) => append(before, Uint8Array.of(byte), false), '');
  return append(text, new Uint8Array(), true);
}

it.each([
  ['UTF-8', Buffer.from(TEXT)],
  ['UTF-8 with a byte order mark', Buffer.from(`\uFEFF${TEXT}`)],
  ['UTF-16 LE with a byte order mark', utf16(TEXT)],
  ['UTF-16 BE with a byte order mark', utf16(TEXT).swap16()],
])('reads %s', (_name, bytes) => {
  expect(decodeText(bytes, 'a.md')).toBe(TEXT);
  expect(byteByByte(bytes, 'a.md')).toBe(TEXT);
});

it('reads an empty file', () => {
  expect(decodeText(new Uint8Array(), 'a.md')).toBe('');
});

it.each([
  [
    'a stray byte, after a replacement character that is valid',
    join(TEXT, 'user', [0x92], 's\n'),
    3,
  ],
  ['Windows-1252 with CR line endings', Buffer.from('a\rGröße\r', 'latin1'), 2],
  ['a character that a line break cuts off', join('a\n', [0xe6, 0xbd], '\nb'), 2],
  ['a character that the end cuts off', join('a\nb\n', [0xe6]), 3],
  ['a NUL', Buffer.from('a\n\0'), 2],
  ['UTF-16 without a byte order mark', Buffer.from('a\nö\n', 'utf16le'), 1],
  ['UTF-16 with half a surrogate pair', utf16(`${TEXT}\uD83Ca\n`), 3],
  ['UTF-8 appended to UTF-16', join(utf16('a\n'), 'bc\n'), 2],
  ['UTF-32', Buffer.from([0xff, 0xfe, 0, 0, 0x61, 0, 0, 0]), 1],
])('refuses %s, and names the file, the line and the remedy', (_name, bytes, line) => {
  const message = `line ${line} of a.md is not valid UTF-8; save it as UTF-8`;
  expect(() => decodeText(bytes, 'a.md')).toThrow(message);
  expect(() => byteByByte(bytes, 'a.md')).toThrow(message);
});

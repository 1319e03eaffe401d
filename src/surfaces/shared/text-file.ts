/** Reads a configuration file in any of the encodings that editors and shells commonly write. */
import { readFileSync } from 'node:fs';

/** Decodes UTF-8 or UTF-16, drops the byte order mark, and normalizes line endings to `\n`. */
export function readText(path: string): string {
  const bytes = readFileSync(path);
  const [first, second] = bytes;
  // Without a byte order mark, UTF-16 is recognized by the zero byte in its first character.
  const isLittleEndian = (first === 0xff && second === 0xfe) || (first !== 0 && second === 0);
  const isBigEndian = (first === 0xfe && second === 0xff) || first === 0;
  const encoding = isLittleEndian ? 'utf-16le' : isBigEndian ? 'utf-16be' : 'utf-8';
  return new TextDecoder(encoding).decode(bytes).replaceAll(/\r\n?/g, '\n');
}

/** Reads a configuration file as editors and shells save it. */
import { readFileSync } from 'node:fs';

/** UTF-8 or UTF-16, without the byte order mark, and with `\n` as the only line ending. */
export function readText(path: string): string {
  const bytes = readFileSync(path);
  const [first, second] = bytes;
  const isLittleEndian = (first === 0xff && second === 0xfe) || (first !== 0 && second === 0);
  const isBigEndian = (first === 0xfe && second === 0xff) || first === 0;
  const encoding = isLittleEndian ? 'utf-16le' : isBigEndian ? 'utf-16be' : 'utf-8';
  return new TextDecoder(encoding).decode(bytes).replaceAll(/\r\n?/g, '\n');
}

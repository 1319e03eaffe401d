/** Reads a file that a command or a server parses. */
import { readFileSync } from 'node:fs';
import { decodeText } from '../../core/kernel/decode-text.ts';

/**
 * Returns the text with `\n` as its line ending. Throws an `EncodingError`, or the error of the
 * file system.
 */
export function readText(path: string): string {
  return decodeText(readFileSync(path), path).replaceAll(/\r\n?/g, '\n');
}

/** Decodes the text files that people write, in the encodings that their editors and shells use. */
import { isUtf8 } from 'node:buffer';

/** Decodes a text file in its detected encoding, or returns null for a binary file. */
export function decodeText(bytes: Buffer): { readonly text: string; readonly encoding: string } | null {
  const encoding = detectEncoding(bytes);
  if (encoding === null) return null;
  // DOS editors end a file with Ctrl-Z.
  const hasEndMark = bytes.at(-1) === 0x1a && !encoding.startsWith('utf-16');
  return { text: new TextDecoder(encoding).decode(hasEndMark ? bytes.subarray(0, -1) : bytes), encoding };
}

/**
 * Detects the encoding, or returns null for a binary file. PowerShell's `>` writes UTF-16, and Excel's CSV uses the Windows code
 * page.
 */
function detectEncoding(bytes: Buffer): 'utf-8' | 'utf-16le' | 'utf-16be' | 'windows-1252' | null {
  // Recognise UTF-16 by a byte order mark, or by zeros in alternating positions among the first four bytes.
  const [a, b, c, d] = bytes;
  if ((a === 0 && b === 0) || (c === 0 && d === 0)) return null; // UTF-32 or binary data
  if ((a === 0xff && b === 0xfe) || (b === 0 && d === 0)) return 'utf-16le';
  if ((a === 0xfe && b === 0xff) || (a === 0 && c === 0)) return 'utf-16be';
  if (isUtf8(bytes)) return 'utf-8';
  return bytes.includes(0) ? null : 'windows-1252';
}

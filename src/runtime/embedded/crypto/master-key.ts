/**
 * A master key, read from an environment variable or a file, that wraps (encrypts) the data keys of
 * a fleet.
 */
import { readFileSync } from 'node:fs';
import { decodeText } from '../../../core/kernel/decode-text.ts';
import { errorMessage, SkeinError } from '../../../core/kernel/errors.ts';
import { StreamKey } from './stream-key.ts';

const PURPOSE = Buffer.from('skein data key');
const KEY_SOURCE = /^(env:[A-Za-z_]\w*|file:.+|vault:[\w-][\w.-]*(\/[\w-][\w.-]*)+)$/;

export function isKeySource(text: string): boolean {
  return KEY_SOURCE.test(text);
}

/**
 * `source` is `env:NAME` or `file:PATH`, and is reread on each use. `unwrap` returns null if a
 * different master key was used.
 */
export function localMasterKey(source: string): {
  wrap(key: Uint8Array): string;
  unwrap(wrapped: string): Uint8Array | null;
} {
  const key = (): StreamKey =>
    new StreamKey(parseKey(source, readKey(source, source.slice(source.indexOf(':') + 1))));
  return {
    wrap: (plain) => key().seal(plain, PURPOSE).toString('base64'),
    unwrap: (wrapped) => key().open(Buffer.from(wrapped, 'base64'), PURPOSE)?.plain ?? null,
  };
}

function readKey(source: string, place: string): string {
  try {
    const text = source.startsWith('env:')
      ? process.env[place]
      : decodeText(readFileSync(place), place);
    if (text === undefined) throw new Error('the variable is not set');
    return text.trim();
  } catch (error) {
    throw keyMissing(source, errorMessage(error));
  }
}

function parseKey(source: string, text: string): Buffer {
  if (/^[0-9a-f]{64}$/i.test(text)) return Buffer.from(text, 'hex');
  if (/^[\w+/-]{43}=?$/.test(text)) return Buffer.from(text, 'base64');
  throw keyMissing(
    source,
    'it is not 32 bytes in base64 or hexadecimal; make one with: openssl rand -base64 32',
  );
}

export function keyMissing(source: string, why: string): SkeinError {
  return new SkeinError('key-missing', `cannot use the master key ${source}: ${why}`);
}

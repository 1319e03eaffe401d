/**
 * Splits an agent's output stream into lines. An overlong line is dropped entirely, because
 * truncated JSON cannot be parsed.
 */
import { LineFramer } from '../../../../runtime/embedded/line-framer.ts';

const LINE_LENGTH_MAX = 8 * 1024 * 1024; // agents print tool results with whole files in one line

export function lineSplitter(onLine: (line: string) => void): {
  push(chunk: Buffer): void;
  end(): void;
} {
  // UTF-8 needs up to three bytes for a UTF-16 code unit.
  const framer = new LineFramer(3 * LINE_LENGTH_MAX);
  const emit = (line: string | null): void => {
    if (line !== null && line !== '' && line.length <= LINE_LENGTH_MAX) onLine(line);
  };
  return { push: (chunk) => framer.push(chunk).forEach(emit), end: () => emit(framer.end()) };
}

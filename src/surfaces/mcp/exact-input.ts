/**
 * Refuses MCP requests with a number that would be rounded. The SDK parses requests itself, so the
 * check has to come first.
 */
import { Transform } from 'node:stream';
import { parseJson } from '../../core/kernel/parse-json.ts';
import { findInexactNumber } from '../../core/kernel/exact-json.ts';
import { getField } from '../../core/kernel/index.ts';

const INVALID_PARAMS = -32_602;
/** The SDK's own limit, which it reports when it receives more. */
const LINE_CHARS_MAX = 10 * 2 ** 20;

/**
 * Returns a stream that passes on lines of JSON-RPC, but answers such a tool call with an error to
 * `reply` instead.
 */
export function exactToolCalls(reply: (line: string) => void): Transform {
  let rest = '';
  const check = (line: string): string => {
    const message = findInexactNumber(line);
    const request = message === null ? null : parseJson(line, null);
    if (getField(request, 'method') !== 'tools/call') return `${line}\n`;
    reply(
      `${JSON.stringify({ jsonrpc: '2.0', id: getField(request, 'id') ?? null, error: { code: INVALID_PARAMS, message } })}\n`,
    );
    return '';
  };
  const decoder = new TextDecoder();
  return new Transform({
    transform(chunk: Buffer, _encoding, done) {
      const lines = decoder.decode(chunk, { stream: true }).split('\n');
      lines[0] = rest + lines[0]!;
      rest = lines.pop()!;
      let passed = lines.map(check).join('');
      if (rest.length > LINE_CHARS_MAX) {
        passed = passed + rest;
        rest = '';
      }
      done(null, passed === '' ? undefined : passed);
    },
  });
}

/** JSON lines on a socket, with a limit on the length of a line in both directions. */
import type { Socket } from 'node:net';
import { PAYLOAD_BYTES_MAX } from '../../../core/kernel/index.ts';

/** The largest payload, and room for the names of many members. */
export const LINE_BYTES_MAX: number = 2 * PAYLOAD_BYTES_MAX;
const NEWLINE = 10;

/** Calls `onLine` for each line that is not blank. A line that is too long is skipped to its end, and reported as null. */
export function readLines(socket: Socket, onLine: (line: string | null) => void): void {
  let parts: Buffer[] = [];
  let bytes = 0;
  const add = (part: Buffer): void => {
    const wasTooLong = bytes > LINE_BYTES_MAX;
    bytes += part.length;
    if (bytes <= LINE_BYTES_MAX) return void parts.push(part);
    parts = [];
    if (!wasTooLong) onLine(null);
  };
  socket.on('data', (chunk: Buffer) => {
    let start = 0;
    for (let end = chunk.indexOf(NEWLINE); end >= 0 && !socket.destroyed; end = chunk.indexOf(NEWLINE, start)) {
      add(chunk.subarray(start, end));
      const line = Buffer.concat(parts).toString('utf8');
      [parts, bytes, start] = [[], 0, end + 1];
      if (/\S/.test(line)) onLine(line);
    }
    if (start < chunk.length && !socket.destroyed) add(chunk.subarray(start));
  });
}

export function writeLine(socket: Socket, message: object): void {
  if (socket.writable) socket.write(`${JSON.stringify(message)}\n`);
}

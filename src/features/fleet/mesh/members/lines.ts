/**
 * Reads and writes JSON lines on the socket between a fleet and the processes that join its mesh,
 * with a limit on the length of a line.
 */
import type { Duplex } from 'node:stream';
import { PAYLOAD_BYTES_MAX } from '../../../../core/kernel/index.ts';
import { LineFramer } from '../../../../runtime/embedded/line-framer.ts';

/** The largest payload, and room for the names of many members. */
export const LINE_BYTES_MAX: number = 2 * PAYLOAD_BYTES_MAX;

/**
 * Calls `onLine` for each line that is not blank. A line that is too long is skipped to its end,
 * and reported as null.
 */
export function readLines(socket: Duplex, onLine: (line: string | null) => void): void {
  const framer = new LineFramer(LINE_BYTES_MAX);
  socket.on('data', (chunk: Buffer) => {
    for (const line of framer.push(chunk)) {
      if (!socket.destroyed && (line === null || /\S/.test(line))) onLine(line);
    }
  });
}

export function writeLine(socket: Duplex, message: object): void {
  if (socket.writable) socket.write(`${JSON.stringify(message)}\n`);
}

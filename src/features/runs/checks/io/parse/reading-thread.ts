/** The worker thread that parses long check output off the host's event loop. See reading.ts. */
import { parentPort } from 'node:worker_threads';
import { type Output, parseOutputSync } from './reading.ts';

parentPort?.on('message', ({ id, output }: { id: number; output: Output }) => {
  parentPort?.postMessage({ id, reading: parseOutputSync(output) });
});
